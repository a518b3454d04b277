/* GET /paths on the control socket: where the broker's files are, and how much of each log is durable. For backups. */
#ifndef SUPERVISOR_PATHS_H
#define SUPERVISOR_PATHS_H

#include "supervisor/status/status.h"

void paths_answer(struct status *status, const char *config, uint32_t config_sum, struct http_request *request);

#endif
