/* See runner.h. */
#include "client/tool/consume/delivery/runner.h"

#include <sys/stat.h>
#include <sys/wait.h>

#include <inttypes.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "client/tool/consume/delivery/outlet.h"
#include "client/tool/cli/verb.h"

/* A shell exits with 128 plus the number of the signal that has killed its program. */
static bool
is_broken_pipe(int status)
{
	return WIFEXITED(status) ? WEXITSTATUS(status) == 128 + SIGPIPE : WTERMSIG(status) == SIGPIPE;
}

/* Advises a seek only if the records can be the cause. A shell exits with 126 or 127 if it cannot run or find a program. */
static void
advise_on_failure(const struct runner *runner, const struct command_input *input)
{
	const struct options *options = runner->printer->options;
	int status = runner->command.status;

	if (WIFEXITED(status) && (WEXITSTATUS(status) == 126 || WEXITSTATUS(status) == 127))
		tool_say("the command, or a program in it, cannot start; check its path, mode and #! line, and run again");
	else if (status == 0)
		tool_say("to run it for each record, use --exec; if it needs no more input, write 'COMMAND && cat >/dev/null'");
	else if (outlet_is_closed())
		tool_say("the reader of standard output has ended, so the command cannot write there");
	else if (is_broken_pipe(status))
		tool_say("that is SIGPIPE: a program of a pipeline has stopped reading, as head and grep -q do; "
		    "let it read the rest, as in A | { B && cat >/dev/null; }");
	else if (options->checkpoint != NULL && input->partition >= 0)
		tool_say("the next run repeats %s run %s %s/%d --to %" PRId64,
		    input->count == 1 ? "this record; to skip it," : "these records; to skip them all,",
		    verb_format_seek(options, options->checkpoint), input->topic, input->partition, input->offset + input->count);
}

/* Saves the earlier records when that is due, so that a kill during a slow command does not repeat them. */
static int
await_command(struct runner *runner, const struct command_input *input)
{
	struct progress *progress = runner->progress;
	int saved = 0, result;

	if (progress->due_ns != INT64_MAX && !command_wait_until(&runner->command, progress->due_ns))
		saved = progress_update(progress, true);
	result = command_finish(&runner->command, input);
	if (result == TOOL_COMMAND)
		advise_on_failure(runner, input);
	return saved == 0 ? result : TOOL_INTERNAL;
}

/* A shell may start the next program of its pipeline after sink_open has looked for it, and even after the first command. */
static int
check_outlet(const struct runner *runner)
{
	return runner->has_checked_outlet ? TOOL_DONE : outlet_check(runner->printer->options, runner->command.option);
}

/* The command inherits standard output. The removal of that file is an error only if the command has written to it. */
static int
run_command(struct runner *runner, const struct command_input *input)
{
	struct output *standard = runner->progress->standard;
	struct stat before = {}, after = {};
	int result = check_outlet(runner);

	if (result != TOOL_DONE)
		return result;
	fstat(standard->fd, &before);
	if (command_start(&runner->command, input) != 0)
		return TOOL_INTERNAL;
	result = await_command(runner, input);
	if (result == TOOL_DONE)
		result = check_outlet(runner);
	runner->has_checked_outlet = true;
	fstat(standard->fd, &after);
	if (result != TOOL_DONE || after.st_size == before.st_size)
		return result;
	runner->progress->needs_flush = true;
	return output_check_name(standard) == 0 ? TOOL_DONE : TOOL_INTERNAL;
}

/* A command that gets many records would take this one for several. With --framing lines, the user accepts that. */
static bool
is_ambiguous(const struct options *options, const struct lb_record *record)
{
	return options->unit != OPTIONS_UNIT_RECORD && !options->framed && options->output == OPTIONS_OUTPUT_TEXT &&
	    record->bytes > 1 && memchr(record->data, '\n', record->bytes - 1) != NULL;
}

static int
refuse_ambiguous(const struct lb_batch *batch, const struct lb_record *record)
{
	tool_say("%s/%d: the record at offset %" PRId64 " has several lines, which the command would take for several records; "
	    "use --exec, or a format such as --framing nul or -o jsonl, or accept that with --framing lines",
	    batch->topic, batch->partition, record->offset);
	return TOOL_USAGE;
}

/*
 * Formats the input of one command, from *record on. Afterwards *record is the first record that it lacks, *more tells whether
 * that exists, and *last is the last one that it has. Returns false after a signal or a failure.
 */
static bool
format_input(struct printer *printer, const struct lb_batch *batch, struct lb_record *record, struct lb_record *last, bool *more)
{
	printer->written = 0;
	printer->output->used = 0;
	do {
		if (!printer_put(printer, batch, record))
			return false;
		*last = *record;
		*more = printer->left > 0 && lb_batch_next(batch, record);
	} while (*more && printer->options->unit == OPTIONS_UNIT_BATCH && !is_ambiguous(printer->options, record));
	printer_close_array(printer);
	return !printer->output->failed;
}

/* A follower that has caught up gets tiny batches, unless it lingers. A save for each of them would wear out the disk. */
static bool
saves_each(const struct options *options, const struct lb_batch *batch)
{
	return options->unit == OPTIONS_UNIT_BATCH && (batch->lag > 0 || options->read_linger_ms >= 0);
}

/* Runs one command; see format_input. Returns TOOL_DONE if its records count as read. */
static int
exec_next(struct runner *runner, const struct lb_batch *batch, struct lb_record *record, bool *more)
{
	struct command_input input = { .topic = batch->topic, .partition = batch->partition, .offset = record->offset };
	struct printer *printer = runner->printer;
	struct lb_record last;
	int result;

	if (!format_input(printer, batch, record, &last, more))
		return DELIVERY_STOPPED;
	input.count = printer->written;
	input.fd = command_make_input(&runner->command, printer->output->buffer, printer->output->used);
	if (input.fd < 0)
		return TOOL_INTERNAL;
	result = run_command(runner, &input);
	close(input.fd);
	if (result != TOOL_DONE)
		return result;
	if (progress_add(runner->progress, batch->partition, &last) != 0 ||
	    (saves_each(printer->options, batch) && progress_update(runner->progress, true) != 0))
		return TOOL_INTERNAL;
	return TOOL_DONE;
}

int
runner_deliver(struct runner *runner, const struct lb_batch *batch)
{
	struct printer *printer = runner->printer;
	struct lb_record record = { 0 };
	bool more = printer->left > 0 && lb_batch_next(batch, &record);

	while (more && !is_ambiguous(printer->options, &record)) {
		int result = exec_next(runner, batch, &record, &more);

		if (result != TOOL_DONE)
			return result;
	}
	return more ? refuse_ambiguous(batch, &record) : TOOL_DONE;
}

int
runner_check_batch(const struct runner *runner, const struct lb_batch *batch)
{
	struct lb_record record = {};

	for (int64_t left = runner->printer->left; left > 0 && lb_batch_next(batch, &record); left--)
		if (is_ambiguous(runner->printer->options, &record))
			return refuse_ambiguous(batch, &record);
	return TOOL_DONE;
}

int
runner_deliver_all(struct runner *runner, const char *topic)
{
	struct printer *printer = runner->printer;
	struct command_input input = { .fd = printer->output->fd, .topic = topic, .partition = -1, .count = printer->written };
	int result = run_command(runner, &input);

	return result == TOOL_DONE && progress_release(runner->progress) != 0 ? TOOL_INTERNAL : result;
}
