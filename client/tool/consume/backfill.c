/* See backfill.h. */
#include "client/tool/consume/backfill.h"

#include <poll.h>

#include "client/shared/moment.h"
#include "client/tool/positions/checkpoint_text.h"
#include "client/tool/cli/verb.h"
#include "common/clock.h"

enum { PAUSE_MS = 250 };

enum verdict { NOT_BEYOND, BEYOND, UNKNOWN };

/*
 * Compares the positions with the offsets of --since. The note holds for the whole file, so partitions outside this run's selection
 * count too. A closed partition does not hide that another one is beyond. Sets *error with UNKNOWN.
 */
static enum verdict
compare_positions(const struct checkpoint *checkpoint, const struct options *options, struct lb_error *error)
{
	struct lb_connection_options how = lb_connection_defaults();
	struct lb_connection *connection;
	enum verdict verdict = NOT_BEYOND;
	enum lb_code code = LB_OK;

	how.timeout_ms = options->timeout_ms == OPTIONS_TIMEOUT_OFF_MS ? OPTIONS_TIMEOUT_MS : options->timeout_ms;
	if (lb_connection_open(&connection, options->address, &how, error) != LB_OK)
		return UNKNOWN;
	for (int32_t i = 0; i < checkpoint->count && verdict != BEYOND && code >= LB_OK; i++) {
		struct lb_found found;
		struct lb_error cause;

		if (checkpoint_get(checkpoint, i) <= 0)
			continue;
		code = lb_connection_find(connection, checkpoint->topic, i, options->since_ms, &found, &cause);
		if (code == LB_OK && checkpoint_get(checkpoint, i) > found.lower) {
			verdict = BEYOND;
		} else if (code != LB_OK && code != LB_UNKNOWN_TOPIC_OR_PARTITION) {	/* a removed partition has no records */
			verdict = UNKNOWN;
			*error = cause;
		}
	}
	lb_connection_free(connection);
	return verdict;
}

static bool
is_outage(enum lb_code code)
{
	return code == LB_LOST || code == LB_CANNOT_CONNECT || code == LB_TIMED_OUT || code == LB_STORAGE_FAILURE;
}

/* Returns UNKNOWN after --timeout, a refusal or a signal. */
static enum verdict
await_verdict(const struct checkpoint *checkpoint, const struct options *options, struct lb_error *error)
{
	int64_t began_ns = clock_now_ns();

	for (int attempt = 0;; attempt++) {
		enum verdict verdict = compare_positions(checkpoint, options, error);
		bool is_overdue = options->timeout_ms != OPTIONS_TIMEOUT_OFF_MS &&
		    (clock_now_ns() - began_ns) / CLOCK_NS_PER_MS >= options->timeout_ms;

		if (verdict != UNKNOWN || !is_outage(error->code) || is_overdue)
			return verdict;
		if (attempt == 0)
			tool_say("waiting for the broker, to compare %s with --since: %s", checkpoint->path, error->text);
		poll(&(struct pollfd){ .fd = tool_stop_fd(), .events = POLLIN }, 1, PAUSE_MS);
		if (tool_stopped())
			return UNKNOWN;
	}
}

int
backfill_check(struct checkpoint *checkpoint, const struct options *options)
{
	char began[MOMENT_MARK_BYTES];
	struct lb_error error;
	enum verdict verdict;
	int result;

	if (!options->is_since_fixed || options->until_ms < 0)
		return TOOL_DONE;
	result = checkpoint_text_read_since(checkpoint);
	if (result != TOOL_DONE || options->since_ms >= checkpoint->since_ms)
		return result;
	verdict = await_verdict(checkpoint, options, &error);
	if (verdict == NOT_BEYOND)
		return checkpoint_save_since(checkpoint, options->since_ms);
	if (verdict == UNKNOWN) {
		tool_say("%s: cannot compare %s with --since, so no record was read", checkpoint->topic, checkpoint->path);
		return tool_stopped() ? TOOL_PARTLY : verb_report_failure(options, &error);
	}
	moment_format_mark(began, checkpoint->since_ms / 1000 * 1000);
	tool_say("%s: %s began at %s, after this --since, so the run would leave out records; "
	    "use a new checkpoint file for this period", checkpoint->topic, checkpoint->path, began);
	return TOOL_USAGE;
}
