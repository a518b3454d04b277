/* Reads journals (storage/journal.h) into memory and sorts their records by log. Changes nothing and logs nothing. */
#ifndef WORKER_JOURNAL_SET_H
#define WORKER_JOURNAL_SET_H

#include "common/bytes.h"
#include "worker/storage/journal.h"

struct journal_file {
	char name[JOURNAL_NAME_BYTES];
	int64_t damage_position;	/* -1 = none. A bad last frame is a torn write, not damage */
	bool is_shared;			/* the partitions had other workers then, so each worker reads this file */
	bool is_borrowed;		/* another worker owns the file, and may be writing to it */
	bool is_needed;			/* the last sweep (replay.h) has kept the file, because of the run `needed_run` */
	size_t needed_run;		/* index in `runs` */
	uint8_t *content;		/* the names and records of its runs */
};

/* Adjacent entries of a log, joined. A file has one run for each log, unless damage splits it. */
struct journal_run {
	struct journal_entry entry;	/* the run owns its times */
	size_t file;			/* index in `files` */
	char *new_name;			/* entry.name if the log's directory was renamed or the records are dropped, else NULL */
	bool is_stray;			/* no directory has the run's identity */
	struct bytes_reader marks;	/* only until the entry is joined */
};

/* A zeroed set is empty. */
struct journal_set {
	struct journal_file *files;
	size_t file_count, file_capacity;
	struct journal_run *runs;	/* by name, base and position */
	size_t run_count, run_capacity;
	int error;			/* errno of a failed read; the set is then empty. ENOTSUP: from a later version */
	char unread[JOURNAL_NAME_BYTES];	/* with an error: the file, or "." */
};

/*
 * Reads the journals of a data directory. With a `reader`, leaves out those of other workers with its broker id: they hold none
 * of its partitions. A journal that a worker writes meanwhile may look damaged. Each run gets the name of the directory that now
 * has its identity. Returns 0, or -1 with set->error.
 */
int journal_set_read(struct journal_set *set, int data_fd, const struct journal_owner *reader);

/* The same, but borrows what it can read of the other workers' journals. A renamed log may have come from one of those workers. */
int journal_set_read_all(struct journal_set *set, int data_fd, const struct journal_owner *reader);

/* Reads one file, and keeps the names of its runs. */
int journal_set_read_file(struct journal_set *set, int data_fd, const char *name);

/* Frees the records, and keeps only what a later sweep needs. Empties the set if no file is needed, or if memory is short. */
void journal_set_drop_records(struct journal_set *set);

void journal_set_free(struct journal_set *set);

/* Returns the first run of the log `name`, or the one after `previous`; NULL if there is none. */
const struct journal_run *journal_set_next(const struct journal_set *set, const char *name, const struct journal_run *previous);

#endif
