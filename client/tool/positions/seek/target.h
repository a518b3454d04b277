/* Where seek moves to, and which partitions that concerns. Reads no file and asks no broker. */
#ifndef CLIENT_SEEK_TARGET_H
#define CLIENT_SEEK_TARGET_H

#include "client/tool/positions/checkpoint.h"
#include "client/tool/cli/options.h"

enum target_kind { TARGET_EARLIEST, TARGET_END, TARGET_TIME, TARGET_OFFSETS };

struct target {
	enum target_kind kind;
	bool only_back;			/* --since and --at-most */
	int32_t partition;		/* of TOPIC/PARTITION; -1: all */
	int64_t time_ms;		/* of TARGET_TIME */
	struct checkpoint offsets;	/* of TARGET_OFFSETS; a struct position would hold only 128 */
};

/* Parses the target for the partitions of `saved`. Reports a mistake, and returns an enum tool_exit. Free it in any case. */
int target_parse(struct target *target, const struct options *options, const struct checkpoint *saved);
void target_free(struct target *target);

/* Does the operand include the partition? */
bool target_names(const struct target *target, int32_t partition);
/* May the partition move, if it has a position? */
bool target_chooses(const struct target *target, int32_t partition);
/* Does the partition, if it exists, get its first position? One that the job does not select must be named as TOPIC/N. */
bool target_adds(const struct target *target, const struct checkpoint *saved, int32_t partition);

#endif
