/* Sends the writer's report to the broker, which shows it in its status. */
#ifndef CLIENT_BULLETIN_H
#define CLIENT_BULLETIN_H

#include "client/tool/cli/options.h"
#include "common/backup_problem.h"

struct bulletin {
	bool problems[BACKUP_PROBLEM_COUNT];
	int64_t age_ms;				/* -1: unknown */
	int64_t copied_bytes, total_bytes;	/* of a full copy; total_bytes 0: none is under way */
};

/* A failure needs no message: the round has logged that the broker is unavailable, or the broker shows a growing age. */
void bulletin_send(const struct bulletin *bulletin, const struct options *options);

#endif
