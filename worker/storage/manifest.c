/* Reads and writes the manifest; see the format in manifest.h. */
#include "worker/storage/manifest.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/random.h>
#include <unistd.h>

#include "common/array.h"
#include "common/bytes.h"
#include "common/crc32c.h"
#include "worker/storage/file.h"
#include "worker/storage/syscalls.h"

enum { FORMAT_VERSION = 2, SUM_BYTES = 4, PIECE_ENTRIES = 512 };

static const uint8_t magic[] = { 'l', 'b', 'm', 'a', 'n', 'i', 'f', '\n' };

void
manifest_free(struct manifest *manifest)
{
	free(manifest->sealed);
	*manifest = (struct manifest){ .active_base = -1 };
}

int
manifest_add(struct manifest *manifest, const struct manifest_entry *entry)
{
	if (array_reserve(&manifest->sealed, &manifest->capacity, manifest->count + 1, sizeof(*entry)) == -1)
		return -1;
	manifest->sealed[manifest->count++] = *entry;
	return 0;
}

size_t
manifest_seek(const struct manifest *manifest, int64_t base)
{
	return array_seek(manifest->sealed, manifest->count, sizeof(*manifest->sealed), base);
}

int64_t
manifest_base_at(const struct manifest *manifest, size_t at)
{
	return at < manifest->count ? manifest->sealed[at].base : manifest->active_base;
}

/* ---- reading ---- */

static bool
has_valid_sum(const uint8_t *p, size_t bytes)
{
	return crc32c(p, bytes - SUM_BYTES) == bytes_get_u32(p + bytes - SUM_BYTES);
}

/* Leaves active_base at -1 if the header is damaged. */
static int
read_header(int fd, struct manifest *manifest)
{
	uint8_t p[MANIFEST_HEADER_BYTES];
	ssize_t n = segment_read(fd, p, sizeof(p), 0);

	if (n != MANIFEST_HEADER_BYTES || memcmp(p, magic, sizeof(magic)) != 0 || !has_valid_sum(p, sizeof(p)))
		return n == -1 ? -1 : 0;
	if (bytes_get_u32(p + 8) != FORMAT_VERSION || bytes_get_u32(p + 12) > RECORD_CRC32C) {
		errno = ENOTSUP;
		return -1;
	}
	if (bytes_get_i64(p + 32) < 0)
		return 0;
	manifest->format = (enum record_format)bytes_get_u32(p + 12);
	memcpy(manifest->identity, p + 16, MANIFEST_IDENTITY_BYTES);
	manifest->log_start = manifest->active_base = bytes_get_i64(p + 32);
	return 0;
}

/* A bad checksum counts as a torn append unless a later append follows it. */
static int
take_entry(struct manifest *manifest, const uint8_t *p, enum manifest_state *state)
{
	const struct manifest_entry entry = { bytes_get_i64(p), bytes_get_i64(p + 8), bytes_get_i64(p + 16), bytes_get_i64(p + 24),
		bytes_get_u32(p + 40) >> 1 };
	int64_t next_base = bytes_get_i64(p + 32);
	bool follows = manifest->count > 0 ? entry.base == manifest->active_base : entry.base <= manifest->log_start;

	if (!has_valid_sum(p, MANIFEST_ENTRY_BYTES)) {
		*state = MANIFEST_STALE;
	} else if (*state == MANIFEST_STALE) {
		*state = (bytes_get_u32(p + 40) & 1) != 0 ? MANIFEST_STALE : MANIFEST_DAMAGED;
	} else if (!follows || entry.base < 0 || entry.end <= entry.base || next_base < entry.end || entry.bytes < 0) {
		*state = MANIFEST_DAMAGED;
	} else {
		manifest->active_base = next_base;
		return manifest_add(manifest, &entry);
	}
	return 0;
}

static int
read_entries(int fd, struct manifest *manifest, enum manifest_state *state)
{
	uint8_t piece[PIECE_ENTRIES * MANIFEST_ENTRY_BYTES];
	ssize_t n = sizeof(piece);

	*state = MANIFEST_CURRENT;
	for (int64_t position = MANIFEST_HEADER_BYTES; n == sizeof(piece); position += n) {
		n = segment_read(fd, piece, sizeof(piece), position);
		if (n == -1)
			return -1;
		for (ssize_t at = 0; at + MANIFEST_ENTRY_BYTES <= n && *state != MANIFEST_DAMAGED; at += MANIFEST_ENTRY_BYTES)
			if (take_entry(manifest, piece + at, state) == -1)
				return -1;
	}
	if (manifest_base_at(manifest, manifest_seek(manifest, manifest->log_start)) != manifest->log_start)
		*state = MANIFEST_DAMAGED;
	if (*state == MANIFEST_CURRENT && n % MANIFEST_ENTRY_BYTES != 0)
		*state = MANIFEST_STALE;
	return 0;
}

static int
read_file(int dir_fd, const char *name, struct manifest *manifest, enum manifest_state *state)
{
	int fd = segment_open_regular(dir_fd, name, O_RDONLY);
	int done;

	*manifest = (struct manifest){ .active_base = -1 };
	*state = fd == -1 ? MANIFEST_ABSENT : MANIFEST_DAMAGED;
	if (fd == -1)
		return errno == ENOENT ? 0 : -1;
	done = read_header(fd, manifest);
	if (manifest->active_base != -1)
		done = read_entries(fd, manifest, state);
	if (done == -1)
		manifest_free(manifest);
	return file_close(fd, done);
}

int
manifest_read(int dir_fd, struct manifest *manifest, enum manifest_state *state)
{
	return read_file(dir_fd, MANIFEST_NAME, manifest, state);
}

int
manifest_read_outdated(int dir_fd, struct manifest *manifest)
{
	enum manifest_state state;

	return read_file(dir_fd, MANIFEST_OUTDATED_NAME, manifest, &state) == -1 && file_is_shortage(errno) ? -1 : 0;
}

/* ---- writing ---- */

int
manifest_write_header(int fd, const struct manifest *manifest)
{
	uint8_t header[MANIFEST_HEADER_BYTES];
	uint8_t *p = mempcpy(header, magic, sizeof(magic));

	p = bytes_put_u32(p, FORMAT_VERSION);
	p = bytes_put_u32(p, manifest->format);
	p = mempcpy(p, manifest->identity, MANIFEST_IDENTITY_BYTES);
	p = bytes_put_i64(p, manifest->log_start);
	bytes_put_u32(p, crc32c(header, sizeof(header) - SUM_BYTES));
	return segment_write(fd, header, sizeof(header), 0);
}

static uint8_t *
put_entry(uint8_t *to, const struct manifest *manifest, size_t at, bool continues)
{
	const struct manifest_entry *entry = &manifest->sealed[at];
	uint8_t *p = bytes_put_i64(to, entry->base);

	p = bytes_put_i64(p, entry->end);
	p = bytes_put_i64(p, entry->bytes);
	p = bytes_put_i64(p, entry->last_append_ms);
	p = bytes_put_i64(p, manifest_base_at(manifest, at + 1));
	p = bytes_put_u32(p, (uint32_t)entry->span_ms << 1 | (continues ? 1 : 0));
	return bytes_put_u32(p, crc32c(to, MANIFEST_ENTRY_BYTES - SUM_BYTES));
}

static int
write_entries(int fd, const struct manifest *manifest, size_t from, int64_t position, bool appends)
{
	uint8_t piece[PIECE_ENTRIES * MANIFEST_ENTRY_BYTES];

	for (size_t at = from; at < manifest->count; position += (int64_t)sizeof(piece)) {
		uint8_t *p = piece;

		for (; at < manifest->count && p < piece + sizeof(piece); at++)
			p = put_entry(p, manifest, at, appends && at > from);
		if (segment_write(fd, piece, (size_t)(p - piece), position) == -1)
			return -1;
	}
	return 0;
}

int
manifest_write_entries(int fd, const struct manifest *manifest, size_t from, int64_t position)
{
	return write_entries(fd, manifest, from, position, true);
}

int
manifest_write_whole(int fd, const struct manifest *manifest, size_t from)
{
	return manifest_write_header(fd, manifest) == -1 ? -1 : write_entries(fd, manifest, from, MANIFEST_HEADER_BYTES, false);
}

static int
write_temporary(int dir_fd, const struct manifest *manifest)
{
	int fd = segment_create_file(dir_fd, MANIFEST_TEMPORARY_NAME);

	if (fd == -1)
		return -1;
	file_copy_owner(fd, dir_fd);
	if (manifest_write_whole(fd, manifest, 0) == -1)
		return file_close(fd, -1);
	return file_close(fd, syscalls.fdatasync(fd));
}

/* If the file cannot be removed, the next start tries again. */
static int
remove_obsolete(int dir_fd, const char *name)
{
	if (faccessat(dir_fd, name, F_OK, 0) == -1 || syscalls.unlink(dir_fd, name) == -1)
		return 0;
	return syscalls.fsync(dir_fd);
}

int
manifest_write(int dir_fd, struct manifest *manifest)
{
	static const uint8_t none[MANIFEST_IDENTITY_BYTES];

	if (memcmp(manifest->identity, none, sizeof(none)) == 0 && getentropy(manifest->identity, sizeof(none)) == -1)
		return -1;
	if (write_temporary(dir_fd, manifest) == -1 || syscalls.rename(dir_fd, MANIFEST_TEMPORARY_NAME, MANIFEST_NAME) == -1) {
		int error = errno;

		syscalls.unlink(dir_fd, MANIFEST_TEMPORARY_NAME);
		errno = error;
		return -1;
	}
	if (syscalls.fsync(dir_fd) == -1)
		return -1;
	if (remove_obsolete(dir_fd, SEALED_LIST_NAME) == -1)
		return -1;
	return remove_obsolete(dir_fd, MANIFEST_OUTDATED_NAME);
}

int
manifest_set_aside(int dir_fd)
{
	if (syscalls.rename(dir_fd, MANIFEST_NAME, MANIFEST_OUTDATED_NAME) == -1 &&
	    syscalls.unlink(dir_fd, MANIFEST_NAME) == -1 && errno != ENOENT)
		return -1;
	return syscalls.fsync(dir_fd);
}
