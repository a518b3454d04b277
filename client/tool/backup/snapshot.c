/* See snapshot.h. The log's manifest names the segments. Only retention changes their durable records. */
#include "client/tool/backup/snapshot.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "client/tool/backup/copy.h"
#include "client/tool/backup/source.h"
#include "client/tool/backup/stored.h"
#include "worker/storage/index_file.h"
#include "worker/storage/manifest.h"
#include "worker/storage/scan.h"
#include "worker/storage/segment.h"

enum { OVERTAKEN = -1 };	/* a result: retention has removed the segment */

static void
format_identity(const struct manifest *manifest, char *to)
{
	for (size_t i = 0; i < MANIFEST_IDENTITY_BYTES; i++)
		snprintf(to + 2 * i, 3, "%02x", manifest->identity[i]);
}

bool
snapshot_has_origin(const struct catalog_dir *dir, int data_fd)
{
	int fd = openat(data_fd, dir->name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	char identity[CATALOG_WORD_BYTES] = "";
	struct manifest manifest;

	if (fd == -1)
		return false;
	if (source_read_manifest(fd, &manifest) == 0 || manifest_read_outdated(fd, &manifest) == 0) {
		format_identity(&manifest, identity);
		manifest_free(&manifest);
	}
	close(fd);
	return strcmp(identity, dir->identity) == 0;
}

static int
report_unreadable(const struct snapshot *s, const char *name)
{
	if (errno != ENOENT && errno != EBADMSG) {
		folder_fail(&s->from, "read", name);
		return TOOL_PARTLY;
	}
	if (errno == ENOENT && strcmp(name, MANIFEST_NAME) == 0)
		tool_say("%s/%s is missing; check the free disk space, then run logbroker restart-worker --all", s->from.path,
		    name);
	else
		tool_say("%s/%s is %s; run logbroker verify %s", s->from.path, name,
		    errno == ENOENT ? "missing" : "damaged", s->from.path);
	return TOOL_CORRUPTION;
}

static int
report_other_log(const struct snapshot *s)
{
	tool_say("%s does not continue its backup: the log was replaced or repaired, or its manifest was rebuilt; back up to a new "
	    "directory. Only if you no longer need the old records, remove %s to give up the old copy", s->from.path, s->to.path);
	return TOOL_RANGE;
}

static int
report_difference(const struct snapshot *s, const char *name)
{
	tool_say("%s/%s does not continue its backup: the log is damaged or was restored; run logbroker verify %s. Keep %s, which "
	    "may be the only good copy, and back up to a new directory", s->from.path, name, s->from.path, s->to.path);
	return TOOL_RANGE;
}

/* Returns true if the source has a damaged record in the part that was read. */
static bool
report_damage(struct snapshot *s, const struct copy *copy)
{
	char advice[PATH_MAX + 128];

	snprintf(advice, sizeof(advice), "run logbroker verify %s%s", s->from.path,
	    s->options->keep_damaged ? "" : ". With --keep-damaged, backup also copies damaged records, but never over good ones");
	if (!copy_report_damage(copy, advice))
		return false;
	s->damaged = true;
	return true;
}

enum earlier_copy {
	EARLIER_ABSENT,
	EARLIER_SPOILED,	/* the copy is damaged */
	EARLIER_PREFIX,		/* the source must be compared with the copy */
	EARLIER_CURRENT,
};

/* `old` may be NULL. Earlier versions did not verify records, so a copy with the right sum can still have damaged ones. */
static enum earlier_copy
examine_earlier(const struct snapshot *s, const struct catalog_file *old, const struct catalog_file *file,
    const struct records *records)
{
	struct records checked = records != NULL ? *records : (struct records){ 0 };
	char stored[CATALOG_STORED_BYTES];
	struct stat st;
	bool unchanged;

	if (old == NULL || fstatat(s->to.fd, catalog_stored_name(old, stored), &st, AT_SYMLINK_NOFOLLOW) == -1)
		return EARLIER_ABSENT;
	unchanged = old->bytes == file->bytes && old->modified_ns == file->modified_ns;
	if (!unchanged && file->run != 0)
		return EARLIER_ABSENT;	/* the new copy gets another name */
	if (s->options->quick ? st.st_size < old->bytes :
	    stored_read_file(&s->to, old, NULL, unchanged && records != NULL ? &checked : NULL) != TOOL_DONE)
		return EARLIER_SPOILED;
	return unchanged && checked.damage == NULL ? EARLIER_CURRENT : EARLIER_PREFIX;
}

/* A segment must begin with the bytes that were copied before. */
static int
compare_prefix(struct snapshot *s, struct copy *copy, const struct catalog_file *old, const struct catalog_file *file)
{
	if (old->bytes <= file->bytes && copy_read(copy, old->bytes) != TOOL_DONE)
		return TOOL_CORRUPTION;
	if (copy->position == old->bytes && copy->sum == old->sum)
		return TOOL_DONE;
	return report_damage(s, copy) ? TOOL_CORRUPTION : report_difference(s, file->name);
}

/*
 * Replaces a segment's copy that has other hard links with a file of the same bytes, so that an append changes only this backup.
 * The previous list names those bytes, so they are flushed before the rename.
 */
static int
unshare_copy(const struct snapshot *s, struct copy source, const struct catalog_file *old)
{
	const char *temporary = CATALOG_SEGMENT_TEMPORARY_NAME;
	struct stat st;
	int result;

	if (fstatat(s->to.fd, old->name, &st, AT_SYMLINK_NOFOLLOW) == -1)
		return folder_fail(&s->to, "read", old->name);
	if (st.st_nlink <= 1)
		return TOOL_DONE;
	result = copy_write(&source, old->bytes, &s->to, temporary, old->modified_ns);
	if (result == TOOL_DONE)
		result = source.sum == old->sum ? folder_flush(&s->to, temporary) : report_difference(s, old->name);
	if (result == TOOL_DONE && renameat(s->to.fd, temporary, s->to.fd, old->name) == -1)
		result = folder_fail(&s->to, "replace", old->name);
	return result;
}

/* Copies the file from the present position on, and lists it. */
static int
copy_rest(struct snapshot *s, struct copy *copy, struct catalog_file *file)
{
	char stored[CATALOG_STORED_BYTES];
	int result;

	if (file->run == 0)
		s->dir->copied_bytes += file->bytes - copy->position;
	result = copy_write(copy, file->bytes, &s->to, catalog_stored_name(file, stored), file->modified_ns);
	if (result != TOOL_DONE)
		return result;
	if (copy->records != NULL)
		records_finish(copy->records);
	if (report_damage(s, copy) && !s->options->keep_damaged)
		return TOOL_CORRUPTION;
	file->sum = copy->sum;
	return catalog_add_file(s->dir, file);
}

/* Brings the backup's copy of an open file up to date, and lists it. `records` describes a segment, and is NULL for other files. */
static int
update_file(struct snapshot *s, const struct copy *copy, struct catalog_file *file, const struct records *records)
{
	const struct catalog_file *old = catalog_find_file(s->previous, file->name);
	enum earlier_copy earlier = examine_earlier(s, old, file, records);
	struct records checked = records != NULL ? *records : (struct records){ 0 };
	struct copy rest = *copy;
	int result;

	if (earlier == EARLIER_CURRENT)
		return catalog_add_file(s->dir, old);
	rest.records = records != NULL ? &checked : NULL;
	if (records != NULL && earlier != EARLIER_ABSENT && (result = compare_prefix(s, &rest, old, file)) != TOOL_DONE)
		return result;
	if (earlier == EARLIER_SPOILED) {
		tool_say("replacing the damaged copy of %s in %s", file->name, s->to.path);
		rest.position = rest.sum = 0;
		if (records != NULL)
			checked = *records;
	}
	if (rest.position > 0 && (result = unshare_copy(s, *copy, old)) != TOOL_DONE)
		return result;
	return copy_rest(s, &rest, file);
}

/* Opens the source, and notes its size and time. Returns 0, or -1 with errno. */
static int
open_source(struct copy *copy, struct catalog_file *file)
{
	struct stat st;

	copy->fd = segment_open_regular(copy->folder->fd, copy->name, O_RDONLY);
	if (copy->fd == -1)
		return -1;
	if (fstat(copy->fd, &st) == -1) {
		close(copy->fd);
		return -1;
	}
	file->bytes = st.st_size;
	file->modified_ns = file_modified_ns(&st);
	return 0;
}

int
snapshot_take_file(struct snapshot *s, const char *source, const char *name)
{
	struct catalog_file file = { .run = s->run };
	struct copy copy = { .folder = &s->from, .name = source };
	int result;

	if (open_source(&copy, &file) == -1) {
		if (errno == ENOENT)
			return TOOL_DONE;
		tool_say("cannot read %s%s%s: %s", *source == '/' ? "" : s->from.path, *source == '/' ? "" : "/", source,
		    tool_explain(errno));
		return TOOL_PARTLY;
	}
	snprintf(file.name, sizeof(file.name), "%s", name);
	result = update_file(s, &copy, &file, NULL);
	close(copy.fd);
	return result;
}

static int
take_index(struct snapshot *s, int64_t base)
{
	char name[SEGMENT_NAME_BYTES];

	index_file_name(name, base);
	return snapshot_take_file(s, name, name);
}

/* Retention raises the log start in the manifest before it removes a file. */
static int
open_segment(const struct snapshot *s, int64_t base, struct copy *copy, struct catalog_file *file)
{
	struct manifest now;
	bool overtaken;

	segment_name(file->name, base);
	*copy = (struct copy){ .folder = &s->from, .name = file->name };
	if (open_source(copy, file) == 0)
		return TOOL_DONE;
	if (errno != ENOENT)
		return report_unreadable(s, file->name);
	if (source_read_manifest(s->from.fd, &now) == -1)
		return report_unreadable(s, MANIFEST_NAME);
	overtaken = now.log_start > base;
	manifest_free(&now);
	errno = ENOENT;
	return overtaken ? OVERTAKEN : report_unreadable(s, file->name);
}

static int
take_sealed(struct snapshot *s, const struct manifest_entry *entry, enum record_format format)
{
	const struct records records = { .format = format, .offset = entry->base, .end = entry->end };
	struct catalog_file file = { 0 };
	struct copy copy;
	int result = take_index(s, entry->base);

	if (result != TOOL_DONE || (result = open_segment(s, entry->base, &copy, &file)) != TOOL_DONE)
		return result;
	errno = EBADMSG;
	if (file.bytes > entry->bytes && entry->bytes > 0)
		file.bytes = scan_content_end(copy.fd, entry->bytes, file.bytes);	/* extra zeros are unused space */
	result = file.bytes == entry->bytes ? update_file(s, &copy, &file, &records) : report_unreadable(s, file.name);
	close(copy.fd);
	return result;
}

/*
 * Copies the active segment's index, and sets the end of `segment` to the recovery point. The segment's copy must reach the
 * recovery point in the copied index. That point only rises, so it is safe to read it after the index was copied.
 */
static int
take_active_index(struct snapshot *s, struct segment *segment)
{
	size_t count = s->dir->count;
	int result = take_index(s, segment->base);
	struct index_file index;

	if (index_file_read(s->from.fd, segment->base, segment->format, NULL, &index, NULL) == 0) {
		segment->end = index.point.end;
		segment->bytes = index.point.position;
	} else {
		s->dir->count = count;
	}
	return result;
}

/* Copies only durable records: later ones may be incomplete, or lose their offsets in a power cut. */
static int
take_active(struct snapshot *s, const struct manifest *manifest)
{
	struct segment segment = { .format = manifest->format, .base = manifest->active_base, .end = manifest->active_base };
	struct records records = { .format = manifest->format, .offset = manifest->active_base };
	struct catalog_file file = { 0 };
	struct copy copy;
	int result;

	index_init(&segment.index, INT64_MAX / 2);
	result = take_active_index(s, &segment);
	if (result == TOOL_DONE && (result = open_segment(s, segment.base, &copy, &file)) == TOOL_DONE) {
		segment.fd = copy.fd;
		if (segment_walk(&segment, file.bytes, s->dir->end) == 0)
			errno = EBADMSG;	/* the error to report if the file ends early */
		file.bytes = segment.bytes;
		records.end = segment.end;
		result = segment.end < s->dir->end ? report_unreadable(s, file.name) : update_file(s, &copy, &file, &records);
		s->dir->end = segment.end;
		close(copy.fd);
	}
	index_free(&segment.index);
	return result;
}

/* Writes a manifest of the copied segments, which begin with entry `first`. The entry before it dates the removed records. */
static int
write_manifest(struct snapshot *s, struct manifest manifest, size_t first)
{
	struct catalog_file file = { .name = MANIFEST_NAME, .run = s->run };
	char stored[CATALOG_STORED_BYTES];
	struct copy copy = { .folder = &s->to, .name = catalog_stored_name(&file, stored) };
	int fd = folder_create_file(&s->to, stored), result;

	if (fd == -1)
		return folder_fail(&s->to, "create", stored);
	s->dir->start = manifest.log_start = manifest_base_at(&manifest, first);
	result = manifest_write_whole(fd, &manifest, first > 0 ? first - 1 : 0);
	if (close(fd) == -1 || result == -1 || open_source(&copy, &file) == -1)
		return folder_fail(&s->to, "write", stored);
	result = copy_read(&copy, file.bytes);
	close(copy.fd);
	file.sum = copy.sum;
	return result == TOOL_DONE ? catalog_add_file(s->dir, &file) : TOOL_INTERNAL;
}

/* Only retention may remove a segment from the backup. */
static int
check_previous(const struct snapshot *s, const struct manifest *manifest)
{
	if (s->previous == NULL)
		return TOOL_DONE;
	if (strcmp(s->previous->identity, s->dir->identity) != 0)
		return report_other_log(s);
	for (size_t i = 0; i < s->previous->count; i++) {
		const struct catalog_file *file = &s->previous->files[i];
		int64_t base = file->run == 0 && file->bytes > 0 ? segment_parse_base(file->name) : -1;

		if (base >= manifest->log_start && manifest_base_at(manifest, manifest_seek(manifest, base)) != base)
			return report_difference(s, file->name);
	}
	return TOOL_DONE;
}

/* Copies the active segment first, so that retention cannot overtake the whole copy. */
static int
take_segments(struct snapshot *s, const struct manifest *manifest)
{
	int result = take_active(s, manifest);
	size_t first = manifest_seek(manifest, manifest->log_start), active_files = s->dir->count;

	for (size_t i = first; result == TOOL_DONE && i < manifest->count; i++) {
		result = take_sealed(s, &manifest->sealed[i], manifest->format);
		if (result == OVERTAKEN) {
			s->dir->count = active_files;
			first = i + 1;
			result = TOOL_DONE;
		}
	}
	return result == TOOL_DONE ? write_manifest(s, *manifest, first) : result;
}

int
snapshot_take_log(struct snapshot *s)
{
	int64_t wanted_start = s->dir->start;
	struct manifest manifest;
	int result;

	do {
		if (source_read_manifest(s->from.fd, &manifest) == -1)
			return report_unreadable(s, MANIFEST_NAME);
		s->dir->count = 0;
		s->plain = manifest.format == RECORD_PLAIN;
		format_identity(&manifest, s->dir->identity);
		result = check_previous(s, &manifest);
		if (result == TOOL_DONE)
			result = take_segments(s, &manifest);
		manifest_free(&manifest);
	} while (result == OVERTAKEN);
	if (result == TOOL_DONE && s->dir->start > wanted_start)
		tool_say("%s: retention overtook the copy; the backup starts at offset %" PRId64 " instead of %" PRId64,
		    s->dir->name, s->dir->start, wanted_start);
	return result;
}
