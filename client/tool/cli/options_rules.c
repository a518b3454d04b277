/* The rules between options; see options_rules.h. */
#include "client/tool/cli/options_rules.h"

#include "client/shared/tool.h"

static const char since_ahead[] = "--since is in the future; 10m means ten minutes ago, and 14:05 means today";

/* Allows for a clock that is a little behind the broker's. */
static bool
is_since_ahead(const struct options *options)
{
	return options->since_ms > options->now_ms + 1000;
}

static const char *
find_expect_contradiction(const struct options *options)
{
	if (options->partition < 0 || options->key != NULL || options->key_delimiter != NULL)
		return "--expect needs one partition by number: TOPIC/N or -p N, and no key";
	if (options->ack == LB_ACK_NONE)
		return "--expect needs an answer from the broker; use -a written or -a forced";
	if (options->retry || options->wait_for_space)
		return "--expect never resends; leave out --retry and --wait-for-space, and read the log after a lost answer";
	if (options->batch_records != 0 || options->linger_ms >= 0 || options->skip_bad_records)
		return "--expect sends the whole input as one request; "
		    "leave out --batch-records, --linger and --on-bad-record skip";
	return NULL;
}

static const char *
find_backup_contradiction(const struct options *options)
{
	bool has_times = options->every_ms != 0 || options->keep_ms != 0;
	bool has_names = options->state != NULL || options->excluded_count > 0 || options->checkpoint_count > 0;

	if (!options->continuous)
		return has_times || has_names || options->no_report ?
		    "--state, --every, --keep, --exclude, --checkpoint and --no-report need --continuous" : NULL;
	if (options->state == NULL)
		return "--continuous needs --state DIR, a directory on this machine for its progress";
	if (options->quick || options->keep_damaged || options->output != OPTIONS_OUTPUT_TEXT)
		return "--quick, --keep-damaged and -o do not apply to --continuous; leave them out";
	return NULL;
}

static const char *
find_restore_contradiction(const struct options *options)
{
	bool chooses = options->at != NULL || options->positions != NULL || options->checkpoint_count > 0;

	if (options->guard && (chooses || options->list || options->output != OPTIONS_OUTPUT_TEXT))
		return "--guard restores nothing; leave out --at, --checkpoint, --list, --positions and -o";
	if (options->list && (options->operand_count != 1 || chooses))
		return "--list takes only DEST, and no DATA_DIR, --at, --checkpoint or --positions";
	return NULL;
}

static const char *
find_seek_contradiction(const struct options *options)
{
	if (options->checkpoint == NULL)
		return "seek needs --checkpoint PATH: a consumer's directory, a follower's file or a checkpoint";
	if ((options->seek_to != NULL) + (options->since_ms >= 0) + (options->seek_at_most != NULL) != 1)
		return "seek needs exactly one of --to, --since and --at-most";
	if (is_since_ahead(options))
		return since_ahead;
	return NULL;
}

/* Returns the message of the first rule that the command line breaks, or NULL. */
static const char *
find_contradiction(const struct verb *verb, const struct options *options)
{
	int placements = (options->partition >= 0) + (options->key != NULL) + (options->key_delimiter != NULL);
	bool offline = (verb->bit & (VERB_OFFLINE | VERB_RESTORE)) != 0, reader = (verb->bit & VERB_READERS) != 0;
	bool text = options->output == OPTIONS_OUTPUT_TEXT;

	if (options->output == OPTIONS_OUTPUT_PROMETHEUS && (options->checkpoint_count == 0 || verb->bit == VERB_RESTORE))
		return "-o prometheus is for topics --checkpoint FILE only; the broker serves its own metrics at /metrics";
	if (options->expected_offset >= 0 && find_expect_contradiction(options) != NULL)
		return find_expect_contradiction(options);
	if (verb->bit == VERB_BACKUP && find_backup_contradiction(options) != NULL)
		return find_backup_contradiction(options);
	if (verb->bit == VERB_SEEK && find_seek_contradiction(options) != NULL)
		return find_seek_contradiction(options);
	if (verb->bit == VERB_RESTORE && find_restore_contradiction(options) != NULL)
		return find_restore_contradiction(options);
	if (placements > 1)
		return "only one of -p, -k and --key-delim can choose the partition";
	if (options->offsets && options->ack == LB_ACK_NONE)
		return "--offsets needs answers from the broker; use -a written or -a forced";
	if (options->wait_for_space && !options->retry)
		return "--wait-for-space needs --retry: after a failed flush, a refused record may be in the log";
	if (options->wait_for_space && options->ack == LB_ACK_NONE)
		return "--wait-for-space needs answers from the broker; use -a written or -a forced";
	if (options->linger_ms >= (options->timeout_ms != 0 ? options->timeout_ms : OPTIONS_TIMEOUT_MS))
		return "--linger must be less than --timeout";
	if (verb->bit == VERB_PRODUCE && !text && !options->offsets)
		return "with produce, -o needs --offsets; to read JSON records, use --framing jsonl";
	if (offline && (options->address != NULL || options->timeout_ms != 0))
		return "-b and --timeout do not apply to a verb that reads files";
	if (options->control != NULL && (verb->bit & VERB_CONTROL) == 0)
		return "--control is for backup, clients, status, restart-worker, reload and trim only";
	if ((verb->bit & VERB_CONTROL) != 0 && options->address != NULL)
		return "this verb talks to the broker's control socket: --control PATH instead of -b";
	if (options->watch ? options->check || options->serving : options->check && options->serving)
		return "--watch, --check and --serving cannot be combined; choose one";
	if (options->forget != NULL && options->summary)
		return "--forget and --summary cannot be combined; choose one";
	if (verb->bit == VERB_RESTART_WORKER && options->all == (options->operand_count > 0))
		return "restart-worker needs the number of one worker, or --all";
	if (verb->bit == VERB_TRIM && options->all == (options->before_offset >= 0 || options->before_ms >= 0))
		return "trim needs either --before OFFSET, --before TIME or --all";
	if (offline && options->framed && (options->payload || !text))
		return "--framing writes only payloads; leave out --payload and -o";
	if (reader && options->framed && !text && options->framing != FRAMING_JSONL)
		return "-o json and -o jsonl write records as JSON; leave out --framing";
	if (reader && options->framing == FRAMING_JSONL && options->output == OPTIONS_OUTPUT_JSON)
		return "--framing jsonl and -o json cannot be combined; choose one";
	if (reader && options->times && (options->framing == FRAMING_LEN32 || options->framing == FRAMING_NONE))
		return "--framing len32 and none have no place for --times; use lines, nul or jsonl";
	if (options->since_ms >= 0 && options->from_given && options->from != OPTIONS_FROM_CHECKPOINT)
		return "--since and --from cannot be combined; choose one";
	if (options->until_ms >= 0 && options->until_ms < options->since_ms)
		return "--until is before --since; 10m means ten minutes ago, and 14:05 means today";
	/* Such a reader would start at the present end, and so get records from before that time. */
	if (reader && is_since_ahead(options) && (options->checkpoint != NULL || options->to != OPTIONS_TO_END))
		return since_ahead;
	if (options->unit == OPTIONS_UNIT_ALL && options_is_endless(options))
		return "--exec-all runs its command after the last record, but this run has no end; use consume, or --exec-batch";
	if (options->from == OPTIONS_FROM_CHECKPOINT && options->checkpoint == NULL)
		return "--from checkpoint needs --checkpoint FILE";
	return NULL;
}

enum options_wish
options_check_rules(const struct verb *verb, const struct options *options)
{
	const char *contradiction = find_contradiction(verb, options);
	int32_t operands_min = options->list ? 1 : verb->operands_min;

	if (contradiction != NULL)
		tool_say("%s", contradiction);
	else if (options->operand_count < operands_min || options->operand_count > verb->operands_max)
		tool_say("usage: logbroker %s [options]%s%s (see logbroker %s -h)", verb->name,
		    verb->operands[0] != '\0' ? " " : "", verb->operands, verb->name);
	else
		return OPTIONS_RUN;
	return OPTIONS_WRONG;
}
