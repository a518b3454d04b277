/* `logbroker seek`: reads a reader's positions, plans the moves, shows them, and with --apply writes them. */
#include <stdlib.h>

#include "client/tool/positions/seek/preview.h"
#include "client/tool/positions/seek/saved.h"
#include "client/tool/cli/verb.h"

static int
finish_moves(struct saved *saved, const struct moves *moves, const struct target *target)
{
	const char *path = saved->options->checkpoint;
	int result;

	if (moves->changes == 0) {
		tool_say("nothing to move: %s is already at %sthe target", path, target->only_back ? "or before " : "");
		if (target->only_back && target->kind == TARGET_TIME)
			tool_say("--since only moves back; to skip records, give --to a date with a time");
		return TOOL_DONE;
	}
	if (!saved->options->apply) {
		tool_say("this is a preview; to move %d partition%s, stop the reader and add --apply", moves->changes,
		    tool_plural(moves->changes));
		return TOOL_DONE;
	}
	result = saved_write(saved, moves);
	if (result == TOOL_DONE)
		tool_say("moved %d partition%s of %s", moves->changes, tool_plural(moves->changes), path);
	return result;
}

static int
move_positions(struct saved *saved, const struct options *options)
{
	struct moves moves = { 0 };
	struct target target;
	int result = target_parse(&target, options, &saved->positions);

	if (result == TOOL_DONE && options->apply)
		result = saved_lock(saved, &target);
	if (result == TOOL_DONE)
		result = moves_plan(&moves, &saved->positions, &target, options);
	if (result == TOOL_DONE)
		result = preview_print(&moves, options);
	if (result == TOOL_DONE)
		result = finish_moves(saved, &moves, &target);
	free(moves.list);
	target_free(&target);
	return result;
}

int
verb_seek(const struct options *options)
{
	struct saved saved;
	int result;

	if (!tool_topic_valid(options->operands[0], "write one partition as TOPIC/N"))
		return TOOL_USAGE;
	result = saved_read(&saved, options);
	if (result == TOOL_DONE)
		result = move_positions(&saved, options);
	saved_close(&saved);
	return result;
}
