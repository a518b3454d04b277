/*
 * A checkpoint: how far somebody has read a topic, kept in a file. The file is replaced as a whole (written beside it,
 * forced, renamed, the directory forced), so whatever happens it holds an old position or a new one. While it is open here
 * nobody else can open it: two readers with one checkpoint would overwrite each other's positions.
 */
#ifndef CLIENT_CHECKPOINT_H
#define CLIENT_CHECKPOINT_H

#include <stdbool.h>
#include <stdint.h>

#include <logbroker.h>

#include "client/shared/position.h"
#include "client/shared/tool.h"

enum { CHECKPOINT_PARTITION_MAX = 99998 };

struct checkpoint_position {
	int64_t next;			/* the next offset to read; -1: none is kept */
	struct lb_fingerprint last;	/* of the record before it, if known */
	struct lb_fingerprint saved;	/* the same for the position in the file */
};

struct checkpoint {
	const char *path;	/* as the user gave it */
	char *target;		/* of the symbolic link at that path, or NULL */
	int fd;			/* the file's, locked; -1: only read */
	char topic[LB_TOPIC_NAME_MAX + 1];
	struct checkpoint_position *positions;	/* by partition */
	int32_t count;		/* of them */
	char *selection;	/* the partitions that the job reads (selection.h); NULL: all */
	int64_t since_ms;	/* the time in FILE.since, once it was read or saved; -1: there is no such note */
	char *http_text;	/* NULL unless the file holds an HTTP position; follower.h then sets the topic and the positions */
	struct position http;	/* that text, decoded; or the places of a directory */
	bool is_directory;	/* see shares.h */
};

/*
 * Reads the file. topic NULL: whatever topic it is of; otherwise one of another topic is refused. A file that is not there is
 * an empty checkpoint only with a topic. Returns an enum tool_exit, having said what is wrong; to be closed in any case.
 */
int checkpoint_read(struct checkpoint *checkpoint, const char *path, const char *topic);
/* The same, to be saved: locks it, and saves it, so that what would fail later fails now. Refuses an HTTP position. */
int checkpoint_open(struct checkpoint *checkpoint, const char *path, const char *topic);
/* Like checkpoint_read, but locks the file first. Writes nothing. */
int checkpoint_lock(struct checkpoint *checkpoint, const char *path, const char *topic);
/* Adds FILE.fingerprints to a checkpoint that was only read or locked. Returns an enum tool_exit. */
int checkpoint_read_fingerprints(struct checkpoint *checkpoint, struct tool_reason *reason);
/* Notes a selection (NULL: all) beside an open checkpoint. Returns an enum tool_exit. */
int checkpoint_select(struct checkpoint *checkpoint, const char *selection);
/* Notes durably beside an open checkpoint at which time its job began; -1 removes the note. Returns an enum tool_exit. */
int checkpoint_save_since(struct checkpoint *checkpoint, int64_t since_ms);
void checkpoint_close(struct checkpoint *checkpoint);

/* The file that a save replaces, and beside which the locks and notes are. */
static inline const char *
checkpoint_file(const struct checkpoint *checkpoint)
{
	return checkpoint->target != NULL ? checkpoint->target : checkpoint->path;
}

/* -1: none is kept. */
int64_t checkpoint_get(const struct checkpoint *checkpoint, int32_t partition);
/* Where the job goes on: at its position, or else at the log start of a selected partition. -1: it has neither. */
int64_t checkpoint_resume_offset(const struct checkpoint *checkpoint, const struct lb_partition_metadata *partition);
/* Returns 0, or -1 (out of memory, said). */
int checkpoint_set(struct checkpoint *checkpoint, int32_t partition, int64_t next);
/* Like checkpoint_set, to the offset after a record that was read. */
int checkpoint_set_after(struct checkpoint *checkpoint, int32_t partition, const struct lb_fingerprint *last);
/* Like checkpoint_set, with the place's offset and fingerprint. */
int checkpoint_set_place(struct checkpoint *checkpoint, const struct place *place);
/* Does the partition have an offset, or a place that is a time? */
static inline bool
checkpoint_holds(const struct checkpoint *checkpoint, int32_t partition)
{
	return checkpoint_get(checkpoint, partition) >= 0 || position_find(&checkpoint->http, partition) != NULL;
}
/* Does it keep any position? */
bool checkpoint_is_empty(const struct checkpoint *checkpoint);
/* Has a run saved positions without a selection? A partition that the file lacks was then probably added later. */
bool checkpoint_has_read_all(const struct checkpoint *checkpoint);
/* Saves the positions, or http_text if it is set. Returns 0, or -1, having said why. */
int checkpoint_save(struct checkpoint *checkpoint);

#endif
