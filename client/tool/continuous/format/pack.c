/* See pack.h. */
#include "client/tool/continuous/format/pack.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <zstd_errors.h>

#include "common/bytes.h"
#include "common/durable.h"
#include "worker/storage/file.h"

enum { FORMAT_VERSION = 1, HEAD_BYTES = 6, WINDOW_LOG_MAX = 23, OUTPUT_BYTES = 64 * 1024, INPUT_BYTES = 256 * 1024 };

static const char magic[] = "logbroker";

/* ---- writing ---- */

static void
compress_bytes(struct pack *pack, const void *bytes, size_t size, ZSTD_EndDirective directive)
{
	ZSTD_inBuffer input = { bytes, size, 0 };
	uint8_t buffer[OUTPUT_BYTES];
	bool has_more = size > 0 || directive == ZSTD_e_end;

	pack->raw_bytes += (int64_t)size;
	while (pack->error == 0 && has_more) {
		ZSTD_outBuffer output = { buffer, sizeof(buffer), 0 };
		size_t left = ZSTD_compressStream2(pack->context, &output, &input, directive);

		if (ZSTD_isError(left))
			pack->error = ENOMEM;
		else if (output.pos > 0 && folder_write_gently(pack->fd, buffer, output.pos, pack->bytes) == -1)
			pack->error = errno;
		pack->bytes += (int64_t)output.pos;
		has_more = directive == ZSTD_e_end ? left > 0 : input.pos < size;
	}
}

static void
encode_entry(struct pack *pack, const struct pack_entry *entry)
{
	uint8_t head[HEAD_BYTES + sizeof(entry->numbers)] = { (uint8_t)entry->kind, PACK_NUMBERS };
	uint8_t *p = bytes_put_u32(head + 2, (uint32_t)entry->size);

	while (head[1] > 0 && entry->numbers[head[1] - 1] == 0)
		head[1]--;
	for (int i = 0; i < head[1]; i++)
		p = bytes_put_i64(p, entry->numbers[i]);
	compress_bytes(pack, head, (size_t)(p - head), ZSTD_e_continue);
	compress_bytes(pack, entry->payload, entry->size, ZSTD_e_continue);
}

static void
begin_pack(struct pack *pack)
{
	pack->context = ZSTD_createCCtx();
	pack->fd = pack->context == NULL ? -1 : folder_create_file(pack->folder, pack->temporary);
	if (pack->fd == -1) {
		pack->error = errno;
	} else {
		ZSTD_CCtx_setParameter(pack->context, ZSTD_c_compressionLevel, 1);
		ZSTD_CCtx_setParameter(pack->context, ZSTD_c_checksumFlag, 1);
	}
	encode_entry(pack, &(struct pack_entry){ PACK_VERSION, magic, strlen(magic), { FORMAT_VERSION } });
}

void
pack_put(struct pack *pack, const struct pack_entry *entry)
{
	if (pack->raw_bytes == 0)
		begin_pack(pack);
	encode_entry(pack, entry);
}

void
pack_put_text(struct pack *pack, enum pack_kind kind, const char *text)
{
	if (text != NULL && text[0] != '\0')
		pack_put(pack, &(struct pack_entry){ kind, text, strnlen(text, PACK_PAYLOAD_MAX_BYTES), { 0 } });
}

int
pack_finish(struct pack *pack, const char *name)
{
	int dir_fd = pack->folder->fd;

	pack_put(pack, &(struct pack_entry){ PACK_END, name, strlen(name), { 0 } });
	compress_bytes(pack, "", 0, ZSTD_e_end);
	ZSTD_freeCCtx(pack->context);
	if (pack->error == 0 && (durable_fsync(pack->fd) == -1 || renameat(dir_fd, pack->temporary, dir_fd, name) == -1))
		pack->error = errno;
	if (pack->fd != -1)
		close(pack->fd);
	if (pack->error == 0)
		return 0;
	unlinkat(dir_fd, pack->temporary, 0);
	errno = pack->error;
	return -1;
}

/* ---- reading ---- */

int
pack_refuse(void)
{
	errno = EBADMSG;
	return -1;
}

/* Returns fewer bytes only at the end of the frame, whose checksum is then verified. Returns -1 with errno. */
static ssize_t
expand_bytes(struct pack_reader *r, void *to, size_t size)
{
	ZSTD_outBuffer output = { to, size, 0 };

	while (output.pos < size && !r->frame_ended) {
		size_t left;

		/* zstd leaves the last byte of a frame unread while it has more output. */
		if (r->unread.pos == r->unread.size) {
			ssize_t n = segment_read(r->fd, r->input, INPUT_BYTES, r->position);

			if (n <= 0)
				return n == 0 ? pack_refuse() : -1;
			r->position += n;
			r->unread = (ZSTD_inBuffer){ r->input, (size_t)n, 0 };
		}
		left = ZSTD_decompressStream(r->context, &output, &r->unread);
		if (ZSTD_isError(left))
			return ZSTD_getErrorCode(left) == ZSTD_error_memory_allocation ? -1 : pack_refuse();
		r->frame_ended = left == 0;
	}
	return (ssize_t)output.pos;
}

static int
expand_exactly(struct pack_reader *r, void *to, size_t size)
{
	ssize_t n = expand_bytes(r, to, size);

	return n == (ssize_t)size ? 0 : n == -1 ? -1 : pack_refuse();
}

static int
decode_entry(struct pack_reader *r, struct pack_entry *entry)
{
	uint8_t head[HEAD_BYTES] = { 0 }, numbers[sizeof(entry->numbers)] = { 0 };

	if (expand_exactly(r, head, sizeof(head)) == -1)
		return -1;
	*entry = (struct pack_entry){ head[0], r->payload, bytes_get_u32(head + 2), { 0 } };
	if (head[1] > PACK_NUMBERS || entry->size > PACK_PAYLOAD_MAX_BYTES)
		return pack_refuse();
	if (expand_exactly(r, numbers, head[1] * sizeof(int64_t)) == -1)
		return -1;
	for (size_t i = 0; i < head[1]; i++)
		entry->numbers[i] = bytes_get_i64(numbers + i * sizeof(int64_t));
	r->payload[entry->size] = '\0';
	return expand_exactly(r, r->payload, entry->size);
}

/* Reads up to the checksum. Returns the bytes before it, or -1 with errno. */
static int64_t
skip_rest(struct pack_reader *r)
{
	int64_t skipped = 0;
	ssize_t n;

	while ((n = expand_bytes(r, r->payload, OUTPUT_BYTES)) > 0)
		skipped += n;
	return n == -1 ? -1 : skipped;
}

/* Only the checksum distinguishes a later version from damage. */
static int
check_version(struct pack_reader *r)
{
	struct pack_entry entry;

	if (decode_entry(r, &entry) == -1)
		return -1;
	if (entry.kind != PACK_VERSION || strcmp(entry.payload, magic) != 0)
		return pack_refuse();
	if (entry.numbers[0] == FORMAT_VERSION)
		return 0;
	if (skip_rest(r) != -1)
		errno = EPROTONOSUPPORT;
	return -1;
}

static int
read_entries(struct pack_reader *r, const char *name, int (*take)(void *, const struct pack_entry *), void *context)
{
	struct pack_entry entry;
	int64_t extra_bytes;

	if (check_version(r) == -1 || decode_entry(r, &entry) == -1)
		return -1;
	while (entry.kind != PACK_END)
		if ((take != NULL && take(context, &entry) == -1) || decode_entry(r, &entry) == -1)
			return -1;
	if (strcmp(entry.payload, name) != 0)
		return pack_refuse();
	extra_bytes = skip_rest(r);
	return extra_bytes > 0 ? pack_refuse() : (int)extra_bytes;
}

int
pack_read(struct pack_reader *r, int dir_fd, const char *name, int (*take)(void *, const struct pack_entry *), void *context)
{
	if (r->context == NULL && (r->context = ZSTD_createDCtx()) != NULL) {
		ZSTD_DCtx_setParameter(r->context, ZSTD_d_windowLogMax, WINDOW_LOG_MAX);
		r->input = malloc(INPUT_BYTES);
		r->payload = malloc(PACK_PAYLOAD_MAX_BYTES + 1);
	}
	errno = ENOMEM;
	if (r->input == NULL || r->payload == NULL)
		return -1;
	ZSTD_DCtx_reset(r->context, ZSTD_reset_session_only);
	*r = (struct pack_reader){ .context = r->context, .payload = r->payload, .input = r->input };
	r->fd = segment_open_regular(dir_fd, name, O_RDONLY);
	return r->fd == -1 ? -1 : file_close(r->fd, read_entries(r, name, take, context));
}

void
pack_free_reader(struct pack_reader *r)
{
	ZSTD_freeDCtx(r->context);
	free(r->input);
	free(r->payload);
}
