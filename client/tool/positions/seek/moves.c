/* See moves.h. */
#include "client/tool/positions/seek/moves.h"

#include <sys/param.h>

#include <inttypes.h>
#include <stdlib.h>

#include "client/tool/positions/fingerprint.h"
#include "client/tool/positions/follower.h"
#include "client/tool/cli/verb.h"

struct planner {
	const struct options *options;
	const struct target *target;
	struct checkpoint *saved;
	struct lb_connection *connection;
	const struct lb_topic_metadata *topic;
	struct lb_error error;
};

/* Reports the failure of a request. Like all functions here that return int, it returns an enum tool_exit. */
static int
check_call(const struct planner *p, enum lb_code code)
{
	return code == LB_OK ? TOOL_DONE : verb_report_failure(p->options, &p->error);
}

static int
compare_with_log(struct planner *p, const struct checkpoint *positions, int32_t partition, bool *is_foreign)
{
	int64_t next = checkpoint_get(positions, partition);

	*is_foreign = next > p->topic->partitions[partition].high_watermark;
	if (*is_foreign || next < 0)
		return TOOL_DONE;
	return check_call(p, fingerprint_compare(p->connection, p->topic, partition, &positions->positions[partition].last,
	    is_foreign, &p->error));
}

static int
check_offset(struct planner *p, const struct lb_partition_metadata *log, int64_t offset)
{
	bool is_foreign;
	int result;

	if (offset < log->log_start_offset || offset > log->high_watermark) {
		tool_say("%s/%d: offset %" PRId64 " is outside the log; choose one from %" PRId64 " to %" PRId64, p->topic->name,
		    log->partition, offset, log->log_start_offset, log->high_watermark);
		return TOOL_RANGE;
	}
	result = compare_with_log(p, &p->target->offsets, log->partition, &is_foreign);
	if (!is_foreign)
		return result;
	tool_say("%s/%d: the target's fingerprint is from another log; check the topic and the broker's address", p->topic->name,
	    log->partition);
	return TOOL_RANGE;
}

/* The removed records have taken their times with them, so this cannot be certain. */
static int
find_time(struct planner *p, const struct lb_partition_metadata *log, int64_t *offset)
{
	struct lb_found found = { 0 };
	enum lb_code code;

	code = lb_connection_find(p->connection, p->topic->name, log->partition, p->target->time_ms, &found, &p->error);
	*offset = MIN(found.lower, log->high_watermark);
	if (code == LB_OK && log->log_start_offset > 0 && *offset <= log->log_start_offset)
		tool_say("warning: %s/%d has no record from before that time; retention or trim has removed the offsets below "
		    "%" PRId64 ", and some of them may be from after it", p->topic->name, log->partition, log->log_start_offset);
	return check_call(p, code);
}

static int
find_offset(struct planner *p, const struct lb_partition_metadata *log, int64_t *offset)
{
	switch (p->target->kind) {
	case TARGET_OFFSETS:
		*offset = checkpoint_get(&p->target->offsets, log->partition);
		return check_offset(p, log, *offset);
	case TARGET_TIME:
		return find_time(p, log, offset);
	default:
		*offset = p->target->kind == TARGET_END ? log->high_watermark : log->log_start_offset;
		return TOOL_DONE;
	}
}

static int
refuse_to_leave(const struct planner *p, int32_t partition)
{
	tool_say("%s/%d: position %" PRId64 " in %s is from another log, and would stay; check the topic and the broker's address; "
	    "after a restore, give --at-most the whole position that restore printed; for a new log, use --to earliest",
	    p->topic->name, partition, checkpoint_get(p->saved, partition), p->saved->path);
	return TOOL_RANGE;
}

/*
 * Even if the offset stays, --to replaces a time, and the fingerprint of another log or of a lost record. The tool would try to
 * compare a lost record for ten seconds.
 */
static bool
is_outdated(const struct planner *p, const struct lb_partition_metadata *log, const struct move *move)
{
	const struct place *old = position_find(&p->saved->http, log->partition);
	bool is_lost = move->to.bytes == 0 && move->to.offset > log->log_start_offset;

	if (old != NULL && old->offset < 0)
		return true;
	return move->is_foreign || (is_lost && p->saved->positions[log->partition].last.bytes > 0);
}

static int
plan_move(struct planner *p, const struct lb_partition_metadata *log, struct moves *moves)
{
	struct move *move = &moves->list[moves->count++];
	struct lb_fingerprint last;
	int result;

	*move = (struct move){ checkpoint_get(p->saved, log->partition), .to = { log->partition, .since_ms = -1, .back = -1 } };
	move->is_added = !checkpoint_holds(p->saved, log->partition);
	if (move->is_added)
		move->from = log->log_start_offset;
	result = find_offset(p, log, &move->to.offset);
	if (result == TOOL_DONE)
		result = compare_with_log(p, p->saved, log->partition, &move->is_foreign);
	if (result != TOOL_DONE)
		return result;
	if (p->target->only_back && move->to.offset >= move->from) {
		move->to.offset = move->from;
		return move->is_foreign ? refuse_to_leave(p, log->partition) : TOOL_DONE;
	}
	result = check_call(p, fingerprint_fetch(p->connection, p->topic, log->partition, move->to.offset, &last, &p->error));
	move->to.bytes = last.bytes;
	move->to.crc = last.crc;
	move->way_back = MAX(move->from, log->log_start_offset);
	move->repeated = MAX(move->from - move->to.offset, 0);
	move->skipped = MAX(move->to.offset - move->way_back, 0);
	move->is_change = move->is_added || move->to.offset != move->from || is_outdated(p, log, move);
	if (move->is_change)
		moves->changes++;
	return result;
}

/* The position of --at-most may be cut short, so the partitions that it does not list are checked too. */
static int
check_unlisted(struct planner *p, int32_t partition)
{
	bool is_foreign;
	int result = compare_with_log(p, p->saved, partition, &is_foreign);

	return is_foreign ? refuse_to_leave(p, partition) : result;
}

static int
plan_partition(struct planner *p, int32_t partition, struct moves *moves)
{
	bool is_chosen = target_chooses(p->target, partition);

	if (!is_chosen && !p->target->only_back)
		return TOOL_DONE;
	if (partition >= p->topic->partition_count) {
		tool_say("%s has a position for %s/%d, which does not exist; check the broker's address and broker.ini",
		    p->saved->path, p->topic->name, partition);
		return TOOL_RANGE;
	}
	/* The last known end of a closed partition may not survive its recovery. */
	if (lb_metadata_status(p->topic, partition) == LB_PARTITION_CLOSED) {
		tool_say("%s/%d is closed, and the broker's log says why; wait until it opens, or move other partitions as %s/N",
		    p->topic->name, partition, p->topic->name);
		return TOOL_REFUSED;
	}
	return is_chosen ? plan_move(p, &p->topic->partitions[partition], moves) : check_unlisted(p, partition);
}

/* A follower's position cannot hold all partitions of a wide topic, so it gains only those that the target names. */
static bool
is_added(const struct planner *p, int32_t partition)
{
	bool is_named = p->target->partition >= 0 || p->target->kind == TARGET_OFFSETS;
	bool is_too_wide = p->saved->http_text != NULL && p->topic->partition_count > POSITION_PLACES_MAX;

	return partition < p->topic->partition_count && target_adds(p->target, p->saved, partition) && (is_named || !is_too_wide);
}

static int
check_room(const struct planner *p, const struct moves *moves)
{
	int count = p->saved->http.count;

	for (int i = 0; i < moves->count; i++)
		if (moves->list[i].is_added)
			count++;
	if (p->saved->http_text == NULL || count <= POSITION_PLACES_MAX)
		return TOOL_DONE;
	tool_say("%s: a follower's position holds at most %d partitions; give the others to another follower", p->saved->path,
	    POSITION_PLACES_MAX);
	return TOOL_USAGE;
}

static int
plan_topic(struct planner *p, struct moves *moves)
{
	int result;

	for (int32_t i = p->topic->partition_count; i < p->target->offsets.count; i++) {
		if (checkpoint_get(&p->target->offsets, i) >= 0) {
			tool_say("the position lists %s/%d, which does not exist; check the topic", p->topic->name, i);
			return TOOL_RANGE;
		}
	}
	if (p->target->partition >= p->topic->partition_count && !checkpoint_holds(p->saved, p->target->partition)) {
		tool_say("%s/%d does not exist; check the topic and the partition", p->topic->name, p->target->partition);
		return TOOL_RANGE;
	}
	moves->list = calloc((size_t)p->topic->partition_count + 1, sizeof(struct move));
	if (moves->list == NULL) {
		tool_say("out of memory");
		return TOOL_INTERNAL;
	}
	result = follower_resolve(p->saved, p->topic, p->connection, p->options);
	for (int32_t i = 0; i < MAX(p->saved->count, p->topic->partition_count) && result == TOOL_DONE; i++)
		if ((checkpoint_holds(p->saved, i) && target_names(p->target, i)) || is_added(p, i))
			result = plan_partition(p, i, moves);
	return result == TOOL_DONE ? check_room(p, moves) : result;
}

int
moves_plan(struct moves *moves, struct checkpoint *saved, const struct target *target, const struct options *options)
{
	struct planner p = { .options = options, .target = target, .saved = saved };
	struct lb_metadata *metadata = NULL;
	const char *name = saved->topic;
	int result = TOOL_DONE;

	*moves = (struct moves){ 0 };
	p.connection = verb_open_connection(options, &result);
	if (p.connection != NULL)
		result = check_call(&p, lb_connection_describe(p.connection, &name, 1, &metadata, &p.error));
	if (metadata != NULL) {
		p.topic = lb_metadata_find(metadata, saved->topic);
		if (p.topic == NULL)
			tool_say("the broker did not list the topic %s; check its address", saved->topic);
		result = p.topic != NULL ? plan_topic(&p, moves) : TOOL_REFUSED;
	}
	lb_metadata_free(metadata);
	lb_connection_free(p.connection);
	return result;
}
