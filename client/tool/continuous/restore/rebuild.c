/* See rebuild.h. The functions for entries return 0, or -1 with errno. */
#include "client/tool/continuous/restore/rebuild.h"

#include <fcntl.h>
#include <stdio.h>

#include "client/shared/tool.h"
#include "client/tool/backup/copy.h"
#include "client/tool/backup/stored.h"
#include "common/array.h"
#include "worker/storage/index_file.h"
#include "worker/storage/segment.h"

/* A log begins with its name. */
static int
compare_names(const void *a, const void *b)
{
	return strverscmp(a, b);
}

static int
add_log(struct rebuild *r, const char *name)
{
	if (array_reserve(&r->logs, &r->capacity, r->count + 1, sizeof(*r->log)) == -1)
		return -1;
	for (r->log = &r->logs[r->count++]; r->log > r->logs && compare_names(r->log - 1, name) > 0; r->log--)
		r->log[0] = r->log[-1];
	*r->log = (struct rebuild_log){ .manifest.active_base = -1 };
	snprintf(r->log->name, sizeof(r->log->name), "%s", name);
	errno = EEXIST;
	return staging_create_log(r->staging, name, &r->directory) == TOOL_DONE ? 0 : -1;
}

static int
select_log(struct rebuild *r, const char *name)
{
	if (strlen(name) > NAME_MAX || !catalog_is_log_name(name))
		return pack_refuse();
	folder_close(&r->directory);
	r->log = r->count == 0 ? NULL : bsearch(name, r->logs, r->count, sizeof(*r->log), compare_names);
	if (r->log == NULL)
		return add_log(r, name);
	return folder_open(&r->directory, &r->staging->stage, name, O_NOFOLLOW) == TOOL_DONE ? 0 : -1;
}

static bool
has_segment(const struct manifest *manifest, int64_t base)
{
	return manifest_base_at(manifest, manifest_seek(manifest, base)) == base;
}

static int
create_segment(struct rebuild *r, int64_t base)
{
	char name[SEGMENT_NAME_BYTES];
	int fd;

	r->log->manifest.active_base = r->log->end = base;
	r->log->bytes = 0;
	segment_name(name, base);
	fd = folder_create_file(&r->directory, name);
	return fd == -1 ? -1 : close(fd);
}

/* Removes the files of the first `count` segments, which may include the active one. */
static int
remove_segments(const struct rebuild *r, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		int64_t base = manifest_base_at(&r->log->manifest, i);
		char name[SEGMENT_NAME_BYTES];

		segment_name(name, base);
		if (unlinkat(r->directory.fd, name, 0) == -1 || index_file_remove(r->directory.fd, base) == -1)
			return -1;
	}
	return 0;
}

static int
begin_log(struct rebuild *r, const struct pack_entry *entry)
{
	struct manifest *manifest = &r->log->manifest;
	int64_t start = entry->numbers[0], format = entry->numbers[1];

	if (entry->size != MANIFEST_IDENTITY_BYTES || start < r->log->end || (format != RECORD_PLAIN && format != RECORD_CRC32C))
		return pack_refuse();
	if (manifest->active_base != -1 && remove_segments(r, manifest->count + 1) == -1)
		return -1;
	memcpy(manifest->identity, entry->payload, MANIFEST_IDENTITY_BYTES);
	manifest->format = (enum record_format)format;
	manifest->log_start = start;
	manifest->count = 0;
	return create_segment(r, start);
}

static int
trim_log(struct rebuild *r, int64_t start)
{
	struct manifest *manifest = &r->log->manifest;
	size_t count = manifest_seek(manifest, start);

	if (count == 0 || !has_segment(manifest, start))
		return pack_refuse();
	if (remove_segments(r, count) == -1)
		return -1;
	manifest->log_start = start;
	manifest->count -= count;
	memmove(manifest->sealed, manifest->sealed + count, manifest->count * sizeof(*manifest->sealed));
	return 0;
}

static int
seal_segment(struct rebuild *r, const struct pack_entry *entry)
{
	struct rebuild_log *log = r->log;
	const int64_t *n = entry->numbers;
	const struct manifest_entry sealed = { log->manifest.active_base, log->end, log->bytes, n[1], n[2] };

	if (log->bytes == 0 || n[0] < log->end)
		return pack_refuse();
	if (manifest_add(&log->manifest, &sealed) == -1)
		return -1;
	return create_segment(r, n[0]);
}

static int
append_records(struct rebuild *r, const struct pack_entry *entry)
{
	struct rebuild_log *log = r->log;
	const uint8_t *records = entry->payload;
	int64_t modified_ns = entry->numbers[1];
	int fd;

	if (entry->numbers[0] != log->end || modified_ns < 0)
		return pack_refuse();
	for (size_t at = 0, bytes; at < entry->size; at += bytes) {
		if (record_check(log->manifest.format, records + at, entry->size - at, &bytes) != RECORD_VALID ||
		    log->end == INT64_MAX)
			return pack_refuse();
		log->end++;
	}
	fd = segment_open_file(r->directory.fd, log->manifest.active_base, O_WRONLY);
	if (fd == -1)
		return -1;
	if (segment_write(fd, records, entry->size, log->bytes) == -1 || folder_set_time(&r->directory, fd, modified_ns) == -1)
		return file_close(fd, -1);
	log->bytes += (int64_t)entry->size;
	return close(fd);
}

/* The broker checks the content of an index. */
static int
append_index(const struct rebuild *r, const struct pack_entry *entry)
{
	int64_t base = entry->numbers[0], position = entry->numbers[1];
	char name[SEGMENT_NAME_BYTES];
	int fd;

	if (!has_segment(&r->log->manifest, base))
		return pack_refuse();
	index_file_name(name, base);
	fd = position == 0 ? folder_create_file(&r->directory, name) : segment_open_regular(r->directory.fd, name, O_WRONLY);
	if (fd == -1)
		return errno == ENOENT ? pack_refuse() : -1;
	if (segment_file_bytes(fd) != position)
		return file_close(fd, pack_refuse());
	return file_close(fd, segment_write(fd, entry->payload, entry->size, position));
}

static int
change_log(struct rebuild *r, const struct pack_entry *entry)
{
	if (r->log == NULL || (r->log->manifest.active_base == -1 && entry->kind != PACK_BEGIN))
		return pack_refuse();
	switch (entry->kind) {
	case PACK_BEGIN:
		return begin_log(r, entry);
	case PACK_RECORDS:
		return append_records(r, entry);
	case PACK_SEAL:
		return seal_segment(r, entry);
	case PACK_TRIM:
		return trim_log(r, entry->numbers[0]);
	case PACK_INDEX:
		return append_index(r, entry);
	default:
		return pack_refuse();
	}
}

static int
take_text(char **text, const struct pack_entry *entry)
{
	free(*text);
	*text = strdup(entry->payload);
	return *text == NULL ? -1 : 0;
}

/* The first entry of a new log must begin it. */
static bool
awaits_begin(const struct rebuild *r)
{
	return r->log != NULL && r->log->manifest.active_base == -1;
}

static int
apply_entry(struct rebuild *r, const struct pack_entry *entry)
{
	switch (entry->kind) {
	case PACK_LOG:
		return awaits_begin(r) ? pack_refuse() : select_log(r, entry->payload);
	case PACK_FILE:
		return fileset_take_entry(&r->files, entry);
	case PACK_DELETE:
		fileset_remove(&r->files, entry->payload);
		return 0;
	case PACK_LACKS:
		return take_text(&r->lacks, entry);
	case PACK_NOTICES:
		return take_text(&r->notices, entry);
	default:
		return change_log(r, entry);
	}
}

static int
take_entry(void *context, const struct pack_entry *entry)
{
	struct rebuild *r = context;
	int done = apply_entry(r, entry);

	r->write_failed = done == -1 && errno != EBADMSG;
	return done;
}

static void
forget_piece(struct rebuild *r)
{
	free(r->lacks);
	free(r->notices);
	r->lacks = r->notices = NULL;
	r->log = NULL;
}

int
rebuild_apply(struct rebuild *r, struct pack_reader *reader, int dir_fd, const char *name)
{
	forget_piece(r);
	if (pack_read(reader, dir_fd, name, take_entry, r) == -1)
		return -1;
	return awaits_begin(r) ? pack_refuse() : 0;
}

/* ---- finishing ---- */

/* Lists a file of r->directory and sets its owner. An index may be missing. */
static int
list_file(const struct rebuild *r, struct catalog_dir *dir, const char *name)
{
	struct catalog_file file = { 0 };

	if (faccessat(r->directory.fd, name, F_OK, 0) == -1 && errno == ENOENT)
		return TOOL_DONE;
	snprintf(file.name, sizeof(file.name), "%s", name);
	return catalog_add_file(dir, &file) == TOOL_DONE ? staging_set_owner(r->staging, &r->directory, name) : TOOL_INTERNAL;
}

static int
finish_log(const struct rebuild *r, const struct rebuild_log *log, struct catalog_dir *dir)
{
	const struct manifest *manifest = &log->manifest;
	int fd = folder_create_file(&r->directory, MANIFEST_NAME), result;

	if (fd == -1 || file_close(fd, manifest_write_whole(fd, manifest, 0)) == -1)
		return folder_fail(&r->directory, "write", MANIFEST_NAME);
	dir->start = manifest->log_start;
	dir->end = log->end;
	result = list_file(r, dir, MANIFEST_NAME);
	for (size_t i = 0; result == TOOL_DONE && i <= manifest->count; i++) {
		char segment[SEGMENT_NAME_BYTES], index[SEGMENT_NAME_BYTES];

		dir->copied_bytes += i < manifest->count ? manifest->sealed[i].bytes : log->bytes;
		segment_name(segment, manifest_base_at(manifest, i));
		index_file_name(index, manifest_base_at(manifest, i));
		result = list_file(r, dir, segment) == TOOL_DONE ? list_file(r, dir, index) : TOOL_INTERNAL;
	}
	return result == TOOL_DONE ? staging_set_owner(r->staging, &r->directory, ".") : result;
}

static int
finish_own_file(const struct rebuild *r, const char *name, struct catalog_dir *dir)
{
	const struct fileset_file *file = fileset_find(&r->files, name);
	int fd;

	if (file == NULL)
		return TOOL_DONE;
	fd = folder_create_file(&r->directory, name);
	if (fd == -1 || file_close(fd, segment_write(fd, file->content, file->size, 0)) == -1)
		return folder_fail(&r->directory, "write", name);
	return list_file(r, dir, name);
}

/* Opens a log or "." as r->directory, and lists it. Returns NULL after an error. */
static struct catalog_dir *
enter_directory(struct rebuild *r, const char *name, struct catalog *catalog)
{
	struct catalog_dir *dir = catalog_add_dir(catalog, name, 0, 0);

	if (dir == NULL)
		tool_say("out of memory");
	folder_close(&r->directory);
	return folder_open(&r->directory, &r->staging->stage, name, O_NOFOLLOW) == TOOL_DONE ? dir : NULL;
}

int
rebuild_finish(struct rebuild *r, struct catalog *catalog)
{
	struct catalog_dir *dir = enter_directory(r, ".", catalog);
	int result = dir == NULL ? TOOL_INTERNAL : finish_own_file(r, FILESET_CONFIG, dir);

	if (result == TOOL_DONE)
		result = finish_own_file(r, FILESET_STEPS, dir);
	for (size_t i = 0; result == TOOL_DONE && i < r->count; i++) {
		dir = enter_directory(r, r->logs[i].name, catalog);
		result = dir == NULL ? TOOL_INTERNAL : finish_log(r, &r->logs[i], dir);
	}
	return result;
}

/* ---- keeping ---- */

/* Notes the size and the sum of a file of r->directory. */
static int
sum_file(const struct rebuild *r, struct catalog_file *file)
{
	struct copy copy = { .folder = &r->directory, .name = file->name };
	int result;

	copy.fd = segment_open_regular(r->directory.fd, file->name, O_RDONLY);
	if (copy.fd == -1)
		return folder_fail(&r->directory, "open", file->name);
	file->bytes = segment_file_bytes(copy.fd);
	result = copy_read(&copy, file->bytes);
	file->sum = copy.sum;
	close(copy.fd);
	return result;
}

static int
sum_directory(struct rebuild *r, struct catalog_dir *dir)
{
	int result;

	folder_close(&r->directory);
	result = folder_open(&r->directory, &r->staging->stage, dir->name, O_NOFOLLOW);
	for (size_t i = 0; result == TOOL_DONE && i < dir->count; i++)
		result = sum_file(r, &dir->files[i]);
	return result;
}

/* The catalog comes last, so a stage that has it is durable. */
int
rebuild_keep(struct rebuild *r, struct catalog *catalog, const char *piece)
{
	const struct folder *stage = &r->staging->stage;
	struct pack pack = { .folder = stage, .temporary = "kept.tmp" };
	struct fileset packed = { 0 };

	for (size_t i = 0; i < catalog->count; i++)
		if (sum_directory(r, &catalog->dirs[i]) != TOOL_DONE)
			return TOOL_INTERNAL;
	fileset_pack_changes(&packed, &r->files, &pack);
	fileset_clear(&packed);
	pack_put_text(&pack, PACK_LACKS, r->lacks);
	pack_put_text(&pack, PACK_NOTICES, r->notices);
	if (pack_finish(&pack, piece) == -1)
		return folder_fail(stage, "write", piece);
	return stored_flush(stage, catalog, STORED_IN_DATA) == TOOL_DONE ? catalog_write(catalog, stage) : TOOL_INTERNAL;
}

bool
rebuild_is_kept(const struct rebuild *r, const char *piece)
{
	int fd = r->staging->stage.fd;

	return fd != -1 && faccessat(fd, CATALOG_NAME, F_OK, 0) == 0 && (piece == NULL || faccessat(fd, piece, F_OK, 0) == 0);
}

int
rebuild_release(const struct rebuild *r)
{
	const struct folder *stage = &r->staging->stage;

	return unlinkat(stage->fd, CATALOG_NAME, 0) == 0 ? folder_flush(stage, ".") : folder_fail(stage, "remove", CATALOG_NAME);
}

/* The data directory may have a new owner by now. */
static int
resume_directory(struct rebuild *r, struct catalog_dir *dir)
{
	int result;

	folder_close(&r->directory);
	result = folder_open(&r->directory, &r->staging->stage, dir->name, O_NOFOLLOW);
	for (size_t i = 0; result == TOOL_DONE && i < dir->count; i++) {
		const struct catalog_file *file = &dir->files[i];

		if (segment_is_name(file->name))
			dir->copied_bytes += file->bytes;
		result = stored_read_file(&r->directory, file, NULL, NULL);
		if (result == TOOL_DONE)
			result = staging_set_owner(r->staging, &r->directory, file->name);
	}
	return result == TOOL_DONE && catalog_is_log(dir) ? staging_set_owner(r->staging, &r->directory, ".") : result;
}

int
rebuild_resume(struct rebuild *r, struct pack_reader *reader, struct catalog *catalog, const char *piece)
{
	const struct folder *stage = &r->staging->stage;
	int result = catalog_read(catalog, stage);

	if (rebuild_release(r) != TOOL_DONE)
		return TOOL_INTERNAL;
	if (result == TOOL_DONE && rebuild_apply(r, reader, stage->fd, piece) == -1)
		result = folder_fail(stage, "read", piece);
	for (size_t i = 0; result == TOOL_DONE && i < catalog->count; i++)
		result = resume_directory(r, &catalog->dirs[i]);
	if (result == TOOL_DONE)
		return TOOL_DONE;
	tool_say("cannot use the records that waited in %s; run this command again to fetch them anew", stage->path);
	return TOOL_INTERNAL;
}

void
rebuild_free(struct rebuild *r)
{
	forget_piece(r);
	for (size_t i = 0; i < r->count; i++)
		manifest_free(&r->logs[i].manifest);
	free(r->logs);
	folder_close(&r->directory);
	fileset_clear(&r->files);
}
