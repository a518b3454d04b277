/*
 * Reads the command line and adds the defaults. options_table.c has the options, and options_rules.c their rules.
 */
#include "client/tool/cli/options.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/shared/tool.h"
#include "client/tool/cli/options_rules.h"
#include "client/tool/cli/options_table.h"
#include "common/clock.h"
#include "common/spelling.h"

enum {
	ORDER_TIMEOUT_MS = 120000,
	LINGER_MS = 5,
	TAIL_RECORDS = 10,
	EVERY_MS = 10000,
	KEEP_MS = 7 * 86400 * 1000,
};

const struct verb *
options_find_verb(const struct verb *verbs, const char *name)
{
	for (const struct verb *verb = verbs; verb->name != NULL; verb++) {
		if (strcmp(verb->name, name) == 0)
			return verb;
	}
	return NULL;
}

static enum options_wish
choose_verb(const struct verb *verbs, const char *name, const struct verb **verb)
{
	const char *best = NULL;

	*verb = options_find_verb(verbs, name);
	if (*verb != NULL)
		return OPTIONS_RUN;
	for (; verbs->name != NULL; verbs++)
		best = spelling_suggest(name, verbs->name, best);
	if (strcmp(name, "restart") == 0)	/* "restore" is closer, and would be bad advice */
		best = "restart-worker";
	if (best != NULL)
		tool_say("there is no verb '%s' (did you mean '%s'?); logbroker -h lists them", name, best);
	else
		tool_say("there is no verb '%s'; logbroker -h lists them", name);
	return OPTIONS_WRONG;
}

static bool
is_help(const char *word)
{
	return strcmp(word, "-h") == 0 || strcmp(word, "--help") == 0 || strcmp(word, "help") == 0;
}

/* "help VERB" or "-h VERB". `words` begins with the request for help and ends with NULL. */
static enum options_wish
choose_help(const struct verb *verbs, char **words, const struct verb **verb)
{
	if (words[1] == NULL || words[1][0] == '-' || is_help(words[1]))
		return OPTIONS_HELP;
	if (words[0][0] == '-')
		*verb = options_find_verb(verbs, words[1]);
	else if (choose_verb(verbs, words[1], verb) != OPTIONS_RUN)
		return OPTIONS_WRONG;
	return OPTIONS_HELP;
}

static enum options_wish
apply_option(const struct option *option, const char *value, struct options *options)
{
	const char *problem = options_set(option, value, options);

	if (problem == NULL)
		return OPTIONS_RUN;
	tool_say("%s '%s': %s", option->name, value, problem);
	return OPTIONS_WRONG;
}

/*
 * The last of two values wins, because aliases and scripts rely on that; but not in silence. `given` has the values so far, at
 * the first row of each name. Returns false if the command must not run.
 */
static bool
check_repetition(const struct option *option, const char *value, const char **given)
{
	const char **slot = &given[options_find_first_row(option)], *earlier = *slot;

	*slot = value;
	if (earlier == NULL || value == NULL || strcmp(earlier, value) == 0 || option->target.type == OPTION_REPEATED)
		return true;
	if (strcmp(option->argument, "COMMAND") == 0)	/* its setter refuses */
		return true;
	if (strcmp(option->argument, "N,...") == 0) {
		tool_say("-p is given twice; list the partitions in one, such as -p 0,2,4");
		return false;
	}
	tool_say("%s is given twice; using '%s' and ignoring '%s'", option->name, value, earlier);
	return true;
}

/* Compares the names without their dashes, which would make all short names similar. */
static void
report_unknown_option(const char *word, const struct verb *verb, bool fits_other_verb)
{
	const char *bare = word + strspn(word, "-"), *best = NULL;
	char name[32], advice[64] = "";

	snprintf(name, sizeof(name), "%.*s", (int)strcspn(bare, "="), bare);
	for (const struct option *option = options_next(verb, NULL); option != NULL; option = options_next(verb, option))
		if (options_find_long_name(option)[1] == '-')
			best = spelling_suggest(name, options_find_long_name(option) + 2, best);
	if (verb == NULL && fits_other_verb)
		snprintf(advice, sizeof(advice), " before the verb; put it after the verb");
	else if (best != NULL)
		snprintf(advice, sizeof(advice), " (did you mean '--%s'?)", best);
	tool_say("%s%sthere is no option '%s'%s", verb != NULL ? verb->name : "", verb != NULL ? ": " : "", word, advice);
}

/* One option at argv[*i]; *i moves over its value. */
static enum options_wish
read_option(char **argv, int argc, int *i, const struct verb *verb, struct options *options, const char **given)
{
	const char *attached = NULL;
	const struct option *option = options_find(argv[*i], verb, &attached);

	if (is_help(argv[*i]))
		return OPTIONS_HELP;
	if (strcmp(argv[*i], "--version") == 0)
		return OPTIONS_VERSION;
	if (option == NULL || (verb != NULL && (option->verbs & verb->bit) == 0) ||
	    (verb == NULL && !options_is_for_all(option))) {
		report_unknown_option(argv[*i], verb, option != NULL);
		return OPTIONS_WRONG;
	}
	if (option->argument == NULL && attached != NULL) {
		tool_say("%s takes no value", option->name);
		return OPTIONS_WRONG;
	}
	if (option->argument != NULL && attached == NULL) {
		if (*i + 1 == argc) {
			tool_say("%s needs a value: %s %s", option->name, option->name, option->argument);
			return OPTIONS_WRONG;
		}
		attached = argv[++*i];
	}
	return check_repetition(option, attached, given) ? apply_option(option, attached, options) : OPTIONS_WRONG;
}

static void
set_defaults(struct options *options)
{
	*options = (struct options){
		.partition = -1,
		.format = -1,
		.ack = LB_ACK_WRITTEN,
		.expected_offset = -1,
		.linger_ms = -1,
		.read_linger_ms = -1,
		.framing = FRAMING_LINES,
		.from = OPTIONS_FROM_EARLIEST,
		.from_unkept = OPTIONS_FROM_EARLIEST,
		.to = OPTIONS_TO_END,
		.since_ms = -1,
		.until_ms = -1,
		.before_offset = -1,
		.before_ms = -1,
		.now_ms = clock_wall_ms(),
		.count = INT64_MAX,
		.max_bytes = OPTIONS_MAX_BYTES,
		.on_gap = LB_GAP_FAIL,
	};
}

/* The readers are one with different defaults; what stands on the command line is set afterwards. */
static void
set_verb_defaults(const struct verb *verb, struct options *options)
{
	if (verb->bit == VERB_FOLLOW) {
		options->from = OPTIONS_FROM_LATEST;
		options->to = OPTIONS_TO_NEVER;
	}
	if (verb->bit == VERB_TAIL) {
		options->from = OPTIONS_FROM_LAST;
		options->from_number = TAIL_RECORDS;
	}
	if (verb->bit == VERB_BENCH)
		options->max_bytes = 0;
}

void
options_choose_address(struct options *options)
{
	const char *variable = getenv("LOGBROKER_ADDR");

	if (options->address != NULL)
		return;
	options->address_inherited = variable != NULL && variable[0] != '\0';
	options->address = options->address_inherited ? variable : "127.0.0.1:9092";
}

static void
choose_control(struct options *options)
{
	const char *variable = getenv("LOGBROKER_CONTROL");

	if (options->control != NULL)
		return;
	options->control_default = variable == NULL || variable[0] == '\0';
	options->control = options->control_default ? "/run/logbroker/control.sock" : variable;
}

/* A start that counts from the end would skip the unread records at each restart, so it applies only to a new checkpoint. */
static void
choose_checkpoint_start(const struct verb *verb, struct options *options)
{
	bool is_chosen = options->from_given || verb->bit == VERB_TAIL;
	bool counts_from_end = options->from == OPTIONS_FROM_LATEST || options->from == OPTIONS_FROM_LAST;

	if (is_chosen && counts_from_end)
		options->from_unkept = options->from;
	if (!is_chosen || counts_from_end)
		options->from = OPTIONS_FROM_CHECKPOINT;
}

/* What was not given, from what was. */
static void
complete(const struct verb *verb, struct options *options)
{
	options_choose_address(options);
	choose_control(options);
	if (options->timeout_ms == 0)
		options->timeout_ms = (verb->bit & VERB_ORDERS) != 0 ? ORDER_TIMEOUT_MS : OPTIONS_TIMEOUT_MS;
	if (options->batch_records == 0 && verb->bit == VERB_PRODUCE)
		options->batch_records = OPTIONS_BATCH_RECORDS_MAX;
	if (options->every_ms == 0)
		options->every_ms = EVERY_MS;
	if (options->keep_ms == 0)
		options->keep_ms = KEEP_MS;
	if (options->linger_ms < 0)
		options->linger_ms = options->timeout_ms > LINGER_MS ? LINGER_MS : options->timeout_ms - 1;
	if ((verb->bit & VERB_READERS) == 0)
		return;
	if (options->checkpoint != NULL)
		choose_checkpoint_start(verb, options);
	if (options->output == OPTIONS_OUTPUT_JSONL)
		options->framing = FRAMING_JSONL;
	else if (options->framing == FRAMING_JSONL)
		options->output = OPTIONS_OUTPUT_JSONL;
}

/* Turns TOPIC/N into TOPIC and -p N, for produce, bench, trim and seek. Leaves anything else to the check of the topic's name. */
static enum options_wish
split_partition(char *topic, struct options *options)
{
	char *slash = strchr(topic, '/');
	int32_t given = options->partition;

	if (slash == NULL || slash == topic || options_set_partition(options, slash + 1) != NULL)
		return OPTIONS_RUN;
	if (given >= 0 && given != options->partition) {
		tool_say("'%s' and -p %d name different partitions; leave out one", topic, given);
		return OPTIONS_WRONG;
	}
	*slash = '\0';
	return OPTIONS_RUN;
}

enum options_wish
options_read(int argc, char **argv, const struct verb *verbs, const struct verb **verb, struct options *options)
{
	enum options_wish wish = OPTIONS_RUN;
	const char *given[OPTIONS_ROWS_MAX] = { NULL };
	bool only_operands = false;

	*verb = NULL;
	set_defaults(options);
	options->operands = argv + 1;
	for (int i = 1; i < argc && wish == OPTIONS_RUN; i++) {
		if (!only_operands && strcmp(argv[i], "--") == 0) {
			only_operands = true;
		} else if (*verb == NULL && is_help(argv[i])) {
			wish = choose_help(verbs, argv + i, verb);
		} else if (*verb == NULL && strcmp(argv[i], "version") == 0) {
			wish = OPTIONS_VERSION;
		} else if (!only_operands && argv[i][0] == '-' && argv[i][1] != '\0') {
			wish = read_option(argv, argc, &i, *verb, options, given);
		} else if (*verb == NULL) {
			wish = choose_verb(verbs, argv[i], verb);
			if (wish == OPTIONS_RUN)
				set_verb_defaults(*verb, options);
		} else {
			argv[1 + options->operand_count++] = argv[i];
		}
	}
	if (wish != OPTIONS_RUN)
		return wish;
	if (*verb == NULL) {
		tool_say("usage: logbroker [options] VERB ... (logbroker -h lists the verbs)");
		return OPTIONS_WRONG;
	}
	if (((*verb)->bit & (VERB_PRODUCE | VERB_BENCH | VERB_TRIM | VERB_SEEK)) != 0 &&
	    options->operand_count >= (*verb)->operands_min)
		wish = split_partition(options->operands[(*verb)->operands_min - 1], options);
	if (wish == OPTIONS_RUN)
		wish = options_check_rules(*verb, options);
	complete(*verb, options);
	return wish;
}

void
options_print(const struct verb *verb)
{
	for (const struct option *option = options_next(verb, NULL); option != NULL; option = options_next(verb, option)) {
		char left[32];

		snprintf(left, sizeof(left), "%s%s%s", option->name, option->argument != NULL ? " " : "",
		    option->argument != NULL ? option->argument : "");
		printf("  %-22s %s\n", left, option->help);
	}
}
