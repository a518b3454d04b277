/*
 * The command line of `logbroker`: one table of verbs, one of options, and the values they set. Every value is
 * checked here; what a verb gets is complete, with the verb's own defaults. The help texts come from the same tables.
 */
#ifndef CLIENT_OPTIONS_H
#define CLIENT_OPTIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <logbroker.h>

#include "client/shared/framing.h"

enum options_unit { OPTIONS_UNIT_RECORD, OPTIONS_UNIT_BATCH, OPTIONS_UNIT_ALL };
enum options_from { OPTIONS_FROM_EARLIEST, OPTIONS_FROM_LATEST, OPTIONS_FROM_CHECKPOINT, OPTIONS_FROM_OFFSET, OPTIONS_FROM_LAST };
enum options_to { OPTIONS_TO_END, OPTIONS_TO_NEVER, OPTIONS_TO_OFFSET };
enum options_output { OPTIONS_OUTPUT_TEXT, OPTIONS_OUTPUT_JSON, OPTIONS_OUTPUT_JSONL, OPTIONS_OUTPUT_PROMETHEUS };

enum {
	OPTIONS_TIMEOUT_MS = 30000,
	OPTIONS_TIMEOUT_OFF_MS = 24 * 86400 * 1000,	/* --timeout off: nearly the most that the library takes */
	OPTIONS_MAX_BYTES = 1024 * 1024,	/* the default of --max-bytes */
	OPTIONS_CHECKPOINTS_MAX = 256,
	OPTIONS_EXCLUDED_MAX = 256,
};

struct options {
	const char *address;
	bool address_inherited;		/* from LOGBROKER_ADDR */
	const char *control;		/* the path of the control socket */
	bool control_default;		/* neither --control nor LOGBROKER_CONTROL is set */
	int timeout_ms;
	enum options_output output;	/* of readers: JSONL is FRAMING_JSONL */

	/* produce */
	int32_t partition;		/* -1: not given */
	const char *key;		/* NULL: not given */
	const char *key_delimiter;	/* NULL: not given, else not empty */
	enum lb_ack ack;
	bool ack_given;
	int32_t batch_records;
	int linger_ms;
	bool offsets;
	bool retry;			/* send records again whose outcome is unknown */
	bool wait_for_space;
	bool skip_bad_records;
	int64_t expected_offset;	/* -1: not given */

	/* produce and the readers */
	enum framing framing;
	bool framed;			/* it was given */

	/* topics and the readers */
	bool times;

	/* topics, backup */
	const char *checkpoints[OPTIONS_CHECKPOINTS_MAX];
	int checkpoint_count;

	/* consume, replay, follow, tail */
	const char *checkpoint;		/* a file; NULL: not given */
	const char *selection;		/* of -p; see selection.h. NULL: not given */
	const char *exec;		/* a shell command; NULL: not given */
	enum options_unit unit;		/* what that command gets */
	bool allow_pipe;
	enum options_from from;
	bool from_given;
	enum options_from from_unkept;	/* with FROM_CHECKPOINT, when nothing is kept: EARLIEST, LATEST or LAST */
	int64_t from_number;		/* with FROM_OFFSET and FROM_LAST, not negative */
	enum options_to to;
	int64_t to_offset;		/* with TO_OFFSET */
	int64_t since_ms, until_ms;	/* since 1970; -1: not given */
	int64_t now_ms;			/* what both are relative to */
	bool is_since_fixed;		/* --since is given, and names the same time in each run */
	int64_t count;			/* records at most; INT64_MAX: not given */
	int32_t max_bytes;
	bool max_bytes_given;
	size_t memory_bytes;	/* 0: the library's default */
	int read_linger_ms;		/* -1: not given */
	enum lb_gap on_gap;

	/* bench, which also has partition, ack, batch_records, count and max_bytes; 0: not given */
	int32_t record_bytes;
	int32_t connections;
	int32_t in_flight;
	int32_t rate;			/* records per second */
	int32_t duration_ms;

	/* dump, verify, repair */
	int format;			/* enum record_format; -1: not given */
	bool payload;
	bool apply;
	bool drop_damaged;
	bool drop_journal;
	bool strict;			/* reload */
	bool quick, keep_damaged;	/* backup */

	/* backup --continuous; NULL or 0: not given */
	bool continuous, no_report;
	const char *state;
	int every_ms;
	int64_t keep_ms;
	const char *excluded[OPTIONS_EXCLUDED_MAX];
	int excluded_count;

	/* restore; NULL: not given */
	const char *at;			/* a time or the name of a piece; the verb checks it */
	const char *positions;
	bool list, guard;

	/* clients, status, ping, restart-worker */
	const char *forget;
	bool summary;
	bool watch;
	bool check;
	bool serving;
	bool all;

	/* trim, which also has partition, apply and all; -1: not given */
	int64_t before_offset, before_ms;

	/* seek, which also has checkpoint, partition, since_ms and apply; NULL: not given. The verb checks them. */
	const char *seek_to, *seek_at_most;

	char *const *operands;		/* what is left of the command line */
	int32_t operand_count;
};

struct verb {
	const char *name;
	const char *operands;	/* "TOPIC [FILE...]" */
	const char *summary;
	const char *examples;
	unsigned bit;		/* in the option table's sets of verbs */
	int32_t operands_min, operands_max;
	int (*run)(const struct options *options);
};

enum { VERB_PRODUCE = 1, VERB_CONSUME = 2, VERB_REPLAY = 4, VERB_FOLLOW = 8, VERB_TOPICS = 16, VERB_PING = 32,
	VERB_DUMP = 64, VERB_VERIFY = 128, VERB_REPAIR = 256, VERB_TAIL = 512,
	VERB_STATUS = 1024, VERB_RESTART_WORKER = 2048, VERB_RELOAD = 4096, VERB_BACKUP = 8192, VERB_RESTORE = 16384,
	VERB_BENCH = 32768, VERB_CLIENTS = 65536, VERB_TRIM = 131072, VERB_SEEK = 262144,
	VERB_RANGED = VERB_CONSUME | VERB_REPLAY | VERB_FOLLOW,		/* readers with --from and --to */
	VERB_READERS = VERB_RANGED | VERB_TAIL,
	VERB_ONLINE = VERB_PRODUCE | VERB_READERS | VERB_TOPICS | VERB_PING | VERB_BENCH | VERB_SEEK,	/* those that talk to a broker's port */
	VERB_ORDERS = VERB_RESTART_WORKER | VERB_RELOAD | VERB_TRIM,
	VERB_CONTROL = VERB_STATUS | VERB_CLIENTS | VERB_ORDERS | VERB_BACKUP,	/* those that talk to its control socket */
	VERB_OFFLINE = VERB_DUMP | VERB_VERIFY | VERB_REPAIR, VERB_ALL = VERB_ONLINE | VERB_CONTROL | VERB_OFFLINE | VERB_RESTORE };

enum options_wish {
	OPTIONS_RUN,		/* *verb and *options are complete */
	OPTIONS_HELP,		/* of *verb, or of the program when that is NULL */
	OPTIONS_VERSION,
	OPTIONS_WRONG,		/* said on stderr */
};

/*
 * Reads the command line (argv is reordered: operands move to its front). `verbs` ends with a NULL name. The result
 * points into argv and the environment.
 */
enum options_wish options_read(int argc, char **argv, const struct verb *verbs, const struct verb **verb,
    struct options *options);

/* The options that `verb` (NULL: every verb) knows, a line each, on standard output. */
void options_print(const struct verb *verb);

const struct verb *options_find_verb(const struct verb *verbs, const char *name);

/* Without -b, takes the address from the environment or the default. */
void options_choose_address(struct options *options);

/* Does only a signal end this reader? */
static inline bool
options_is_endless(const struct options *options)
{
	return options->to == OPTIONS_TO_NEVER && options->count == INT64_MAX && options->until_ms < 0;
}

#endif
