/*
 * A worker's journal makes small appends to many logs durable with one flush. It holds copies of bytes that are written to
 * active segments but not flushed there. This module owns the format and writes it; recovery/journal_set.h reads it.
 *
 *   <data_dir>/worker-<N>.<broker id>.<random>.journal    header | frame | frame | ...    each padded to whole blocks
 *
 *   header   checksum | 8 bytes "lbjourn\n" | int32 version 2 | int64 generation | int64 bytes of the file
 *   frame    checksum | int32 bytes of the frame, without padding | int64 generation | entry | entry | ...
 *   entry    uint16 bytes of the name | name of the log's directory, with its NUL | 16 bytes identity | int8 record format |
 *            int8 flags | int64 base | int64 offset | int64 end offset | int64 position | int32 bytes | records | marks
 *   marks    uint16 count | count x (int64 offset | int64 ms), the time marks of the records; only with JOURNAL_HAS_MARKS
 *
 * Integers are big-endian. A checksum is the CRC-32C of the rest of its header or frame. Version 1 has no marks, and at most 8 MiB.
 *
 * The file is filled with zeros under its name plus ".tmp", so that later flushes change no metadata. A frame is one write and
 * one flush, and shares no block with another frame. Only frames of the header's generation count. The generation is random,
 * so a record cannot imitate a frame.
 */
#ifndef WORKER_JOURNAL_H
#define WORKER_JOURNAL_H

#include "common/journal_size.h"
#include "worker/storage/manifest.h"
#include "worker/storage/times.h"

#define JOURNAL_MAGIC "lbjourn\n"

enum {
	JOURNAL_VERSION = 2,
	JOURNAL_NAME_BYTES = 80,
	JOURNAL_BLOCK_BYTES = 4096,
	JOURNAL_HEADER_BYTES = 32,
	JOURNAL_FRAME_HEADER_BYTES = 16,
	JOURNAL_MARK_BYTES = 16,
	/* The limit for the records of one entry. Above it, writing them twice costs more than the journal saves. */
	JOURNAL_RECORDS_MAX_BYTES = 32 * 1024,
	JOURNAL_MIN_BYTES = 64 * 1024,
};

/* The flags of an entry. */
enum { JOURNAL_CONTINUES = 1, JOURNAL_HAS_MARKS = 2 };

struct journal_owner {
	uint64_t broker_id;	/* equal ids mean that each partition has the same worker */
	int32_t worker;
};

/* Whole records of one segment. */
struct journal_entry {
	const char *name;
	uint8_t identity[MANIFEST_IDENTITY_BYTES];
	enum record_format format;
	bool continues;		/* false: the segment is flushed up to `position`, so earlier entries are obsolete */
	int64_t base;
	int64_t offset, end_offset;
	int64_t position;
	size_t bytes;
	const uint8_t *records;
	struct times times;	/* the marks that cover the records; none if they are undated */
};

/* One thread at a time may use it. All functions but journal_add wait for the disk. */
struct journal {
	char name[JOURNAL_NAME_BYTES];
	int fd;
	int64_t file_bytes;
	int64_t generation;
	int64_t position;	/* of the next frame */
	int64_t used_bytes;	/* the file has only zeros after these */
	uint8_t *frame;		/* NULL: no file is open */
	size_t frame_bytes;
};

/* Durably creates an empty journal; `file_bytes` is a multiple of JOURNAL_MIN_BYTES. Returns 0, or -1 with errno and no file. */
int journal_create(struct journal *journal, int data_fd, const struct journal_owner *owner, int64_t file_bytes);

/* Copies the entry into the next frame. Returns false if the frame or the file has no room for it. */
bool journal_add(struct journal *journal, const struct journal_entry *entry);

/* Writes and flushes that frame. Returns 0, or -1 with errno: then nothing more may be written to the file. */
int journal_commit(struct journal *journal);

/* Durably drops all entries. Their segments must be flushed. Fails like journal_commit. */
int journal_reset(struct journal *journal);

/* After journal_reset: overwrites the dropped entries from the position `from` on with zeros. Fails like journal_commit. */
int journal_wipe(struct journal *journal, int64_t from);

/* Closes the journal, but does not remove its file. Idempotent. */
void journal_close(struct journal *journal);

/* Durably removes a journal whose segments are flushed. Returns 0, or -1 after logging a failure, which endangers no record. */
int journal_remove(int data_fd, const char *name);

#endif
