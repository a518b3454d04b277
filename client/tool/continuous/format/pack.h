/*
 * Writes and reads a pack: a sequence of entries in one zstd frame. Pieces and the writer's state are packs.
 * client/tool/continuous/README has the format. This module does not know what the entries mean, and prints nothing.
 */
#ifndef CLIENT_PACK_H
#define CLIENT_PACK_H

#include <zstd.h>

#include "client/tool/backup/folder.h"

enum { PACK_NUMBERS = 16, PACK_PAYLOAD_MAX_BYTES = 8 * 1024 * 1024 };

enum pack_kind {
	PACK_VERSION = 'V', PACK_END = 'E',
	/* in pieces */
	PACK_LOG = 'L', PACK_BEGIN = 'B', PACK_RECORDS = 'R', PACK_SEAL = 'S', PACK_TRIM = 'T', PACK_INDEX = 'I',
	PACK_FILE = 'F', PACK_DELETE = 'D', PACK_LACKS = 'M', PACK_NOTICES = 'N',
	/* in the state */
	PACK_WRITER = 'w', PACK_SERIES = 's', PACK_TRACK = 't', PACK_RETIRED = 'r',
};

struct pack_entry {
	enum pack_kind kind;
	const void *payload;	/* the reader adds a zero byte */
	size_t size;
	int64_t numbers[PACK_NUMBERS];
};

/* The owner sets the first two members and zeroes the rest. The first entry creates the file. */
struct pack {
	const struct folder *folder;
	const char *temporary;
	int64_t raw_bytes, bytes;	/* before and after compression */
	int error;			/* the first errno; nothing is written after it */
	int fd;
	ZSTD_CCtx *context;
};

void pack_put(struct pack *pack, const struct pack_entry *entry);
/* Leaves out a text that is NULL or empty, and cuts one that is too long. */
void pack_put_text(struct pack *pack, enum pack_kind kind, const char *text);

/* Ends and flushes the file, and renames it. Does not flush the directory. Returns 0, or -1 with errno and no file. */
int pack_finish(struct pack *pack, const char *name);

/* Buffers that serve many packs. The owner zeroes a new reader. */
struct pack_reader {
	ZSTD_DCtx *context;
	uint8_t *payload, *input;
	ZSTD_inBuffer unread;
	int fd;
	int64_t position;
	bool frame_ended;
};

/*
 * Passes each entry to `take`, which may be NULL. The checksum comes last, so `take` may see damaged entries. Both return 0, or
 * -1 with errno. EBADMSG: the pack is damaged, or had another name. EPROTONOSUPPORT: a later version wrote it.
 */
int pack_read(struct pack_reader *reader, int dir_fd, const char *name, int (*take)(void *, const struct pack_entry *),
    void *context);
void pack_free_reader(struct pack_reader *reader);

/* Returns -1 with errno EBADMSG. */
int pack_refuse(void);

#endif
