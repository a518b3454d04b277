/* Shell completion; see complete.h. */
#include "client/tool/cli/complete.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/time.h>
#include <unistd.h>

#include "client/tool/cli/options_table.h"
#include "client/tool/cli/selection.h"

enum { BROKER_WAIT_US = 500000 };

struct line {
	struct options options;
	const struct verb *verb;
	const struct option *pending;	/* the option whose value comes next */
	const char *topic;		/* the last operand so far; NULL: none */
	bool only_operands;		/* after "--" */
	const char *word;		/* at the cursor */
	const char *stem;		/* the end of `word` that is completed: "ea" of "--from=ea" */
};

static bool
begins_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

static void
offer_word(const struct line *line, const char *word, const char *description)
{
	if (begins_with(word, line->stem))
		printf("%.*s%s\t%s\n", (int)(line->stem - line->word), line->word, word, description);
}

static void
offer_files(const struct line *line, const char *stem)
{
	printf(":files\t%.*s\n", (int)(stem - line->word), line->word);
}

static bool
is_path(const char *placeholder)
{
	return begins_with(placeholder, "FILE") || begins_with(placeholder, "PATH") || begins_with(placeholder, "DEST") ||
	    begins_with(placeholder, "DATA_DIR") || begins_with(placeholder, "DIR") || begins_with(placeholder, "COMMAND");
}

static void
offer_keywords(const struct line *line)
{
	for (const char *const *word = line->pending->keywords; word != NULL && *word != NULL; word++)
		if (options_set(line->pending, *word, &(struct options){ 0 }) == NULL)
			offer_word(line, *word, "");
	if (line->verb != NULL && line->verb->bit == VERB_TOPICS && strcmp(line->pending->name, "-o") == 0)
		offer_word(line, "prometheus", "");
}

static void
give_up(int number)
{
	(void)number;
	_exit(0);
}

/* Returns NULL on failure. One timer covers the name look-up, the connection and the answer. */
static struct lb_metadata *
fetch_metadata(const char *address)
{
	struct lb_connection_options how = lb_connection_defaults();
	struct lb_connection *connection;
	struct lb_metadata *metadata = NULL;
	struct lb_error error;

	signal(SIGALRM, give_up);
	setitimer(ITIMER_REAL, &(struct itimerval){ .it_value.tv_usec = BROKER_WAIT_US }, NULL);
	if (lb_connection_open(&connection, address, &how, &error) == LB_OK) {
		lb_connection_metadata(connection, NULL, 0, &metadata, &error);
		lb_connection_free(connection);
	}
	signal(SIGALRM, SIG_IGN);
	return metadata;
}

static void
offer_topics(const struct line *line, bool partitions)
{
	struct lb_metadata *metadata = fetch_metadata(line->options.address);
	char word[LB_TOPIC_NAME_MAX + sizeof("/-2147483648")];

	for (int32_t i = 0; metadata != NULL && i < metadata->topic_count; i++) {
		const struct lb_topic_metadata *topic = &metadata->topics[i];

		/* Skip invalid names, because bash inserts a name without quoting it. */
		if (!lb_topic_name_valid(topic->name))
			continue;
		offer_word(line, topic->name, "");
		for (int32_t p = 0; partitions && p < topic->partition_count; p++) {
			snprintf(word, sizeof(word), "%s/%d", topic->name, (int)p);
			offer_word(line, word, "");
		}
	}
	lb_metadata_free(metadata);
}

/* Completes the last number of -p. Without a topic, it offers the partitions of the largest topic. */
static void
offer_partitions(struct line line)
{
	struct lb_metadata *metadata = fetch_metadata(line.options.address);
	const char *list = line.stem, *comma = strrchr(list, ',');
	char word[sizeof("-2147483648")];
	int32_t partition = 0;

	line.stem = comma != NULL ? comma + 1 : list;
	for (int32_t i = 0; metadata != NULL && i < metadata->topic_count; i++) {
		if (line.topic != NULL && strcmp(line.topic, metadata->topics[i].name) != 0)
			continue;
		for (; partition < metadata->topics[i].partition_count; partition++) {
			snprintf(word, sizeof(word), "%d", (int)partition);
			if (!selection_has(list, partition) || strcmp(word, line.stem) == 0)
				offer_word(&line, word, "");
		}
	}
	lb_metadata_free(metadata);
}

static void
offer_values(const struct line *line)
{
	if (is_path(line->pending->argument))
		offer_files(line, line->stem);
	else if (strcmp(line->pending->argument, "ADDR") == 0 && begins_with(line->stem, "unix:"))
		offer_files(line, line->stem + strlen("unix:"));
	else if (strcmp(line->pending->argument, "N,...") == 0)
		offer_partitions(*line);
	else
		offer_keywords(line);
}

static void
offer_options(const struct line *line)
{
	for (const struct option *option = options_next(line->verb, NULL); option != NULL;
	    option = options_next(line->verb, option))
		offer_word(line, option->name, option->help);
}

/* Follows the verb's synopsis, such as "TOPIC [FILE...]". Its last placeholder repeats. */
static void
offer_operands(const struct line *line)
{
	const char *placeholder = line->verb->operands;

	for (int32_t i = 0; i < line->options.operand_count && strchr(placeholder, ' ') != NULL; i++)
		placeholder = strchr(placeholder, ' ') + 1;
	placeholder += placeholder[0] == '[';
	if (line->options.operand_count >= line->verb->operands_max)
		placeholder = "";
	if (begins_with(placeholder, "TOPIC")) {
		offer_topics(line,
		    (begins_with(placeholder, "TOPIC[/") || line->verb->bit == VERB_PRODUCE) && strchr(line->stem, '/') != NULL);
	} else if (begins_with(placeholder, "MODE")) {
		offer_word(line, "produce", "");
		offer_word(line, "fetch", "");
		offer_word(line, "e2e", "");
	} else if (is_path(placeholder)) {
		offer_files(line, line->stem);
	} else if (!line->only_operands) {
		offer_options(line);
	}
}

/* Sets line->pending if the option takes a value. Returns the value if it is in the same word. */
static const char *
begin_option(struct line *line, const char *word)
{
	const char *attached = NULL;
	const struct option *option = options_find(word, line->verb, &attached);

	line->pending = option != NULL && option->argument != NULL ? option : NULL;
	return line->pending != NULL ? attached : NULL;
}

/* Reads a word before the cursor. Returns false for an unknown verb; other mistakes are ignored. */
static bool
read_word(struct line *line, const struct verb *verbs, const char *word)
{
	const char *value = NULL;

	if (line->pending != NULL) {
		value = word;
	} else if (!line->only_operands && word[0] == '-' && word[1] != '\0') {
		line->only_operands = strcmp(word, "--") == 0;
		value = begin_option(line, word);
	} else if (line->verb == NULL) {
		line->verb = options_find_verb(verbs, word);
		return line->verb != NULL || strcmp(word, "help") == 0;
	} else {
		line->options.operand_count++;
		line->topic = word;
	}
	if (value != NULL) {
		options_set(line->pending, value, &line->options);
		line->pending = NULL;
	}
	return true;
}

static void
complete_option(struct line *line)
{
	const char *attached = begin_option(line, line->word);

	if (attached == NULL) {
		offer_options(line);
		return;
	}
	line->stem = attached;
	offer_values(line);
}

void
complete_print(const struct verb *verbs, char *const *words)
{
	struct line line = { 0 };

	for (; words[1] != NULL; words++)
		if (!read_word(&line, verbs, *words))
			return;
	options_choose_address(&line.options);
	line.word = line.stem = *words;
	if (line.pending != NULL)
		offer_values(&line);
	else if (!line.only_operands && line.word[0] == '-')
		complete_option(&line);
	else if (line.verb != NULL)
		offer_operands(&line);
	else
		for (const struct verb *verb = verbs; verb->name != NULL; verb++)
			offer_word(&line, verb->name, verb->summary);
}
