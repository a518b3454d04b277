/*
 * Where a consumer's records go, and when they count as read:
 *
 *   a file or terminal   when they are written; a save flushes the file first
 *   a pipe or socket     when they are written; it carries no status, so a checkpoint needs --allow-pipe
 *   --exec               when the record's command has succeeded
 *   --exec-batch         when the batch's command has succeeded
 *   --exec-all           when the one command has succeeded, after the whole run
 *
 * A command whose output is piped to another program needs --allow-pipe too. Knows no subscription.
 */
#ifndef CLIENT_SINK_H
#define CLIENT_SINK_H

#include "client/tool/consume/delivery/runner.h"

struct sink {
	const struct sink_type *type;
	struct output standard;		/* standard output, which a command inherits */
	struct output input;		/* of the command: a buffer, or the file of --exec-all */
	struct printer printer;		/* writes to one of those two */
	struct progress progress;
	struct runner runner;
};

/* Call it before any thread starts. A refusal creates no file. Returns an enum tool_exit; call sink_close in any case. */
int sink_open(struct sink *sink, const struct options *options, const char *topic, struct timestamps *timestamps);
void sink_close(struct sink *sink);

/* The size of a FETCH, and whether the library may raise it for a backlog. */
int32_t sink_choose_fetch_bytes(const struct sink *sink);
bool sink_grows_fetches(const struct sink *sink);

/* True if no record counts as read before sink_finish. */
bool sink_holds_records(const struct sink *sink);

/* Returns an enum tool_exit, or DELIVERY_STOPPED. sink_flush reports an output that has failed. */
int sink_deliver(struct sink *sink, const struct lb_batch *batch);

/* Call it after the last batch. Writes what is left, and saves. Returns 0, or -1 after an error message. */
int sink_flush(struct sink *sink);

/* Takes the result of the run, and returns the final one. The command of --exec-all runs here, after a complete run. */
int sink_finish(struct sink *sink, const char *topic, int result);

#endif
