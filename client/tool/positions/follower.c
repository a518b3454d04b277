/* See follower.h. */
#include "client/tool/positions/follower.h"

#include <sys/param.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/tool/cli/selection.h"
#include "client/tool/cli/verb.h"
#include "common/clock.h"

/* An opaque text does not name its topic, but its checksum matches only that topic. */
static bool
decode_opaque(struct checkpoint *checkpoint, const struct options *options)
{
	struct position *position = &checkpoint->http;

	for (int i = 0; i < options->operand_count; i++) {
		position->count = 0;
		snprintf(checkpoint->topic, sizeof(checkpoint->topic), "%s", options->operands[i]);
		if (position_parse(position, checkpoint->topic, checkpoint->http_text, strlen(checkpoint->http_text)))
			return true;
	}
	tool_say("%s: not an HTTP position of %s; check the topic, and that the file holds one whole Stream-Next-Offset of "
	    "/topics/TOPIC/records", checkpoint->path, options->operand_count == 1 ? options->operands[0] : "these topics");
	return false;
}

static bool
decode_plain(struct checkpoint *checkpoint, const struct options *options)
{
	char problem[POSITION_PROBLEM_BYTES] = "a plain position fits any topic; give only its own topic to the command";

	snprintf(checkpoint->topic, sizeof(checkpoint->topic), "%s", options->operands[0]);
	if (options->operand_count == 1 && position_parse_plain(&checkpoint->http, checkpoint->http_text, clock_wall_ms(), problem))
		return true;
	tool_say("%s: %s", checkpoint->path, problem);
	return false;
}

int
follower_decode(struct checkpoint *checkpoint, const struct options *options)
{
	if (options->operand_count == 0) {
		tool_say("%s holds an HTTP position, which does not name its topic; add the topic to the command",
		    checkpoint->path);
		return TOOL_USAGE;
	}
	if (position_is_plain(checkpoint->http_text) ? !decode_plain(checkpoint, options) : !decode_opaque(checkpoint, options))
		return TOOL_USAGE;
	/* A position keeps the places of partitions that its follower no longer selects. */
	for (int i = 0; i < checkpoint->http.count; i++) {
		const struct place *place = &checkpoint->http.places[i];

		if (place->partition > CHECKPOINT_PARTITION_MAX) {
			tool_say("%s: no topic has a partition %d; correct that place", checkpoint->path, (int)place->partition);
			return TOOL_USAGE;
		}
		if (selection_has(checkpoint->selection, place->partition) && checkpoint_set_place(checkpoint, place) != 0)
			return TOOL_INTERNAL;
	}
	return TOOL_DONE;
}

static void
format_plain(const struct position *position, char *text)
{
	for (int i = 0; i < position->count; i++) {
		if (i > 0)
			*text++ = ',';
		text += strlen(position_format_place(&position->places[i], text));
	}
}

int
follower_encode(struct checkpoint *checkpoint)
{
	char *text = malloc(POSITION_TEXT_BYTES);

	if (text == NULL) {
		tool_say("out of memory");
		return -1;
	}
	if (position_is_plain(checkpoint->http_text))
		format_plain(&checkpoint->http, text);
	else
		position_format(&checkpoint->http, checkpoint->topic, text);
	free(checkpoint->http_text);
	checkpoint->http_text = text;
	return 0;
}

int
follower_resolve(struct checkpoint *checkpoint, const struct lb_topic_metadata *topic, struct lb_connection *connection,
    const struct options *options)
{
	int result = TOOL_DONE;

	for (int32_t i = 0; i < topic->partition_count; i++) {
		const struct lb_partition_metadata *log = &topic->partitions[i];
		const struct place *place = position_find(&checkpoint->http, i);
		struct lb_found found = { .lower = log->high_watermark };
		struct lb_error error;

		if (place == NULL || place->offset >= 0 || log->high_watermark < 0 || !selection_has(checkpoint->selection, i))
			continue;
		if (place->since_ms >= 0 &&
		    lb_connection_find(connection, topic->name, i, place->since_ms, &found, &error) != LB_OK) {
			result = verb_report_failure(options, &error);
			if (error.code < 0)
				break;
			continue;
		}
		found.lower = MIN(found.lower, log->high_watermark);	/* records that arrived after METADATA are not listed */
		checkpoint->positions[i].next = position_resolve(place, log->log_start_offset, found.lower);
	}
	return result;
}
