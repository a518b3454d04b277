#include "client/tool/cli/verb.h"

#include <sys/time.h>

#include <ctype.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "common/spelling.h"

enum { LOOKUP_GRACE_MS = 500 };	/* lets the library time out first, because its error is more precise */

static char lookup_message[512];	/* empty: no limit is set */

static void
end_late_lookup(int number)
{
	ssize_t written = write(STDERR_FILENO, lookup_message, strlen(lookup_message));

	(void)number;
	(void)written;
	_exit(TOOL_TIMEOUT);
}

void
verb_limit_lookup(const struct options *options)
{
	int ms = options->timeout_ms + LOOKUP_GRACE_MS;

	if (!isalpha((unsigned char)options->address[0]) || strncmp(options->address, "unix:", strlen("unix:")) == 0)
		return;
	snprintf(lookup_message, sizeof(lookup_message), "%s: %.300s: no connection within --timeout; "
	    "check the name service, or use the broker's IP address\n", tool_name, options->address);
	signal(SIGALRM, end_late_lookup);
	setitimer(ITIMER_REAL, &(struct itimerval){ .it_value = { ms / 1000, ms % 1000 * 1000 } }, NULL);
}

void
verb_end_lookup(void)
{
	if (lookup_message[0] == '\0')
		return;
	setitimer(ITIMER_REAL, &(struct itimerval){ .it_value.tv_sec = 0 }, NULL);
	lookup_message[0] = '\0';
}

/* Other tools have subcommands, as in "topics list". */
static void
advise_on_topic(const char *topic, const struct lb_metadata *all, char *advice, size_t size)
{
	static const char *const subcommands[] = { "list", "ls", "show", "describe" };
	const char *best = NULL;

	for (int i = 0; i < all->topic_count; i++)
		best = spelling_suggest(topic, all->topics[i].name, best);
	snprintf(advice, size, "%s%s%sto add it, edit [topics] in broker.ini and restart the broker",
	    best != NULL ? "did you mean '" : "", best != NULL ? best : "", best != NULL ? "'? Otherwise, " : "");
	for (size_t i = 0; i < sizeof(subcommands) / sizeof(subcommands[0]); i++)
		if (strcmp(topic, subcommands[i]) == 0)
			snprintf(advice, size, "to list the topics, run 'logbroker topics' without '%s'", topic);
}

/* Lists the broker's topics if `topic` is not among them. Returns false if it has reported nothing. */
static bool
report_unknown_topic(const struct options *options, const char *topic)
{
	enum { LISTED_MAX = 10, ASK_MS = 2000 };
	struct lb_connection_options how = lb_connection_defaults();
	struct lb_connection *connection;
	struct lb_metadata *all = NULL;
	char known[4 * LB_TOPIC_NAME_MAX] = "none", advice[2 * LB_TOPIC_NAME_MAX];
	int listed = 0, used = 0;
	bool unknown;

	how.timeout_ms = options->timeout_ms < ASK_MS ? options->timeout_ms : ASK_MS;
	if (lb_connection_open(&connection, options->address, &how, NULL) == LB_OK) {
		lb_connection_limit_silence(connection);
		lb_connection_describe(connection, NULL, 0, &all, NULL);
	}
	lb_connection_free(connection);
	unknown = all != NULL && lb_metadata_find(all, topic) == NULL;
	if (unknown) {
		for (; listed < all->topic_count && listed < LISTED_MAX && used < LB_TOPIC_NAME_MAX; listed++)
			used += snprintf(known + used, sizeof(known) - (size_t)used, "%s%s", listed > 0 ? ", " : "",
			    all->topics[listed].name);
		advise_on_topic(topic, all, advice, sizeof(advice));
		tool_say("%s: unknown topic '%s' at %s (known: %s%s); %s",
		    lb_code_name(LB_UNKNOWN_TOPIC_OR_PARTITION), topic, options->address, known,
		    listed < all->topic_count ? ", ...; see logbroker topics" : "", advice);
	}
	lb_metadata_free(all);
	return unknown;
}

/* Appends the option and its quoted value, which takes up to 4 * PATH_MAX + 2 bytes. Returns the new end. */
static char *
put_option(char *to, const char *option, const char *value)
{
	static const char plain[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789/._-:@,+";
	const char *quote = value[strspn(value, plain)] != '\0' ? "'" : "";

	to = stpcpy(stpcpy(to, option), quote);
	for (size_t i = 0; value[i] != '\0' && i < PATH_MAX; i++) {
		if (value[i] == '\'')
			to = stpcpy(to, "'\\'");
		*to++ = value[i];
	}
	return stpcpy(to, quote);
}

const char *
verb_format_seek(const struct options *options, const char *path)
{
	static char command[2 * 4 * PATH_MAX + 64];
	char absolute[PATH_MAX], *to = stpcpy(command, "logbroker seek");

	/* The user may run the command in another directory, for example after reading a service's log. */
	if (path[0] != '/' && realpath(path, absolute) != NULL)
		path = absolute;
	if (strcmp(options->address, "127.0.0.1:9092") != 0)
		to = put_option(to, " -b ", options->address);
	put_option(to, " --checkpoint ", path);
	return command;
}

int
verb_report_failure(const struct options *options, const struct lb_error *error)
{
	bool named = error->code < 0 || strstr(error->text, lb_code_name(error->code)) != NULL;

	if (error->code == LB_UNKNOWN_TOPIC_OR_PARTITION && error->topic[0] != '\0' && report_unknown_topic(options, error->topic))
		return TOOL_REFUSED;
	tool_say("%s%s%s", error->text, named ? "" : ": ", named ? "" : lb_code_name(error->code));
	if (error->code == LB_STORAGE_FAILURE)
		tool_say("a partition cannot be opened, read or written; the broker's log names it and says why");
	if (error->code == LB_CORRUPT_RECORD && error->offset >= 0 && options->checkpoint != NULL)
		tool_say("to skip this record, run %s %s/%d --to %" PRId64 "; to list all damage, run logbroker verify "
		    "on the data directory", verb_format_seek(options, options->checkpoint), error->topic, (int)error->partition,
		    error->offset + 1);
	else if (error->code == LB_CORRUPT_RECORD && error->offset >= 0)
		tool_say("to skip this record, read %s/%d --from %" PRId64 "; to list all damage, run logbroker verify "
		    "on the data directory", error->topic, (int)error->partition, error->offset + 1);
	return tool_exit_code(error->code);
}

void
verb_report_times_failure(const struct options *options, const struct lb_error *error)
{
	if (error->code == LB_UNSUPPORTED_VERSION)
		tool_say("the broker at %s does not support --times (%s); leave that option out", options->address,
		    lb_code_name(error->code));
	else
		verb_report_failure(options, error);
}

int
verb_report_not_opened(const struct options *options, const struct lb_error *error)
{
	if (error->code != LB_INVALID_ARGUMENT || !options->address_inherited)
		return verb_report_failure(options, error);
	tool_say("LOGBROKER_ADDR in the environment: %s", error->text);
	return TOOL_USAGE;
}

struct lb_connection *
verb_open_connection(const struct options *options, int *exit_code)
{
	struct lb_connection_options how = lb_connection_defaults();
	struct lb_connection *connection;
	struct lb_error error;
	enum lb_code code;

	how.timeout_ms = options->timeout_ms;
	verb_limit_lookup(options);
	code = lb_connection_open(&connection, options->address, &how, &error);
	verb_end_lookup();
	lb_connection_limit_silence(connection);
	if (code == LB_OK)
		return connection;
	*exit_code = verb_report_not_opened(options, &error);
	return NULL;
}
