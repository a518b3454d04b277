/*
 * The manifest says which files belong to a log. This module owns its format. manifest_writer.h changes the manifest of a
 * running log, and recovery/survey.h compares it with the directory.
 *
 *   manifest   header | entry | entry | ...           integers are big-endian, checksums are CRC-32C
 *
 *   header     8 bytes "lbmanif\n" | int32 version 2 | int32 record format | 16 bytes identity | int64 log start | checksum
 *   entry      int64 base | int64 end | int64 bytes | int64 last append, ms | int64 base of the next segment |
 *              31 bits span, ms | 1 bit: one write appended this entry and the previous one | checksum
 *
 * Every version keeps the 44-byte header and its checksum, so that a reader can distinguish a later version or record format
 * from damage.
 *
 * Each entry is a sealed segment. The last entry names the active segment; without entries, the log start does. The entry before
 * the log start outlives its file, because it dates the removed records. Releases up to 2.0.0 drop it at times.
 *
 * A roll appends entries after the new segments and their names are durable, and flushes them before it ends. So the
 * directory can complete an append that a power cut tore. Retention overwrites the header, which lies in one sector, and
 * flushes it before it unlinks a file. Any other change replaces the file.
 */
#ifndef WORKER_MANIFEST_H
#define WORKER_MANIFEST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/record.h"

#define MANIFEST_NAME "manifest"
#define MANIFEST_TEMPORARY_NAME "manifest.tmp"
/* A manifest that a full disk has made outdated. Its log start is too low, and it may lack the newest segments. */
#define MANIFEST_OUTDATED_NAME "manifest.outdated"
/* Format 1 kept this file. Beside a manifest, it shows that an older version has run since. */
#define SEALED_LIST_NAME "sealed.list"

enum { MANIFEST_IDENTITY_BYTES = 16, MANIFEST_HEADER_BYTES = 44, MANIFEST_ENTRY_BYTES = 48 };

struct manifest_entry {
	int64_t base;
	int64_t end;		/* above base. Offsets from here to the next base are a loss that repair has accepted */
	int64_t bytes;		/* of the file, with any padding; 0: the range had no file when the manifest was built */
	int64_t last_append_ms;	/* by the wall clock */
	int64_t span_ms;	/* see times_measure_span; 0 if an earlier version wrote the entry, or a start built it */
};

struct manifest {
	uint8_t identity[MANIFEST_IDENTITY_BYTES];	/* random; all zeros until the manifest is first written */
	enum record_format format;
	int64_t log_start;		/* the base of an entry, or active_base. Entries below it await their removal */
	int64_t active_base;
	struct manifest_entry *sealed;	/* by base, without overlaps */
	size_t count;
	size_t capacity;
};

enum manifest_state {
	MANIFEST_CURRENT,
	MANIFEST_STALE,		/* a roll was interrupted, or an older version has run; no damage */
	MANIFEST_ABSENT,
	MANIFEST_DAMAGED,
};

/*
 * Reads the valid prefix of the file; active_base is -1 if there is none. A torn last append gives MANIFEST_STALE. Returns 0,
 * or -1 with errno and nothing to free; ENOTSUP means that a later version wrote the file.
 */
int manifest_read(int dir_fd, struct manifest *manifest, enum manifest_state *state);
void manifest_free(struct manifest *manifest);

/*
 * Reads the valid prefix of manifest.outdated. active_base is -1 if the file is absent or unreadable. Returns 0, or -1 with
 * errno and nothing to free if memory or descriptors are short.
 */
int manifest_read_outdated(int dir_fd, struct manifest *manifest);

/* Returns the size of a file with that many entries. */
static inline int64_t
manifest_bytes(size_t count)
{
	return MANIFEST_HEADER_BYTES + (int64_t)count * MANIFEST_ENTRY_BYTES;
}

/* Adds an entry after the others, in memory. Returns 0, or -1 with errno ENOMEM. */
int manifest_add(struct manifest *manifest, const struct manifest_entry *entry);

/* Returns the index of the first entry whose base is at least `base`, or the count. */
size_t manifest_seek(const struct manifest *manifest, int64_t base);

/* Returns the base of entry `at`, or active_base if `at` is the count. */
int64_t manifest_base_at(const struct manifest *manifest, size_t at);

/*
 * Replaces the file atomically and durably, then removes sealed.list and manifest.outdated. The segments and their names must be
 * durable already. Draws an identity if there is none. Root gives the file to the directory's owner. Returns 0, or -1 with errno.
 */
int manifest_write(int dir_fd, struct manifest *manifest);

/* Durably renames the file to manifest.outdated, or removes it if the rename fails. Returns 0, or -1 with errno. */
int manifest_set_aside(int dir_fd);

/* Writes the header and the entries from index `from` on to an empty file, without a flush. Returns 0, or -1 with errno. */
int manifest_write_whole(int fd, const struct manifest *manifest, size_t from);

/* Overwrite the header, or add the entries from index `from` on as one append, without a flush. Return 0, or -1 with errno. */
int manifest_write_header(int fd, const struct manifest *manifest);
int manifest_write_entries(int fd, const struct manifest *manifest, size_t from, int64_t position);

#endif
