/* The table of options; see options_table.h. */
#include "client/tool/cli/options_table.h"

#include <string.h>
#include <sys/param.h>

#include "client/shared/moment.h"
#include "client/shared/tool.h"
#include "client/tool/cli/selection.h"
#include "common/number.h"
#include "common/record.h"
#include "common/units.h"

enum {
	LINGER_MAX_MS = 60000,
	LINGER_DOUBTFUL_MS = 60,	/* for a reader, a bare number up to this was probably meant as seconds */
	EVERY_MIN_MS = 10,
};

/* The keywords of options, for their setters and for completion. */
static const char *const outputs[] = { "text", "json", "jsonl", NULL };
static const char *const acks[] = { [LB_ACK_NONE] = "none", [LB_ACK_WRITTEN] = "written", [LB_ACK_FORCED] = "forced", NULL };
static const char *const starts[] = { [OPTIONS_FROM_EARLIEST] = "earliest", [OPTIONS_FROM_LATEST] = "latest",
	[OPTIONS_FROM_CHECKPOINT] = "checkpoint", NULL };
static const char *const ends[] = { [OPTIONS_TO_END] = "end", [OPTIONS_TO_NEVER] = "never", NULL };
static const char *const targets[] = { "earliest", "end", NULL };
static const char *const gaps[] = { [LB_GAP_FAIL] = "fail", [LB_GAP_EARLIEST] = "earliest", [LB_GAP_LATEST] = "latest", NULL };
static const char *const timeouts[] = { "off", NULL };
static const char *const bad_records[] = { "fail", "skip", NULL };
static const char *const formats[] = { "crc32c", "plain", NULL };

static int
read_whole_number(const char *text, int64_t max, int64_t *number)
{
	int64_t value = number_parse(text, max);

	if (value < 0)
		return -1;
	*number = value;
	return 0;
}

/* Reads a number from 1 to max. */
static bool
read_positive(const char *text, int32_t max, int32_t *result)
{
	int64_t number;

	if (read_whole_number(text, max, &number) != 0 || number == 0)
		return false;
	*result = (int32_t)number;
	return true;
}

/* The place of `word` among the words, which end with NULL; -1 when it is none of them. */
static int
find_word(const char *const *words, const char *word)
{
	for (int i = 0; words[i] != NULL; i++)
		if (strcmp(word, words[i]) == 0)
			return i;
	return -1;
}

/* Parses a time and rounds it up to milliseconds. Returns 0, or -1. */
static int
read_time(const char *value, enum units_default bare, int *ms)
{
	int64_t us;

	if (units_parse_time(value, bare, &us) != 0 || us > INT32_MAX / 4 * (int64_t)UNITS_MILLISECONDS)
		return -1;
	*ms = (int)((us + UNITS_MILLISECONDS - 1) / UNITS_MILLISECONDS);
	return 0;
}

/* Setters, for the options that no type fits. Each returns NULL, or what is wrong with the value ("must be ..."). */

static const char *
set_timeout(struct options *options, const char *value)
{
	if (strcmp(value, "off") == 0 || strcmp(value, "never") == 0 || strcmp(value, "infinity") == 0)
		options->timeout_ms = OPTIONS_TIMEOUT_OFF_MS;
	else if (read_time(value, UNITS_SECONDS, &options->timeout_ms) != 0 || options->timeout_ms == 0)
		return "must be a time above 0, up to 6 days, such as 30 (seconds), 500ms or 1h30min; or off";
	return NULL;
}

static const char *
set_linger(struct options *options, const char *value)
{
	if (read_time(value, UNITS_MILLISECONDS, &options->linger_ms) != 0 || options->linger_ms > LINGER_MAX_MS)
		return "must be a time up to 1min, such as 5 (milliseconds) or 0.5s";
	return NULL;
}

static const char *
set_read_linger(struct options *options, const char *value)
{
	if (read_time(value, UNITS_MILLISECONDS, &options->read_linger_ms) != 0)
		return "must be a time from 0 to 6 days, such as 5s or 500ms";
	if (number_parse(value, LINGER_DOUBTFUL_MS) > 0)
		tool_say("--linger %s means %s milliseconds, which gathers little; for seconds, write %ss", value, value, value);
	return NULL;
}

static const char *
set_output(struct options *options, const char *value)
{
	int form = strcmp(value, "prometheus") == 0 ? OPTIONS_OUTPUT_PROMETHEUS : find_word(outputs, value);

	if (form < 0)
		return "must be text, json or jsonl; with topics --checkpoint, also prometheus";
	options->output = (enum options_output)form;
	return NULL;
}

const char *
options_set_partition(struct options *options, const char *value)
{
	int64_t number;

	if (read_whole_number(value, 99998, &number) != 0)
		return "must be a partition number, 0 to 99998";
	options->partition = (int32_t)number;
	return NULL;
}

static const char *
set_selection(struct options *options, const char *value)
{
	options->selection = value;
	return selection_count(value) > 0 ? NULL :
	    "must be a partition number, 0 to 99998, or a list of different ones, such as 0,2,4";
}

static const char *
set_ack(struct options *options, const char *value)
{
	int ack = find_word(acks, value);

	if (ack < 0)
		return "must be none, written or forced";
	options->ack = (enum lb_ack)ack;
	options->ack_given = true;
	return NULL;
}

static const char *
set_framing(struct options *options, const char *value)
{
	int framing = framing_parse(value);

	if (framing < 0)
		return "must be lines, nul, len32, jsonl or none";
	options->framing = (enum framing)framing;
	options->framed = true;
	return NULL;
}

static const char *
set_duration(struct options *options, const char *value)
{
	if (read_time(value, UNITS_SECONDS, &options->duration_ms) != 0 || options->duration_ms == 0)
		return "must be a time above 0, up to 6 days, such as 10 (seconds), 500ms or 1min";
	return NULL;
}

static const char *
set_record_size(struct options *options, const char *value)
{
	int64_t bytes;

	if (units_parse_size(value, &bytes) != 0 || bytes == 0 || bytes >= LB_FRAME_MAX_BYTES)
		return "must be a size above 0 and below 8MiB, such as 100, 4K or 1MiB";
	options->record_bytes = (int32_t)bytes;
	return NULL;
}

static const char *
set_on_bad_record(struct options *options, const char *value)
{
	options->skip_bad_records = strcmp(value, "skip") == 0;
	return find_word(bad_records, value) < 0 ? "must be fail or skip" : NULL;
}

static const char *
set_expect(struct options *options, const char *value)
{
	return read_whole_number(value, INT64_MAX, &options->expected_offset) == 0 ? NULL : "must be an offset in plain digits";
}

static const char *
set_from(struct options *options, const char *value)
{
	static const char *const kcat_starts[] = { [OPTIONS_FROM_EARLIEST] = "beginning", [OPTIONS_FROM_LATEST] = "end", NULL };
	int from = MAX(find_word(starts, value), find_word(kcat_starts, value));

	if (from >= 0) {
		options->from = (enum options_from)from;
	} else {
		options->from = value[0] == '-' ? OPTIONS_FROM_LAST : OPTIONS_FROM_OFFSET;
		if (read_whole_number(value + (value[0] == '-'), INT64_MAX, &options->from_number) != 0)
			return "must be earliest, latest, checkpoint, an offset, or -N for the last N records";
	}
	options->from_given = true;
	return NULL;
}

static const char *
set_to(struct options *options, const char *value)
{
	int to = find_word(ends, value);

	if (to >= 0)
		options->to = (enum options_to)to;
	else if (read_whole_number(value, INT64_MAX, &options->to_offset) == 0)
		options->to = OPTIONS_TO_OFFSET;
	else
		return "must be end, never or an offset";
	return NULL;
}

static const char *
set_since(struct options *options, const char *value)
{
	options->since_ms = moment_parse(value, options->now_ms, MOMENT_EARLIER);
	options->is_since_fixed = moment_is_fixed(value);
	return moment_explain(options->since_ms);
}

static const char *
set_until(struct options *options, const char *value)
{
	options->until_ms = moment_parse(value, options->now_ms, MOMENT_LATER);
	return moment_explain(options->until_ms);
}

/* A bare number is an offset or a mistake, although moment_parse would take it for a time. */
static const char *
set_before(struct options *options, const char *value)
{
	static const char wrong[] = "must be an offset in plain digits, or a time such as 7d (ago), 2026-01-31 or @1769868300";
	const char *digits = value + strspn(value, " \t\n+-");

	options->before_offset = options->before_ms = -1;
	if (digits[strspn(digits, "0123456789., \t\n\r")] == '\0')
		return read_whole_number(value, INT64_MAX - 1, &options->before_offset) == 0 ? NULL : wrong;
	options->before_ms = moment_parse(value, options->now_ms, MOMENT_EARLIER);
	return options->before_ms == MOMENT_INVALID ? wrong : moment_explain(options->before_ms);
}

static const char *
set_count(struct options *options, const char *value)
{
	if (read_whole_number(value, INT64_MAX - 1, &options->count) != 0 || options->count == 0)
		return "must be a number of records, 1 or more";
	return NULL;
}

static const char *
set_last(struct options *options, const char *value)
{
	if (read_whole_number(value, INT64_MAX - 1, &options->from_number) != 0)
		return "must be a number of records, 0 or more";
	return NULL;
}

static const char *
set_following(struct options *options, const char *value)
{
	(void)value;
	options->to = OPTIONS_TO_NEVER;
	return NULL;
}

static const char *
add_checkpoint(struct options *options, const char *value)
{
	if (options->checkpoint_count == OPTIONS_CHECKPOINTS_MAX)
		return "is one too many; one command shows at most 256 files";
	options->checkpoints[options->checkpoint_count++] = value;
	return value[0] == '\0' ? "must be a file or directory" : NULL;
}

static const char *
set_command(struct options *options, const char *value, enum options_unit unit)
{
	if (options->exec != NULL && (options->unit != unit || strcmp(options->exec, value) != 0))
		return "only one command can get the records; join them in a script, or give each a consumer";
	options->unit = unit;
	options->exec = value;
	return value[strspn(value, " \t\n")] == '\0' ? "must be a shell command" : NULL;
}

static const char *
set_exec(struct options *options, const char *value)
{
	return set_command(options, value, OPTIONS_UNIT_RECORD);
}

static const char *
set_exec_batch(struct options *options, const char *value)
{
	return set_command(options, value, OPTIONS_UNIT_BATCH);
}

static const char *
set_exec_all(struct options *options, const char *value)
{
	return set_command(options, value, OPTIONS_UNIT_ALL);
}

static const char *
set_memory(struct options *options, const char *value)
{
	int64_t bytes;

	if (units_parse_size(value, &bytes) != 0 || bytes < LB_SUBSCRIPTION_MEMORY_MIN_BYTES || (uint64_t)bytes > SIZE_MAX / 2)
		return "must be a size of at least 64KiB, such as 16MiB";
	options->memory_bytes = (size_t)bytes;
	return NULL;
}

static const char *
set_max_bytes(struct options *options, const char *value)
{
	int64_t bytes;

	if (units_parse_size(value, &bytes) != 0 || bytes == 0 || bytes > LB_FETCH_MAX_BYTES)
		return "must be a size of 1 to 8388590 bytes, such as 4096, 64K or 1.5MiB";
	options->max_bytes = (int32_t)bytes;
	options->max_bytes_given = true;
	return NULL;
}

static const char *
set_on_gap(struct options *options, const char *value)
{
	int gap = find_word(gaps, value);

	if (gap < 0)
		return "must be fail, earliest or latest";
	options->on_gap = (enum lb_gap)gap;
	return NULL;
}

static const char *
set_from_offset(struct options *options, const char *value)
{
	options->from = OPTIONS_FROM_OFFSET;
	if (read_whole_number(value, INT64_MAX, &options->from_number) != 0)
		return "must be an offset";
	return NULL;
}

static const char *
set_format(struct options *options, const char *value)
{
	options->format = strcmp(value, "plain") == 0 ? RECORD_PLAIN : RECORD_CRC32C;
	return find_word(formats, value) < 0 ? "must be crc32c or plain" : NULL;
}

/* dump refuses jsonl here, because -o jsonl already shows its records as JSON. */
static const char *
set_dump_framing(struct options *options, const char *value)
{
	return set_framing(options, value) == NULL && options->framing != FRAMING_JSONL ? NULL :
	    "must be lines, nul, len32 or none";
}

static const char *
set_every(struct options *options, const char *value)
{
	if (read_time(value, UNITS_SECONDS, &options->every_ms) != 0 || options->every_ms < EVERY_MIN_MS)
		return "must be a time from 10ms to 6 days, such as 10 (seconds) or 1min";
	return NULL;
}

static const char *
set_keep(struct options *options, const char *value)
{
	int64_t us;

	if (units_parse_time(value, UNITS_REQUIRED, &us) != 0 || us < UNITS_SECONDS)
		return "must be a time with a unit, from 1s on, such as 12h or 30d";
	if (strcasecmp(value + strspn(value, "0123456789. "), "m") == 0)
		return "could mean minutes or months; write min for minutes, or 30d for each month";
	options->keep_ms = us / UNITS_MILLISECONDS;
	return NULL;
}

static const char *
add_excluded(struct options *options, const char *value)
{
	if (options->excluded_count == OPTIONS_EXCLUDED_MAX)
		return "is one too many; a backup excludes at most 256 topics";
	options->excluded[options->excluded_count++] = value;
	return lb_topic_name_valid(value) ? NULL : "must be the name of one topic; repeat the option for more";
}

/* The offset of a field of struct options. It does not compile if the field has another type. */
/* NOLINTNEXTLINE(bugprone-macro-parentheses): a type cannot be in parentheses here */
#define FIELD(name, c_type) _Generic(((struct options *)NULL)->name, c_type: offsetof(struct options, name))

#define FLAG(name) { .type = OPTION_FLAG, .field = FIELD(name, bool) }
#define TEXT(name) { .type = OPTION_TEXT, .field = FIELD(name, const char *) }
#define NONEMPTY(name, text) { .type = OPTION_NONEMPTY, .field = FIELD(name, const char *), .problem = (text) }
#define POSITIVE(name, limit, text) { .type = OPTION_POSITIVE, .field = FIELD(name, int32_t), .max = (limit), .problem = (text) }
#define SETTER(function) { .type = OPTION_SETTER, .set = (function) }
#define REPEATED(function) { .type = OPTION_REPEATED, .set = (function) }

/* The help lists the options in this order. */
static const struct option option_table[] = {
	{ "-p", "N", VERB_PRODUCE, SETTER(options_set_partition), NULL, "all records go to partition N" },
	{ "-k", "KEY", VERB_PRODUCE, TEXT(key), NULL, "all records go to the partition of KEY" },
	{ "--key-delim", "STRING", VERB_PRODUCE, NONEMPTY(key_delimiter, "must not be empty"), NULL,
	    "use the text before STRING as the record's key; the key is not sent" },
	{ "-a", "ACK", VERB_PRODUCE | VERB_BENCH, SETTER(set_ack), acks,
	    "none, written or forced; written also waits for the disk, unless the topic opts out [written]" },
	{ "--batch-records", "N", VERB_PRODUCE,
	    POSITIVE(batch_records, OPTIONS_BATCH_RECORDS_MAX, "must be a number of records, 1 to 1000000"), NULL,
	    "at most N records in a request" },
	{ "--linger", "TIME", VERB_PRODUCE, SETTER(set_linger), NULL, "wait up to TIME to fill a batch [5ms]" },
	{ "--offsets", NULL, VERB_PRODUCE, FLAG(offsets), NULL, "print partition and offset of each acknowledged record" },
	{ "--retry", NULL, VERB_PRODUCE, FLAG(retry), NULL, "after a broker crash, send unanswered records again: at least once" },
	{ "--wait-for-space", NULL, VERB_PRODUCE, FLAG(wait_for_space), NULL,
	    "with --retry: wait while the broker's disk is full" },
	{ "--on-bad-record", "WHAT", VERB_PRODUCE, SETTER(set_on_bad_record), bad_records,
	    "fail, or skip and count: a record that is too large or malformed [fail]" },
	{ "--expect", "OFFSET", VERB_PRODUCE, SETTER(set_expect), NULL,
	    "append the whole input at OFFSET of one partition, or exit with 11" },
	{ "--record-size", "SIZE", VERB_BENCH, SETTER(set_record_size), NULL, "bytes in a record [100]" },
	{ "--batch-records", "N", VERB_BENCH,
	    POSITIVE(batch_records, OPTIONS_BATCH_RECORDS_MAX, "must be a number of records, 1 to 1000000"), NULL,
	    "records in a request [up to 100; with a rate: 1]" },
	{ "--in-flight", "N", VERB_BENCH, POSITIVE(in_flight, 100000, "must be a number of requests, 1 to 100000"), NULL,
	    "unanswered requests per connection [up to 8; with a rate: 128]" },
	{ "--rate", "N", VERB_BENCH, POSITIVE(rate, 1000000000, "must be a number of records per second, 1 to 1000000000"), NULL,
	    "send N records per second on a fixed schedule [no limit; e2e: 1000]" },
	{ "--connections", "N", VERB_BENCH, POSITIVE(connections, 100000, "must be a number, 1 to 100000"), NULL,
	    "producing connections [one per worker]; fetch: readers [1]" },
	{ "-p", "N", VERB_BENCH, SETTER(options_set_partition), NULL, "use only partition N [all]" },
	{ "-p", "N,...", VERB_READERS, SETTER(set_selection), NULL, "read only these partitions, such as 0,2,4 [all]" },
	{ "--duration", "TIME", VERB_BENCH, SETTER(set_duration), NULL, "stop after TIME [5s; with -n: no limit]" },
	{ "-f", NULL, VERB_TAIL, SETTER(set_following), NULL, "keep waiting for new records" },
	{ "-n", "N", VERB_TAIL, SETTER(set_last), NULL, "begin with the last N records of each partition [10]" },
	{ "--from", "WHERE", VERB_RANGED, SETTER(set_from), starts,
	    "earliest, latest, checkpoint, an offset, or -N: the last N [earliest; follow without --checkpoint: latest]" },
	{ "--to", "WHERE", VERB_RANGED, SETTER(set_to), ends,
	    "end (as it is at the start), never, or an offset [end; follow: never]" },
	{ "--since", "WHEN", VERB_RANGED, SETTER(set_since), NULL,
	    "begin at a time: 10m (ago), 14:05, yesterday, ISO 8601 or @SECONDS" },
	{ "--until", "WHEN", VERB_RANGED, SETTER(set_until), NULL, "stop at a time; follow waits for it" },
	{ "--from", "OFFSET", VERB_DUMP, SETTER(set_from_offset), NULL, "begin with the record at OFFSET" },
	{ "-n", "MAX", VERB_RANGED | VERB_DUMP | VERB_BENCH, SETTER(set_count), NULL, "stop after MAX records" },
	{ "--checkpoint", "FILE", VERB_READERS, NONEMPTY(checkpoint, "must be a file"), NULL,
	    "keep the position in FILE, and resume there" },
	{ "--checkpoint", "FILE", VERB_TOPICS, REPEATED(add_checkpoint), NULL,
	    "show position and lag of FILE or a consumer's directory; may be repeated" },
	{ "--times", NULL, VERB_READERS, FLAG(times), NULL, "show when each record was written, in UTC and to the second" },
	{ "--times", NULL, VERB_TOPICS, FLAG(times), NULL,
	    "show the times of the oldest and newest records, and the lag in seconds" },
	{ "--exec", "COMMAND", VERB_READERS, SETTER(set_exec), NULL,
	    "run COMMAND for each record, on its stdin; it counts as read after exit 0" },
	{ "--exec-batch", "COMMAND", VERB_READERS, SETTER(set_exec_batch), NULL,
	    "give each batch to COMMAND's stdin; all of it counts as read after exit 0" },
	{ "--exec-all", "COMMAND", VERB_READERS, SETTER(set_exec_all), NULL,
	    "collect all records, then run COMMAND once; they count as read after exit 0" },
	{ "--allow-pipe", NULL, VERB_READERS, FLAG(allow_pipe), NULL,
	    "count a record as read when it enters a pipe, even if its reader then fails" },
	{ "--linger", "TIME", VERB_READERS, SETTER(set_read_linger), NULL,
	    "at the end of a log, gather records for up to TIME, such as 5s [no wait]" },
	{ "--max-bytes", "SIZE", VERB_READERS | VERB_BENCH, SETTER(set_max_bytes), NULL,
	    "bytes to ask for at a time [1MiB; with --exec, 1KiB]" },
	{ "--memory", "SIZE", VERB_READERS, SETTER(set_memory), NULL, "for fetched records of all partitions [64MiB]" },
	{ "--on-gap", "WHAT", VERB_READERS, SETTER(set_on_gap), gaps,
	    "fail, earliest or latest: when the wanted offset is gone [fail]" },
	{ "--framing", "FRAMING", VERB_PRODUCE | VERB_READERS, SETTER(set_framing), framing_names,
	    "lines, nul, len32, jsonl or none [lines]" },
	{ "--payload", NULL, VERB_DUMP, FLAG(payload), NULL, "show the payloads too" },
	{ "--framing", "FRAMING", VERB_DUMP, SETTER(set_dump_framing), framing_names,
	    "write the payloads and nothing else: lines, nul, len32 or none" },
	{ "--format", "FORMAT", VERB_OFFLINE, SETTER(set_format), formats,
	    "record format: crc32c or plain [detected from the log]" },
	{ "--apply", NULL, VERB_REPAIR, FLAG(apply), NULL, "change the files; without it, only show the plan" },
	{ "--drop-damaged", NULL, VERB_REPAIR, FLAG(drop_damaged), NULL,
	    "also turn damaged records into gaps; other offsets stay" },
	{ "--drop-journal", NULL, VERB_REPAIR, FLAG(drop_journal), NULL,
	    "replay and remove the journals; give up their records that fit no log" },
	{ "--before", "LIMIT", VERB_TRIM, SETTER(set_before), NULL,
	    "records before an offset, or a time: 7d (ago), yesterday or @SECONDS" },
	{ "--all", NULL, VERB_TRIM, FLAG(all), NULL, "all records that exist now" },
	{ "--apply", NULL, VERB_TRIM, FLAG(apply), NULL, "remove the records; without it, only show what would go" },
	{ "--checkpoint", "PATH", VERB_SEEK, NONEMPTY(checkpoint, "must be a file"), NULL,
	    "a consumer's directory, a follower's file or a checkpoint" },
	{ "--to", "WHERE", VERB_SEEK, TEXT(seek_to), targets,
	    "earliest, end, an offset, a position (0:17,1:250), or a date with a time" },
	{ "--since", "WHEN", VERB_SEEK, SETTER(set_since), NULL,
	    "only move back, to a time: 10m (ago), 14:05, yesterday or ISO 8601" },
	{ "--at-most", "POSITION", VERB_SEEK, TEXT(seek_at_most), NULL, "only move back, to the position that restore printed" },
	{ "--apply", NULL, VERB_SEEK, FLAG(apply), NULL, "save the new positions; without it, only show them" },
	{ "--quick", NULL, VERB_BACKUP, FLAG(quick), NULL, "do not verify what earlier runs have copied" },
	{ "--keep-damaged", NULL, VERB_BACKUP, FLAG(keep_damaged), NULL,
	    "also copy a log with damaged records; the exit status stays 6" },
	{ "--continuous", NULL, VERB_BACKUP, FLAG(continuous), NULL,
	    "send new records until stopped; DEST may be rclone:REMOTE:PATH" },
	{ "--state", "DIR", VERB_BACKUP, NONEMPTY(state, "must be a directory"), NULL,
	    "with --continuous: keep the progress in DIR" },
	{ "--every", "TIME", VERB_BACKUP, SETTER(set_every), NULL, "with --continuous: the time between rounds [10s]" },
	{ "--keep", "TIME", VERB_BACKUP, SETTER(set_keep), NULL,
	    "with --continuous: how far back a restore can go, at least [7d]" },
	{ "--exclude", "TOPIC", VERB_BACKUP, REPEATED(add_excluded), NULL, "with --continuous: leave out TOPIC; may be repeated" },
	{ "--checkpoint", "DIR", VERB_BACKUP, REPEATED(add_checkpoint), NULL,
	    "with --continuous: copy a consumer's DIR too; may be repeated" },
	{ "--no-report", NULL, VERB_BACKUP, FLAG(no_report), NULL,
	    "with --continuous: do not report the backup's age to the broker" },
	{ "--list", NULL, VERB_RESTORE, FLAG(list), NULL, "show the times that a continuous backup has; takes no DATA_DIR" },
	{ "--at", "WHEN", VERB_RESTORE, NONEMPTY(at, "must be a time or the name of a piece"), NULL,
	    "take the last point up to a time: 10m (ago), 14:05 or ISO 8601 [the newest]" },
	{ "--positions", "DIR", VERB_RESTORE, NONEMPTY(positions, "must be a directory"), NULL,
	    "put the consumers' directories below DIR, which is new or empty" },
	{ "--checkpoint", "DIR", VERB_RESTORE, REPEATED(add_checkpoint), NULL,
	    "put a consumer's saved files back into its DIR; may be repeated" },
	{ "--guard", NULL, VERB_RESTORE, FLAG(guard), NULL,
	    "restore nothing; fail if DATA_DIR has no log, but DEST has a backup" },
	{ "--summary", NULL, VERB_CLIENTS, FLAG(summary), NULL,
	    "one line for each topic and reader's name, the largest lag first" },
	{ "--forget", "PATTERN", VERB_CLIENTS, TEXT(forget), NULL, "retire the gone readers whose names match, such as 'test-*'" },
	{ "--watch", NULL, VERB_STATUS, FLAG(watch), NULL, "refresh every 2 seconds, with rates, until interrupted" },
	{ "--check", NULL, VERB_STATUS, FLAG(check), NULL, "for monitoring: print ok, or print the problem and exit with 3" },
	{ "--serving", NULL, VERB_STATUS, FLAG(serving), NULL, "like --check, but ignore refused writes and an overdue backup" },
	{ "--check", NULL, VERB_PING, FLAG(check), NULL, "for monitoring: exit with 3 unless every partition is open" },
	{ "--strict", NULL, VERB_RELOAD, FLAG(strict), NULL, "also fail if the next start would lack descriptors or a directory" },
	{ "--all", NULL, VERB_RESTART_WORKER, FLAG(all), NULL, "all workers, one after the other" },
	{ "-b", "ADDR", VERB_ONLINE, TEXT(address), NULL, "broker: host:port, [v6]:port or unix:/path [127.0.0.1:9092]" },
	{ "--timeout", "TIME", VERB_ONLINE | VERB_STATUS | VERB_CLIENTS | VERB_BACKUP, SETTER(set_timeout), timeouts,
	    "give up after TIME without progress; off: keep waiting [30s]" },
	{ "--timeout", "TIME", VERB_ORDERS, SETTER(set_timeout), timeouts,
	    "stop waiting after TIME; the broker continues the operation [2min]" },
	{ "-o", "FORMAT", VERB_ALL, SETTER(set_output), outputs,
	    "text, json or jsonl; for topics --checkpoint, also prometheus [text]" },
	{ "--control", "PATH", VERB_CONTROL, NONEMPTY(control, "must be the path of a socket"), NULL,
	    "the broker's control socket [/run/logbroker/control.sock]" },
	{ "-h", NULL, VERB_ALL, { .type = OPTION_BUILT_IN }, NULL, "this help" },
	{ "--version", NULL, VERB_ALL, { .type = OPTION_BUILT_IN }, NULL, "name and version" },
};
enum { OPTION_COUNT = sizeof(option_table) / sizeof(option_table[0]) };
_Static_assert((int)OPTION_COUNT <= OPTIONS_ROWS_MAX, "raise OPTIONS_ROWS_MAX");

static const struct {
	const char *letter, *word;
} long_names[] = {
	{ "-a", "--ack" }, { "-b", "--broker" }, { "-f", "--follow" }, { "-k", "--key" }, { "-o", "--output" },
	{ "-p", "--partition" },
};

/* Does `text` begin with this name? *attached becomes the value that is written in the same word, or NULL. */
static bool
has_name(const char *text, const char *name, const char **attached)
{
	size_t length = strlen(name);
	bool is_word = name[1] == '-';

	if (strncmp(text, name, length) != 0)
		return false;
	if (text[length] != '\0' && is_word && text[length] != '=')
		return false;
	*attached = text[length] == '\0' ? NULL : text + length + is_word;
	return true;
}

const char *
options_find_long_name(const struct option *option)
{
	for (size_t i = 0; i < sizeof(long_names) / sizeof(long_names[0]); i++)
		if (strcmp(option->name, long_names[i].letter) == 0)
			return long_names[i].word;
	return option->name;
}

static bool
is_option(const struct option *option, const char *text, const char **attached)
{
	return has_name(text, options_find_long_name(option), attached) || has_name(text, option->name, attached);
}

const struct option *
options_find(const char *text, const struct verb *verb, const char **attached)
{
	const struct option *found = NULL;

	for (size_t i = 0; i < OPTION_COUNT; i++) {
		const struct option *option = &option_table[i];
		bool fits = verb == NULL || (option->verbs & verb->bit) != 0;

		if ((fits || found == NULL) && is_option(option, text, attached))
			found = option;
		if (fits && found == option)
			break;
	}
	return found;
}

size_t
options_find_first_row(const struct option *option)
{
	const char *unused;

	return (size_t)(options_find(option->name, NULL, &unused) - option_table);
}

const char *
options_set(const struct option *option, const char *value, struct options *options)
{
	const struct option_target *target = &option->target;
	void *field = (char *)options + target->field;

	switch (target->type) {
	case OPTION_BUILT_IN:
		break;
	case OPTION_FLAG:
		*(bool *)field = true;
		break;
	case OPTION_TEXT:
	case OPTION_NONEMPTY:
		*(const char **)field = value;
		return target->type == OPTION_NONEMPTY && value[0] == '\0' ? target->problem : NULL;
	case OPTION_POSITIVE:
		return read_positive(value, target->max, field) ? NULL : target->problem;
	case OPTION_SETTER:
	case OPTION_REPEATED:
		return target->set(options, value);
	}
	return NULL;
}

bool
options_is_for_all(const struct option *option)
{
	return (option->verbs & VERB_ONLINE) == VERB_ONLINE || (option->verbs & VERB_CONTROL) == VERB_CONTROL;
}

const struct option *
options_next(const struct verb *verb, const struct option *previous)
{
	const struct option *first = previous == NULL ? option_table : previous + 1;

	for (const struct option *option = first; option < option_table + OPTION_COUNT; option++)
		if (verb == NULL ? options_is_for_all(option) : (option->verbs & verb->bit) != 0)
			return option;
	return NULL;
}
