/*
 * Reports a checkpoint's name and saved positions to the broker, for `logbroker clients` and the status. A thread with a connection
 * of its own sends them, so a long command does not stop the reports, and a silent broker does not stop the reader. No failure
 * here affects the reader, and none prints a message.
 */
#ifndef CLIENT_REPORTER_H
#define CLIENT_REPORTER_H

#include "client/tool/positions/checkpoint.h"
#include "common/codec.h"

struct reporter;

/* Who reports, and where. reporter_start copies the strings. */
struct reporter_source {
	const char *address;
	const char *selection;		/* see selection.h */
	char name[CODEC_READER_NAME_MAX + 1];
	bool follows;			/* the reader has no end */
};

/*
 * Sets the name from the checkpoint's absolute path: /srv/job/pos is srv.job.pos. If the name cannot hold the path exactly, it
 * is a hash and the path's end.
 */
void reporter_choose_name(struct reporter_source *source, const char *path);

/* The checkpoint must equal its file, here and in reporter_note_save. Returns NULL if it fails; the other calls accept that. */
struct reporter *reporter_start(const struct reporter_source *source, const struct checkpoint *checkpoint);
void reporter_note_save(struct reporter *reporter, const struct checkpoint *checkpoint);

/* Sends the last positions and frees the reporter. Waits for at most a quarter of a second. */
void reporter_finish(struct reporter *reporter);

#endif
