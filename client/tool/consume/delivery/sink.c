/* See sink.h. */
#include "client/tool/consume/delivery/sink.h"

#include <sys/stat.h>

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "client/tool/consume/delivery/line.h"
#include "client/tool/consume/delivery/outlet.h"

enum {
	WRITE_BYTES = 64 * 1024,	/* The buffer is written at this size, so little is left to write after a signal. */
	TURN_BYTES = 1024,		/* A slow command gets so much of one partition before the next one has its turn. */
};

enum sink_kind { SINK_FILE, SINK_PIPE, SINK_EXEC, SINK_EXEC_BATCH, SINK_EXEC_ALL };

struct sink_type {
	int (*open)(struct sink *);	/* sets the printer's output; returns an enum tool_exit */
	int (*deliver)(struct sink *, const struct lb_batch *);	/* as sink_deliver */
	const char *option;		/* that names the command; NULL: there is none */
	int32_t fetch_bytes;		/* without --max-bytes; 0: its default */
	bool fetches_grow;
	bool is_one_output;		/* all batches go into one output, which sink_flush ends */
	bool holds_records;		/* they count as read only after the command that sink_finish runs */
};

/* ---- delivering ---- */

static int
count_records(struct sink *sink, const struct lb_batch *batch, const struct lb_record *last)
{
	auto count = sink->type->holds_records ? progress_hold : progress_add;

	return count(&sink->progress, batch->partition, last) == 0 ? TOOL_DONE : TOOL_INTERNAL;
}

static int
write_batch(struct sink *sink, const struct lb_batch *batch)
{
	struct printer *printer = &sink->printer;
	struct lb_record last = {};
	enum printer_end end;

	do {
		int64_t before = printer->written;

		end = printer_fill(printer, batch, &last, WRITE_BYTES);
		if (printer->written == before)
			break;
		sink->progress.needs_flush |= printer->output == &sink->standard;
		if (output_flush(printer->output) != 0)
			return DELIVERY_STOPPED;
		if (count_records(sink, batch, &last) != TOOL_DONE)
			return TOOL_INTERNAL;
	} while (end == PRINTER_FULL);
	return end == PRINTER_DONE ? TOOL_DONE : DELIVERY_STOPPED;
}

static int
spool_batch(struct sink *sink, const struct lb_batch *batch)
{
	int result = runner_check_batch(&sink->runner, batch);

	return result == TOOL_DONE ? write_batch(sink, batch) : result;
}

static int
run_batch(struct sink *sink, const struct lb_batch *batch)
{
	return runner_deliver(&sink->runner, batch);
}

int
sink_deliver(struct sink *sink, const struct lb_batch *batch)
{
	const struct timestamps *timestamps = sink->printer.timestamps;
	int result;

	/* A batch without records only skips. */
	if (batch->record_count == 0)
		return count_records(sink, batch, &(struct lb_record){ .offset = batch->next_offset - 1, .data = "" });
	result = sink->type->deliver(sink, batch);
	return result == DELIVERY_STOPPED && timestamps->result != TOOL_DONE ? timestamps->result : result;
}

/* The next run repeats these bytes. With len32, nothing after a torn record could be read. Another writer's bytes stay. */
static void
take_back_failed_write(const struct output *output)
{
	off_t end = lseek(output->fd, 0, SEEK_CUR), whole = end - (off_t)output->torn_bytes;
	struct stat file;

	if (fstat(output->fd, &file) == 0 && S_ISREG(file.st_mode) && file.st_size == end && ftruncate(output->fd, whole) == 0)
		lseek(output->fd, whole, SEEK_SET);
}

int
sink_flush(struct sink *sink)
{
	if (sink->type->is_one_output) {
		printer_close_array(&sink->printer);
		output_flush(sink->printer.output);
	}
	if (sink->standard.torn_bytes > 0 && sink->printer.options->checkpoint != NULL)
		take_back_failed_write(&sink->standard);
	return progress_update(&sink->progress, true) != 0 || sink->standard.failed || sink->input.failed ? -1 : 0;
}

int
sink_finish(struct sink *sink, const char *topic, int result)
{
	if (!sink->type->holds_records)
		return result;
	if (result == TOOL_DONE && !tool_stopped())
		return runner_deliver_all(&sink->runner, topic);
	tool_say("%s: the command of --exec-all was not started; no record of this run counts as read", topic);
	return result != TOOL_DONE ? result : TOOL_PARTLY;
}

/* ---- opening ---- */

/* Returns the last byte of the file of standard output, or EOF if it is empty or cannot be read. */
static int
read_last_byte(void)
{
	struct stat file;
	uint8_t last;
	ssize_t bytes;
	int fd;

	if (fstat(STDOUT_FILENO, &file) != 0 || !S_ISREG(file.st_mode) || file.st_size == 0)
		return EOF;
	fd = open("/proc/self/fd/1", O_RDONLY | O_CLOEXEC);	/* the shell has opened it only for writing */
	if (fd < 0)
		return EOF;
	bytes = pread(fd, &last, 1, file.st_size - 1);
	close(fd);
	return bytes == 1 ? last : EOF;
}

/* A kill or a power cut can leave a part of a record at the file's end. The repeated record must not continue that line. */
static void
end_torn_record(struct sink *sink)
{
	const struct options *options = sink->printer.options;
	char delimiter = options->framing == FRAMING_NUL ? '\0' : '\n';
	int last;

	if (options->checkpoint == NULL || options->framing == FRAMING_LEN32 || options->framing == FRAMING_NONE)
		return;
	last = read_last_byte();
	if (last != EOF && last != delimiter)
		output_put(&sink->standard, &delimiter, 1);
}

static int
open_file(struct sink *sink)
{
	sink->printer.output = &sink->standard;
	output_watch_name(&sink->standard);
	end_torn_record(sink);
	return TOOL_DONE;
}

static int
open_pipe(struct sink *sink)
{
	const struct options *options = sink->printer.options;

	sink->printer.output = &sink->standard;
	if (options->checkpoint == NULL || options->allow_pipe)
		return TOOL_DONE;
	tool_say("standard output is a pipe or socket, so --checkpoint would skip records if its reader fails");
	if (options_is_endless(options)) {
		tool_say("replace | PROGRAM with --exec-batch 'PROGRAM'; a run with an end can also use --exec-all 'PROGRAM'");
		tool_say("PROGRAM then runs for each batch, so redirect it outside the quotes: --exec-batch 'PROGRAM' >>OUTPUT");
	} else {
		tool_say("replace | PROGRAM with --exec-all 'PROGRAM'");
	}
	tool_say("several programs all belong inside the quotes, as in 'set -o pipefail; A | B'");
	tool_say("or append to a file with >>FILE; for a viewer or a log that may miss records, add --allow-pipe");
	return TOOL_USAGE;
}

static int
open_command(struct sink *sink)
{
	const struct options *options = sink->printer.options;
	const char *option = sink->type->option;

	sink->printer.output = &sink->input;
	if (options->checkpoint != NULL && line_hides_failure(options->exec)) {
		tool_say("the command seems to have a pipeline, so --checkpoint would skip records "
		    "if any but its last program fails");
		tool_say("begin the command as in %s 'set -o pipefail; A | B', which runs in bash; "
		    "grep then fails without a match, so write { grep PATTERN || test $? = 1; }", option);
		return TOOL_USAGE;
	}
	if (outlet_check(options, option) != TOOL_DONE)
		return TOOL_USAGE;
	if (options->unit == OPTIONS_UNIT_RECORD && options->read_linger_ms >= 0)
		tool_say("--exec runs the command for each record, also with --linger; for whole batches, use --exec-batch");
	if (!outlet_is_log())	/* a log may be rotated */
		output_watch_name(&sink->standard);
	if (command_prepare(&sink->runner.command, option, options->exec) != 0 || output_open(&sink->input, -1) != 0)
		return TOOL_INTERNAL;
	return TOOL_DONE;
}

/* The file has no name, so it vanishes also after SIGKILL. /tmp is often in memory. */
static int
open_spool(struct sink *sink)
{
	static char name[PATH_MAX + 64];
	const char *directory = getenv("TMPDIR");
	int result = open_command(sink);
	char path[PATH_MAX];

	if (result != TOOL_DONE)
		return result;
	if (directory == NULL || *directory == '\0')
		directory = "/var/tmp";
	snprintf(path, sizeof(path), "%s/logbroker.XXXXXX", directory);
	snprintf(name, sizeof(name), "the file of --exec-all in %s (TMPDIR chooses that directory)", directory);
	sink->input.name = name;
	sink->input.fd = mkostemp(path, O_CLOEXEC);
	if (sink->input.fd >= 0 && unlink(path) == 0)
		return TOOL_DONE;
	tool_say("cannot create %s: %s", name, tool_explain(errno));
	return TOOL_INTERNAL;
}

static const struct sink_type types[] = {
	[SINK_FILE] = { open_file, write_batch, .fetches_grow = true, .is_one_output = true },
	[SINK_PIPE] = { open_pipe, write_batch, .fetches_grow = true, .is_one_output = true },
	[SINK_EXEC] = { open_command, run_batch, .option = "--exec", .fetch_bytes = TURN_BYTES },
	[SINK_EXEC_BATCH] = { open_command, run_batch, .option = "--exec-batch" },
	[SINK_EXEC_ALL] = { open_spool, spool_batch, .option = "--exec-all", .fetches_grow = true, .is_one_output = true,
		.holds_records = true },
};

static enum sink_kind
choose_kind(const struct options *options)
{
	static const enum sink_kind commands[] = { [OPTIONS_UNIT_RECORD] = SINK_EXEC, [OPTIONS_UNIT_BATCH] = SINK_EXEC_BATCH,
		[OPTIONS_UNIT_ALL] = SINK_EXEC_ALL };
	struct stat file;

	if (options->exec != NULL)
		return commands[options->unit];
	return fstat(STDOUT_FILENO, &file) == 0 && (S_ISFIFO(file.st_mode) || S_ISSOCK(file.st_mode)) ? SINK_PIPE : SINK_FILE;
}

int
sink_open(struct sink *sink, const struct options *options, const char *topic, struct timestamps *timestamps)
{
	int result;

	*sink = (struct sink){
		.type = &types[choose_kind(options)],
		.input.fd = -1,
		.printer = { .options = options, .timestamps = timestamps, .left = options->count },
		.runner = { .printer = &sink->printer, .progress = &sink->progress },
	};
	progress_init(&sink->progress, &sink->standard);
	if (output_open(&sink->standard, STDOUT_FILENO) != 0)
		return TOOL_INTERNAL;
	result = sink->type->open(sink);
	return result == TOOL_DONE ? progress_open(&sink->progress, options->checkpoint, topic) : result;
}

void
sink_close(struct sink *sink)
{
	if (sink->input.fd >= 0)
		close(sink->input.fd);
	output_free(&sink->input);
	output_free(&sink->standard);
	command_free(&sink->runner.command);
	progress_close(&sink->progress);
}

int32_t
sink_choose_fetch_bytes(const struct sink *sink)
{
	const struct options *options = sink->printer.options;

	return options->max_bytes_given || sink->type->fetch_bytes == 0 ? options->max_bytes : sink->type->fetch_bytes;
}

bool
sink_grows_fetches(const struct sink *sink)
{
	return sink->type->fetches_grow && !sink->printer.options->max_bytes_given;
}

bool
sink_holds_records(const struct sink *sink)
{
	return sink->type->holds_records;
}
