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

	if (array)
		output_put_text(output, printer->written > 0 ? ",\n" : "[");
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
close_array(struct printer *printer)
{
	if (printer->options->output == OPTIONS_OUTPUT_JSON)
		output_put_text(printer->output, printer->written > 0 ? "]\n" : "[]\n");
}

/* Puts a record with its time. Returns false after a signal or a failure, so a signal takes effect between two records. */
static inline bool
put_next(struct printer *printer, const struct lb_batch *batch, const struct lb_record *record)
{
	if (tool_stopped())
		return false;
	if (record->offset >= printer->stamp.end_offset &&
	    !timestamps_get(printer->timestamps, batch, record->offset, &printer->stamp)) {
		printer->result = printer->timestamps->result;
		return false;
	}
	put_record(printer, batch, record);
	printer->left--;
	printer->written++;
	return true;
}

/* Returns false after a failure, and when the output has closed. */
static bool
flush_records(struct printer *printer)
{
	if (progress_update(printer->progress, false) != 0)
		printer->result = TOOL_INTERNAL;
	return printer->result == TOOL_DONE && !printer->output->closed && !printer->output->failed;
}

/* Returns false if a signal or a failure ended the batch early. */
static bool
write_batch(struct printer *printer, const struct lb_batch *batch)
{
	struct lb_record record = { 0 };

	while (printer->left > 0 && lb_batch_next(batch, &record)) {
		if (!put_next(printer, batch, &record))
			return false;
		if (progress_add(printer->progress, batch->partition, &record) != 0) {
			printer->result = TOOL_INTERNAL;
			return false;
		}
		if (printer->output->used >= WRITE_BYTES && !flush_records(printer))
			return false;
	}
	return flush_records(printer);
}

/* ---- commands ---- */

static void
advise_seek(const struct printer *printer, const char *purpose, const struct command_input *input, int64_t offset)
{
	const struct options *options = printer->options;

	if (options->checkpoint != NULL)
		tool_say("%s run %s %s/%d --to %" PRId64, purpose, verb_format_seek(options, options->checkpoint), input->topic,
		    input->partition, offset);
}

/* Saves the earlier records when that is due, so that a kill during a slow command does not repeat them. */
static int
await_command(struct printer *printer, const struct command_input *input)
{
	struct progress *progress = printer->progress;
	int saved = 0, result;

	if (progress->unsaved && !command_wait_until(printer->command, progress->due_ns))
		saved = progress_update(progress, true);
	result = command_finish(printer->command, input);
	if (result == TOOL_COMMAND)
		advise_seek(printer, input->count == 1 ? "the next run repeats this record; to skip it," :
		    "the next run repeats these records; to skip them all,", input, input->offset + input->count);
	if (result == TOOL_DONE && input->count > 1 && !printer->unread_said && command_warn_of_unread(input)) {
		printer->unread_said = true;
		advise_seek(printer, "to repeat these records, stop this reader and", input, input->offset);
	}
	return saved == 0 ? result : TOOL_INTERNAL;
}

/*
 * The command inherits standard output. The removal of that file is an error only if the command has written results to it.
 * If the file is also standard error, we assume that it holds only messages.
 */
static int
run_command(struct printer *printer, const struct command_input *input)
{
	struct stat before = { 0 }, after = { 0 }, errors = { 0 };
	int result;

	fstat(STDOUT_FILENO, &before);
	if (command_start(printer->command, input) != 0)
		return TOOL_INTERNAL;
	result = await_command(printer, input);
	fstat(STDOUT_FILENO, &after);
	fstat(STDERR_FILENO, &errors);
	if (result != TOOL_DONE || after.st_size == before.st_size ||
	    (after.st_dev == errors.st_dev && after.st_ino == errors.st_ino))
		return result;
	/* With --exec-batch, that would be a flush for each batch. */
	printer->progress->command_wrote = !printer->options->exec_batch;
	return output_check_name(printer->output) == 0 ? TOOL_DONE : TOOL_INTERNAL;
}

/* The command of --exec-batch would take such a record for several. With --framing lines, the user accepts that. */
static bool
is_ambiguous(const struct options *options, const struct lb_record *record)
{
	return options->exec_batch && !options->framed && options->output == OPTIONS_OUTPUT_TEXT && record->bytes > 1 &&
	    memchr(record->data, '\n', record->bytes - 1) != NULL;
}

/*
 * Writes the input of one command, from *record on. Afterwards *record is the first record that it lacks, *more tells whether
 * that exists, and *last is the last one that it has. Returns false after a signal or a failure.
 */
static bool
write_input(struct printer *printer, const struct lb_batch *batch, struct lb_record *record, struct lb_record *last, bool *more)
{
	printer->written = 0;
	do {
		if (!put_next(printer, batch, record))
			return false;
		if (printer->output->used >= WRITE_BYTES && output_flush(printer->output) != 0)
			return false;
		*last = *record;
		*more = printer->left > 0 && lb_batch_next(batch, record);
	} while (*more && printer->options->exec_batch && !is_ambiguous(printer->options, record));
	close_array(printer);
	return output_flush(printer->output) == 0;
}

/* Runs one command; see write_input. Returns true if its records count as read. */
static bool
exec_next(struct printer *printer, const struct lb_batch *batch, struct lb_record *record, bool *more)
{
	struct command_input input = { command_open_input(printer->command), batch->topic, batch->partition, record->offset, 0 };
	struct output *output = printer->output;
	struct lb_record last;
	bool whole;

	if (input.fd < 0) {
		printer->result = TOOL_INTERNAL;
		return false;
	}
	output->fd = input.fd;
	whole = write_input(printer, batch, record, &last, more);
	output->fd = -1;
	output->used = 0;
	input.count = printer->written;
	if (whole)
		printer->result = run_command(printer, &input);
	close(input.fd);
	if (!whole || printer->result != TOOL_DONE)
		return false;
	if (progress_add(printer->progress, batch->partition, &last) != 0 ||
	    progress_update(printer->progress, printer->options->exec_batch) != 0)
		printer->result = TOOL_INTERNAL;
	return printer->result == TOOL_DONE;
}

/* Returns true if commands have processed the whole batch. */
static bool
exec_batch(struct printer *printer, const struct lb_batch *batch)
{
	struct lb_record record = { 0 };
	bool more = printer->left > 0 && lb_batch_next(batch, &record);

	while (more && !is_ambiguous(printer->options, &record))
		if (!exec_next(printer, batch, &record, &more))
			return false;
	if (!more)
		return true;
	tool_say("%s/%d: the record at offset %" PRId64 " has several lines, which the command would take for several records; "
	    "use --exec or another --framing, or accept that with --framing lines", batch->topic, batch->partition, record.offset);
	printer->result = TOOL_USAGE;
	return false;
}

/* ---- the interface ---- */

/* A batch without records only moves the position, after the records that are still in the pipe. */
static bool
pass_skip(struct printer *printer, const struct lb_batch *batch)
{
	struct lb_record last = { .offset = batch->next_offset - 1, .data = "" };

	if (progress_add(printer->progress, batch->partition, &last) != 0)
		printer->result = TOOL_INTERNAL;
	return printer->result == TOOL_DONE && flush_records(printer);
}

bool
printer_deliver(struct printer *printer, const struct lb_batch *batch)
{
	if (batch->record_count == 0)
		return pass_skip(printer, batch);
	printer->stamp.end_offset = printer->options->times ? 0 : INT64_MAX;
	return printer->options->exec != NULL ? exec_batch(printer, batch) : write_batch(printer, batch);
}

void
printer_end(struct printer *printer)
{
	if (printer->options->exec == NULL)
		close_array(printer);
}
