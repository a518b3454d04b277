/* Reports a log that the data directory lists as known, but whose directory is gone or has no log. Changes nothing. */
#ifndef CLIENT_VANISHED_H
#define CLIENT_VANISHED_H

#include "client/tool/offline/report.h"

/* Returns true if there is no log to examine; the report then has the whole partition. `log` may be absent. */
bool vanished_report(struct report *report, const struct offline_log *log);

/* Returns true if the log is listed and missing. `log` may be absent. */
bool vanished_is_missing(const struct offline_log *log);

#endif
