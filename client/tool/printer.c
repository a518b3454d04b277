/* See printer.h. */
#include "client/tool/printer.h"

#include <sys/stat.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "client/shared/framing.h"
#include "client/shared/text.h"
#include "client/shared/tool.h"
#include "client/tool/command.h"
#include "client/tool/verb.h"

enum { WRITE_BYTES = 64 * 1024 };	/* The output is flushed at this size, so little is left to write after a signal. */

/* Puts a record's JSON up to its offset. A hundred consecutive records share one call of snprintf. */
static void
put_json_head(struct printer *printer, const struct lb_batch *batch, int64_t offset)
{
	unsigned low = (unsigned)((uint64_t)offset % 100);
	uint8_t *room = output_room(printer->output, sizeof(printer->json_head)), *to;

	if (room == NULL)
		return;
	/* A precision of 0 prints no digit for 0. */
	if (offset == batch->base_offset || low == 0)
		printer->json_head_bytes = (size_t)snprintf(printer->json_head, sizeof(printer->json_head),
		    "{\"topic\":\"%s\",\"partition\":%d,\"offset\":%.0" PRId64, batch->topic, batch->partition, offset / 100);
	to = mempcpy(room, printer->json_head, printer->json_head_bytes);
	if (offset >= 10)
		*to++ = (uint8_t)('0' + low / 10);
	*to++ = (uint8_t)('0' + low % 10);
	*to++ = ',';
	output_advance(printer->output, (size_t)(to - room));
}

static void
put_time(struct printer *printer)
{
	struct output *output = printer->output;
	bool json = printer->options->output != OPTIONS_OUTPUT_TEXT;

	if (!printer->stamp.known) {
		output_put(output, json ? "\"time\":null," : "-\t", json ? 12 : 2);
		return;
	}
	if (json)
		output_put(output, "\"time\":\"", 8);
	output_put(output, printer->stamp.text, MOMENT_MARK_BYTES - 1);
	if (json)
		output_put(output, "\",", 2);
	else
		output_put(output, "\t", 1);
}

static void
put_json(struct printer *printer, const struct lb_batch *batch, const struct lb_record *record)
{
	struct output *output = printer->output;
	bool array = printer->options->output == OPTIONS_OUTPUT_JSON;

	if (array && printer->written > 0)
		output_put(output, ",\n", 2);
	put_json_head(printer, batch, record->offset);
	if (printer->options->times)
		put_time(printer);
	text_put_payload(output, record->data, record->bytes);
	if (array)
		output_put(output, "}", 1);
	else
		output_put(output, "}\n", 2);
}

static void
put_record(struct printer *printer, const struct lb_batch *batch, const struct lb_record *record)
{
	struct output *output = printer->output;
	uint8_t *to;

	if (printer->options->output != OPTIONS_OUTPUT_TEXT) {
		put_json(printer, batch, record);
		return;
	}
	if (printer->options->times)
		put_time(printer);
	to = output_room(output, record->bytes + FRAMING_OVERHEAD_BYTES);
	if (to != NULL)
		output_advance(output, (size_t)(framing_put(to, printer->options->framing, record->data, record->bytes) - to));
}

static void
put_bracket(struct printer *printer, const char *bracket)
{
	if (printer->options->output == OPTIONS_OUTPUT_JSON)
		output_put(printer->output, bracket, strlen(bracket));
}

/* Returns false if a signal or a failure ended the batch early. A signal takes effect between two records. */
static bool
write_batch(struct printer *printer, const struct lb_batch *batch)
{
	struct lb_record record = { 0 };

	printer->stamp.end_offset = printer->options->times ? 0 : INT64_MAX;
	while (printer->left > 0 && lb_batch_next(batch, &record)) {
		if (tool_stopped())
			return false;
		if (record.offset >= printer->stamp.end_offset &&
		    !timestamps_get(printer->timestamps, batch, record.offset, &printer->stamp)) {
			printer->result = printer->timestamps->result;
			return false;
		}
		put_record(printer, batch, &record);
		printer->left--;
		printer->written++;
		if (progress_add(printer->progress, batch->partition, &record) != 0) {
			printer->result = TOOL_INTERNAL;
			return false;
		}
		if (printer->output->used >= WRITE_BYTES && output_flush(printer->output) != 0)
			return false;
	}
	return output_flush(printer->output) == 0;
}

static void
warn_of_unread(struct printer *printer, const struct lb_batch *batch)
{
	if (printer->unread_said || !command_warn_of_unread(printer->output->fd, batch, printer->written))
		return;
	printer->unread_said = true;
	if (printer->options->checkpoint != NULL)
		tool_say("to repeat these records, stop this reader and run %s %s/%d --to %" PRId64,
		    verb_format_seek(printer->options, printer->options->checkpoint), batch->topic, batch->partition,
		    batch->base_offset);
}

/*
 * The command inherits standard output. The removal of that file is an error only if the command has written results to it.
 * If the file is also standard error, we assume that it holds only messages.
 */
static int
run_command(struct printer *printer, const struct lb_batch *batch)
{
	struct stat before = { 0 }, after = { 0 }, errors = { 0 };
	int result;

	fstat(STDOUT_FILENO, &before);
	result = command_run(printer->options->exec, printer->output->fd, batch, printer->written, &printer->descriptors);
	if (result == TOOL_DONE)
		warn_of_unread(printer, batch);
	if (result == TOOL_COMMAND && printer->options->checkpoint != NULL)
		tool_say("the next run repeats these records; to skip them, run %s %s/%d --to %" PRId64,
		    verb_format_seek(printer->options, printer->options->checkpoint), batch->topic, batch->partition,
		    batch->base_offset + printer->written);
	fstat(STDOUT_FILENO, &after);
	fstat(STDERR_FILENO, &errors);
	if (result != TOOL_DONE || after.st_size == before.st_size ||
	    (after.st_dev == errors.st_dev && after.st_ino == errors.st_ino))
		return result;
	return output_check_name(printer->output) == 0 ? TOOL_DONE : TOOL_INTERNAL;
}

/* Returns true if the command has processed the batch. */
static bool
exec_batch(struct printer *printer, const struct lb_batch *batch)
{
	struct output *output = printer->output;
	bool whole;

	output->fd = command_open_input();
	if (output->fd < 0) {
		printer->result = TOOL_INTERNAL;
		return false;
	}
	printer->written = 0;
	put_bracket(printer, "[");
	whole = write_batch(printer, batch);
	put_bracket(printer, "]\n");
	whole = output_flush(output) == 0 && whole;
	if (whole)
		printer->result = run_command(printer, batch);
	close(output->fd);
	output->fd = -1;
	if (whole && printer->result == TOOL_DONE)
		return true;
	progress_discard(printer->progress);
	return false;
}

/* A batch without records only moves the position, after the records that are still in the pipe. */
static bool
pass_skip(struct printer *printer, const struct lb_batch *batch)
{
	struct lb_record last = { .offset = batch->next_offset - 1, .data = "" };

	if (progress_add(printer->progress, batch->partition, &last) != 0)
		printer->result = TOOL_INTERNAL;
	return printer->result == TOOL_DONE && output_flush(printer->output) == 0;
}

void
printer_begin(struct printer *printer)
{
	if (printer->options->exec == NULL)
		put_bracket(printer, "[");
}

bool
printer_deliver(struct printer *printer, const struct lb_batch *batch)
{
	if (batch->record_count == 0)
		return pass_skip(printer, batch);
	return printer->options->exec != NULL ? exec_batch(printer, batch) : write_batch(printer, batch);
}

void
printer_end(struct printer *printer)
{
	if (printer->options->exec == NULL)
		put_bracket(printer, "]\n");
	output_flush(printer->output);
}
