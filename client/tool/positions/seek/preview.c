/* See preview.h. */
#include "client/tool/positions/seek/preview.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "client/shared/output.h"
#include "client/tool/cli/verb.h"

static void
print_row(struct output *output, const struct move *move)
{
	output_print(output, "%9d %12" PRId64 " %12" PRId64, move->to.partition, move->from, move->to.offset);
	if (move->is_foreign)
		output_print(output, " %12s %12s\n", "-", "-");
	else
		output_print(output, " %12" PRId64 " %12" PRId64 "\n", move->repeated, move->skipped);
}

static void
print_object(struct output *output, const struct move *move)
{
	output_print(output, "{\"partition\":%d,\"old\":%" PRId64 ",\"new\":%" PRId64, move->to.partition, move->from,
	    move->to.offset);
	if (move->is_foreign)
		output_print(output, ",\"repeated\":null,\"skipped\":null}");
	else
		output_print(output, ",\"repeated\":%" PRId64 ",\"skipped\":%" PRId64 "}", move->repeated, move->skipped);
}

static void
print_moves(struct output *output, const struct moves *moves, enum options_output form)
{
	bool is_array = form == OPTIONS_OUTPUT_JSON;

	if (form == OPTIONS_OUTPUT_TEXT) {
		output_print(output, "%9s %12s %12s %12s %12s\n", "PARTITION", "OLD", "NEW", "REPEATED", "SKIPPED");
		for (int i = 0; i < moves->count; i++)
			print_row(output, &moves->list[i]);
		return;
	}
	output_print(output, "%s", is_array ? "[" : "");
	for (int i = 0; i < moves->count; i++) {
		if (i > 0)
			output_print(output, is_array ? ",\n" : "\n");
		print_object(output, &moves->list[i]);
	}
	output_print(output, is_array ? "]\n" : "\n");
}

/* Returns true if an old position fits this log, and none is from another one. Explains each exception once. */
static bool
check_way_back(const struct moves *moves, const struct options *options)
{
	const struct move *gone = NULL;
	bool fits = false;

	for (const struct move *move = moves->list; move < moves->list + moves->count; move++) {
		if (move->is_foreign) {
			tool_say("this move cannot be undone, because the old position of %s/%d is from another log%s",
			    options->operands[0], move->to.partition, options->seek_at_most != NULL ? "" :
			    "; after a restore, use --at-most, or the reader may never get the records written since then");
			return false;
		}
		if (move->is_change && move->way_back > move->from)
			gone = move;
		else if (move->is_change)
			fits = true;
	}
	if (gone != NULL)
		tool_say("the old position of %s/%d is before the log start, so it can move back only to %" PRId64,
		    options->operands[0], gone->to.partition, gone->way_back);
	return fits;
}

/* The line can be too long for tool_say. */
static void
print_undo(const struct moves *moves, const struct options *options)
{
	const char *topic = options->operands[0], *separator = " --to ";
	bool looks_like_option = topic[0] == '-';

	fprintf(stderr, "%s: to undo: %s", tool_name, verb_format_seek(options, options->checkpoint));
	if (!looks_like_option)
		fprintf(stderr, " %s", topic);
	for (const struct move *move = moves->list; move < moves->list + moves->count; move++) {
		if (move->is_change) {
			fprintf(stderr, "%s%d:%" PRId64, separator, move->to.partition, move->way_back);
			separator = ",";
		}
	}
	fprintf(stderr, " --apply%s%s\n", looks_like_option ? " -- " : "", looks_like_option ? topic : "");
}

int
preview_print(const struct moves *moves, const struct options *options)
{
	struct output output;
	bool failed;

	if (output_open(&output, STDOUT_FILENO) != 0)
		return TOOL_INTERNAL;
	print_moves(&output, moves, options->output);
	output_flush(&output);
	failed = output.failed;
	output_free(&output);
	if (failed)
		return TOOL_INTERNAL;
	if (check_way_back(moves, options) && options->apply)
		print_undo(moves, options);
	return TOOL_DONE;
}
