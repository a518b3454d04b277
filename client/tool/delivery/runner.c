/* See runner.h. */
#include "client/tool/delivery/runner.h"

#include <sys/stat.h>
#include <sys/wait.h>

#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "client/tool/verb.h"

static void
advise_seek(const struct printer *printer, const char *purpose, const struct command_input *input, int64_t offset)
{
	const struct options *options = printer->options;

	if (options->checkpoint != NULL)
		tool_say("%s run %s %s/%d --to %" PRId64, purpose, verb_format_seek(options, options->checkpoint), input->topic,
		    input->partition, offset);
}

/* A shell exits with 126 or 127 if it cannot run or find a program. Skipping the record would not help then. */
static void
advise_on_failure(const struct runner *runner, const struct command_input *input)
{
	int status = runner->command.status;

	if (WIFEXITED(status) && (WEXITSTATUS(status) == 126 || WEXITSTATUS(status) == 127))
		tool_say("the command, or a program in it, cannot start; check its path, mode and #! line, and run again");
	else
		advise_seek(runner->printer, input->count == 1 ? "the next run repeats this record; to skip it," :
		    "the next run repeats these records; to skip them all,", input, input->offset + input->count);
}

/* Saves the earlier records when that is due, so that a kill during a slow command does not repeat them. */
static int
await_command(struct runner *runner, const struct command_input *input)
{
	struct printer *printer = runner->printer;
	struct progress *progress = printer->progress;
	int saved = 0, result;

	if (progress->unsaved && !command_wait_until(&runner->command, progress->due_ns))
		saved = progress_update(progress, true);
	result = command_finish(&runner->command, input);
	if (result == TOOL_COMMAND)
		advise_on_failure(runner, input);
	if (result == TOOL_DONE && input->count > 1 && !runner->unread_said && command_warn_of_unread(input)) {
		runner->unread_said = true;
		advise_seek(printer, "to repeat these records, stop this reader and", input, input->offset);
	}
	return saved == 0 ? result : TOOL_INTERNAL;
}

/*
 * The command inherits standard output. The removal of that file is an error only if the command has written results to it.
 * If the file is also standard error, we assume that it holds only messages.
 */
static int
run_command(struct runner *runner, const struct command_input *input)
{
	struct printer *printer = runner->printer;
	struct stat before = { 0 }, after = { 0 }, errors = { 0 };
	int result;

	fstat(STDOUT_FILENO, &before);
	if (command_start(&runner->command, input) != 0)
		return TOOL_INTERNAL;
	result = await_command(runner, input);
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
		if (!printer_put(printer, batch, record))
			return false;
		if (printer->output->used >= PRINTER_WRITE_BYTES && output_flush(printer->output) != 0)
			return false;
		*last = *record;
		*more = printer->left > 0 && lb_batch_next(batch, record);
	} while (*more && printer->options->exec_batch && !is_ambiguous(printer->options, record));
	printer_close_array(printer);
	return output_flush(printer->output) == 0;
}

/* Runs one command; see write_input. Returns true if its records count as read. */
static bool
exec_next(struct runner *runner, const struct lb_batch *batch, struct lb_record *record, bool *more)
{
	struct command_input input = { command_open_input(&runner->command), batch->topic, batch->partition, record->offset, 0 };
	struct printer *printer = runner->printer;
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
		printer->result = run_command(runner, &input);
	close(input.fd);
	if (!whole || printer->result != TOOL_DONE)
		return false;
	if (progress_add(printer->progress, batch->partition, &last) != 0 ||
	    progress_update(printer->progress, printer->options->exec_batch) != 0)
		printer->result = TOOL_INTERNAL;
	return printer->result == TOOL_DONE;
}

bool
runner_deliver(struct runner *runner, const struct lb_batch *batch)
{
	struct printer *printer = runner->printer;
	struct lb_record record = { 0 };
	bool more = printer->left > 0 && lb_batch_next(batch, &record);

	while (more && !is_ambiguous(printer->options, &record))
		if (!exec_next(runner, batch, &record, &more))
			return false;
	if (!more)
		return true;
	tool_say("%s/%d: the record at offset %" PRId64 " has several lines, which the command would take for several records; "
	    "use --exec or another --framing, or accept that with --framing lines", batch->topic, batch->partition, record.offset);
	printer->result = TOOL_USAGE;
	return false;
}
