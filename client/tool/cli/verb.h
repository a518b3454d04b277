/* The verbs of `logbroker`, and how they reach the broker that their options name. */
#ifndef CLIENT_VERB_H
#define CLIENT_VERB_H

#include "client/shared/tool.h"
#include "client/tool/cli/options.h"

/*
 * The library cannot interrupt the lookup of a host name. Between these two calls, the program exits with TOOL_TIMEOUT soon after
 * the timeout. So use them only before any record is sent or read. verb_end_lookup is idempotent.
 */
void verb_limit_lookup(const struct options *options);
void verb_end_lookup(void);

/* Begins to connect. On failure it reports the error, sets *exit_code and returns NULL. */
struct lb_connection *verb_open_connection(const struct options *options, int *exit_code);
/* Reports the error and returns the exit code. For an unknown topic, it asks the broker for the known ones. */
int verb_report_failure(const struct options *options, const struct lb_error *error);
/* Like verb_report_failure, after a failed open. It names LOGBROKER_ADDR if a malformed address comes from there. */
int verb_report_not_opened(const struct options *options, const struct lb_error *error);
/* Reports the error of a request for --times. */
void verb_report_times_failure(const struct options *options, const struct lb_error *error);
/* Returns the start of a command, "logbroker seek --checkpoint PATH", quoted for a shell. Valid until the next call. */
const char *verb_format_seek(const struct options *options, const char *path);

/* The verbs: each returns the program's exit code. */
int verb_produce(const struct options *options);
int verb_consume(const struct options *options);
int verb_topics(const struct options *options);
int verb_ping(const struct options *options);
int verb_bench(const struct options *options);
int verb_dump(const struct options *options);
int verb_verify(const struct options *options);
int verb_repair(const struct options *options);
int verb_status(const struct options *options);
int verb_clients(const struct options *options);
int verb_forget(const struct options *options);	/* clients --forget */
int verb_restart_worker(const struct options *options);
int verb_reload(const struct options *options);
int verb_seek(const struct options *options);
int verb_trim(const struct options *options);
int verb_backup(const struct options *options);
int verb_restore(const struct options *options);
/* The two kinds of those. */
int verb_backup_single(const struct options *options);
int verb_restore_single(const struct options *options);
int verb_backup_continuous(const struct options *options);
int verb_restore_continuous(const struct options *options);

#endif
