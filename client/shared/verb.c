#include "client/shared/verb.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* Lists the broker's topics if `topic` is not among them. Returns false if it has reported nothing. */
static bool
report_unknown_topic(const struct options *options, const char *topic)
{
	enum { LISTED_MAX = 10, ASK_MS = 2000 };
	struct lb_connection_options how = lb_connection_defaults();
	struct lb_connection *connection;
	struct lb_metadata *all = NULL;
	char known[4 * LB_TOPIC_NAME_MAX] = "none";
	int listed = 0, used = 0;
	bool unknown;

	how.timeout_ms = options->timeout_ms < ASK_MS ? options->timeout_ms : ASK_MS;
	if (lb_connection_open(&connection, options->address, &how, NULL) == LB_OK)
		lb_connection_describe(connection, NULL, 0, &all, NULL);
	lb_connection_free(connection);
	unknown = all != NULL && lb_metadata_find(all, topic) == NULL;
	if (unknown) {
		for (; listed < all->topic_count && listed < LISTED_MAX && used < LB_TOPIC_NAME_MAX; listed++)
			used += snprintf(known + used, sizeof(known) - (size_t)used, "%s%s", listed > 0 ? ", " : "",
			    all->topics[listed].name);
		tool_say("%s: unknown topic '%s' at %s (known: %s%s); to add it, edit [topics] in broker.ini and restart the broker",
		    lb_code_name(LB_UNKNOWN_TOPIC_OR_PARTITION), topic, options->address, known,
		    listed < all->topic_count ? ", ...; see logbroker topics" : "");
	}
	lb_metadata_free(all);
	return unknown;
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
	if (error->code == LB_CORRUPT_RECORD && error->offset >= 0)
		tool_say("to skip this record, read %s/%d --from %" PRId64 "; to list all damage, run logbroker verify "
		    "on the data directory", error->topic, (int)error->partition, error->offset + 1);
	return tool_exit_code(error->code);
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

	how.timeout_ms = options->timeout_ms;
	if (lb_connection_open(&connection, options->address, &how, &error) == LB_OK)
		return connection;
	*exit_code = verb_report_not_opened(options, &error);
	return NULL;
}
