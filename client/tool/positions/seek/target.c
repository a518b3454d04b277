/* See target.h. */
#include "client/tool/positions/seek/target.h"

#include <sys/param.h>

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "client/shared/moment.h"
#include "client/shared/tool.h"
#include "client/tool/cli/selection.h"
#include "common/number.h"

bool
target_names(const struct target *target, int32_t partition)
{
	return target->partition < 0 || target->partition == partition;
}

bool
target_chooses(const struct target *target, int32_t partition)
{
	return target_names(target, partition) &&
	    (target->kind != TARGET_OFFSETS || checkpoint_get(&target->offsets, partition) >= 0);
}

bool
target_adds(const struct target *target, const struct checkpoint *saved, int32_t partition)
{
	if (target->only_back || checkpoint_holds(saved, partition) || !target_chooses(target, partition))
		return false;
	return target->partition >= 0 || selection_has(saved->selection, partition);
}

static int
add_place(struct target *target, const char *text, size_t size)
{
	char word[POSITION_PLACE_BYTES];
	const char *rest = word;
	struct place place = { 0 };
	bool has_partition;

	snprintf(word, sizeof(word), "%.*s", (int)MIN(size, sizeof(word) - 1), text);
	place.partition = (int32_t)number_take(&rest, CHECKPOINT_PARTITION_MAX);
	has_partition = size < sizeof(word) && place.partition >= 0 && *rest == ':';
	if (!has_partition || position_parse_offset(&place, rest + 1, 0) != NULL || place.offset < 0) {
		tool_say("'%s' is wrong: %s, such as 0:17,1:250; for a time, use --since%s", word, target->only_back ?
		    "--at-most takes the position that restore printed" : "--to takes earliest, end, an offset or a position",
		    target->only_back ? "" : ", or give --to a date with a time, such as 2027-01-31T14:05");
		return TOOL_USAGE;
	}
	if (checkpoint_get(&target->offsets, place.partition) >= 0) {
		tool_say("the position lists partition %d twice; leave out one", place.partition);
		return TOOL_USAGE;
	}
	return checkpoint_set_place(&target->offsets, &place) == 0 ? TOOL_DONE : TOOL_INTERNAL;
}

static int
parse_position(struct target *target, const char *text)
{
	for (;; text++) {
		size_t size = strcspn(text, ",");
		int result = add_place(target, text, size);

		text += size;
		if (result != TOOL_DONE || *text == '\0')
			return result;
	}
}

static int
assign_offset(struct target *target, int64_t offset, const struct checkpoint *saved)
{
	if (target->partition >= 0)
		return checkpoint_set(&target->offsets, target->partition, offset) == 0 ? TOOL_DONE : TOOL_INTERNAL;
	for (int32_t i = 0; i < saved->count; i++) {
		if (!checkpoint_holds(saved, i))
			continue;
		if (!checkpoint_is_empty(&target->offsets)) {
			tool_say("an offset needs one partition; write %s/N, or a position such as 0:17,1:250", saved->topic);
			return TOOL_USAGE;
		}
		if (checkpoint_set(&target->offsets, i, offset) != 0)
			return TOOL_INTERNAL;
	}
	return TOOL_DONE;
}

static int
parse_text(struct target *target, const char *text, const struct checkpoint *saved)
{
	bool is_end = strcmp(text, "end") == 0 || strcmp(text, "latest") == 0;
	int64_t offset = number_parse(text, INT64_MAX);

	if (target->only_back && is_end) {
		tool_say("--at-most %s would skip the records written since the restore; give the position that restore printed",
		    text);
		return TOOL_USAGE;
	}
	if (!target->only_back && (is_end || strcmp(text, "earliest") == 0)) {
		target->kind = is_end ? TARGET_END : TARGET_EARLIEST;
		return TOOL_DONE;
	}
	target->kind = TARGET_OFFSETS;
	return offset >= 0 ? assign_offset(target, offset, saved) : parse_position(target, text);
}

/* 01:05 is a position, and 1700000000 is an offset. */
static bool
is_time(const char *text)
{
	return text[0] == '@' || fnmatch("[0-9][0-9][0-9][0-9]-*:*", text, 0) == 0;
}

/* --since takes 09:30 for a time of day, so a user may expect that of --to. */
static void
explain_position(const char *text, int64_t now_ms)
{
	const char *rest = text;
	int64_t partition = number_take(&rest, CHECKPOINT_PARTITION_MAX);
	int64_t offset = *rest == ':' ? number_parse(rest + 1, INT64_MAX) : -1;

	if (partition >= 0 && offset >= 0 && moment_parse(text, now_ms, MOMENT_EARLIER) != MOMENT_INVALID)
		tool_say("--to %s means partition %d, offset %d; a time needs its date, such as 2027-01-31T14:05, or --since",
		    text, (int)partition, (int)offset);
}

/* --times rounds up, so a printed time can be a second ahead. */
static int
parse_time(struct target *target, const char *text, int64_t now_ms)
{
	target->time_ms = moment_parse(text, now_ms, MOMENT_EARLIER);
	if (target->time_ms == MOMENT_INVALID)
		tool_say("--to '%s': must be a date with a time, such as 2027-01-31T14:05, or @ and seconds since 1970", text);
	else if (target->time_ms < 0)
		tool_say("--to '%s': %s", text, moment_explain(target->time_ms));
	else if (target->time_ms > now_ms + 1000)
		tool_say("--to '%s' is in the future; check the time zone, or use --to end", text);
	else
		return TOOL_DONE;
	return TOOL_USAGE;
}

static int
refuse_partition(const struct checkpoint *saved, int32_t partition)
{
	tool_say("%s has no position for %s/%d; check the path and the partition", saved->path, saved->topic, partition);
	return TOOL_USAGE;
}

/* The position of a restore lists all partitions, also for a job that reads only some. */
static int
check_partitions(const struct target *target, const struct checkpoint *saved)
{
	int32_t end = MAX(MAX(saved->count, target->offsets.count), target->partition + 1);
	bool has_run = false, has_move = false;

	if (target->only_back && target->partition >= 0 && !checkpoint_holds(saved, target->partition))
		return refuse_partition(saved, target->partition);
	for (int32_t i = 0; i < end; i++) {
		bool is_held = checkpoint_holds(saved, i), can_move = is_held || target_adds(target, saved, i);

		if (!can_move && !target->only_back && target->kind == TARGET_OFFSETS && target_chooses(target, i))
			return refuse_partition(saved, i);
		has_run |= is_held;
		has_move |= can_move && target_chooses(target, i);
	}
	if (has_run && has_move)
		return TOOL_DONE;
	if (has_run && target->partition >= 0)
		tool_say("the position does not list %s/%d; check the partition", saved->topic, target->partition);
	else
		tool_say("%s has none of the chosen partitions; check the path, and that its reader has run", saved->path);
	return TOOL_USAGE;
}

int
target_parse(struct target *target, const struct options *options, const struct checkpoint *saved)
{
	const char *text = options->seek_to != NULL ? options->seek_to : options->seek_at_most;
	int result = TOOL_DONE;

	*target = (struct target){ TARGET_TIME, options->seek_to == NULL, options->partition, options->since_ms, { .fd = -1 } };
	if (options->seek_to != NULL)
		explain_position(text, options->now_ms);
	if (options->seek_to != NULL && is_time(text))
		result = parse_time(target, text, options->now_ms);
	else if (text != NULL)
		result = parse_text(target, text, saved);
	return result == TOOL_DONE ? check_partitions(target, saved) : result;
}

void
target_free(struct target *target)
{
	checkpoint_close(&target->offsets);
}
