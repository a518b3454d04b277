#include "client/kafka/mirror/pairs.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>

int
pairs_visit(struct mirror *mirror, int (*visit)(struct mirror *, struct pair *))
{
	int code = 0;

	for (size_t i = 0; i < mirror->count && code == 0; i++)
		code = visit(mirror, &mirror->pairs[i]);
	return code;
}

void
pairs_free(struct mirror *mirror)
{
	lb_connection_free(mirror->fetches);
	lb_connection_free(mirror->queries);
	if (mirror->consumer != NULL)
		kafka_handle_close(mirror->consumer);
	free(mirror->pairs);
}

int
pairs_check_offsets(struct mirror *mirror, const struct pair *pair)
{
	int64_t end = pair->target.end + pair->target.queued;

	if (end > pair->origin.end)
		return pairs_fail(mirror, pair, KAFKA_EXIT_RANGE, "Kafka ends at offset %" PRId64 ", after the broker's end %"
		    PRId64 "; if the topic has moved to Kafka, stop this broker; otherwise check the addresses, and look for "
		    "another writer", end, pair->origin.end);
	if (end < pair->origin.start && end > pair->target.filler_end)
		return pairs_fail(mirror, pair, KAFKA_EXIT_RANGE, "Kafka ends at offset %" PRId64 ", but retention has moved the "
		    "broker's start to %" PRId64 "; " PAIRS_START_OVER, end, pair->origin.start);
	if (pair->target.filler_end > pair->target.start && pair->target.filler_end > pair->origin.start)
		return pairs_fail_different(mirror, pair, pair->target.filler_end - 1);
	return 0;
}

int
pairs_fail(struct mirror *mirror, const struct pair *pair, int code, const char *format, ...)
{
	int used = pair == NULL ? 0 : snprintf(mirror->error, sizeof(mirror->error), "%s/%d: ", pair->topic, pair->partition);
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(mirror->error + used, sizeof(mirror->error) - (size_t)used, format, arguments);
	va_end(arguments);
	return code;
}

int
pairs_fail_kafka(struct mirror *mirror, const struct kafka_error *error)
{
	return pairs_fail(mirror, NULL, kafka_error_exit_code(error->code), "%s", error->text);
}

int
pairs_fail_different(struct mirror *mirror, const struct pair *pair, int64_t offset)
{
	return pairs_fail(mirror, pair, KAFKA_EXIT_RANGE, "the records at offset %" PRId64 " differ (the broker ends at %" PRId64
	    ", Kafka at %" PRId64 "); check the addresses; " PAIRS_START_OVER, offset, pair->origin.end, pair->target.end);
}
