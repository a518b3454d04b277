/*
 * Tells a missing log from a new one, by the list in TOPICS_KNOWN_NAME, and words the advice. Changes nothing; supervisor/known.h
 * writes the list.
 */
#ifndef WORKER_MISSING_H
#define WORKER_MISSING_H

#include <stddef.h>

struct journal_entry;
struct recovery;

/* Returns 1 if the log `name` has been open in this data directory, 0 if not, or -1 with errno. */
int missing_is_listed(int data_fd, const char *name);

/*
 * Appends to the text in `to` how to bring the log back, and the command that accepts its loss. `data_dir` comes from quote_escape.
 * At least one of the flags must be set.
 */
void missing_advise(char *to, size_t size, const char *data_dir, const char *name, bool is_listed, bool has_journal);

/* For a directory without a log. Returns 0 if a new log may begin there, and otherwise refuses as in refuse.h. */
[[nodiscard]] int missing_check(struct recovery *r);

/* Refuses a directory without a log, because the journal `file` has this run for it. Returns -1. */
int missing_refuse_run(struct recovery *r, const struct journal_entry *run, const char *file);

#endif
