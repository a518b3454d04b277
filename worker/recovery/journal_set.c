/* Reads journals, see journal_set.h. */
#include "worker/recovery/journal_set.h"

#include <dirent.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <malloc.h>
#include <stdio.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/bytes.h"
#include "common/crc32c.h"
#include "common/topics.h"
#include "worker/storage/direct.h"
#include "worker/storage/file.h"
#include "worker/storage/segment.h"
#include "worker/storage/syscalls.h"

/* Positions in the header and in a frame. */
enum { SUM_BYTES = 4, VERSION_AT = 12, GENERATION_AT = 16, FILE_BYTES_AT = 24, FRAME_GENERATION_AT = 8 };

static bool
has_valid_sum(const uint8_t *p, size_t bytes)
{
	return bytes_get_u32(p) == crc32c(p + SUM_BYTES, bytes - SUM_BYTES);
}

static void
note_damage(struct journal_set *set, size_t position)
{
	struct journal_file *file = &set->files[set->file_count - 1];

	if (file->damage_position == -1)
		file->damage_position = (int64_t)position;
}

static bool
take_entry(struct bytes_reader *r, struct journal_run *run)
{
	struct journal_entry *entry = &run->entry;
	size_t name_bytes = bytes_take_u16(r);
	const char *name = (const char *)bytes_take(r, name_bytes);
	const uint8_t *identity = bytes_take(r, MANIFEST_IDENTITY_BYTES);
	int flags;

	entry->name = name;
	entry->format = bytes_take_i8(r) == RECORD_PLAIN ? RECORD_PLAIN : RECORD_CRC32C;
	flags = (uint8_t)bytes_take_i8(r);
	entry->continues = (flags & JOURNAL_CONTINUES) != 0;
	entry->base = bytes_take_i64(r);
	entry->offset = bytes_take_i64(r);
	entry->end_offset = bytes_take_i64(r);
	entry->position = bytes_take_i64(r);
	entry->bytes = (uint32_t)bytes_take_i32(r);
	entry->records = bytes_take(r, entry->bytes);
	run->marks.left = (flags & JOURNAL_HAS_MARKS) != 0 ? (size_t)bytes_take_u16(r) * JOURNAL_MARK_BYTES : 0;
	run->marks.next = bytes_take(r, run->marks.left);
	if (r->bad || strnlen(name, name_bytes) + 1 != name_bytes || fnmatch("*-[0-9]*", name, FNM_PATHNAME) != 0)
		return false;
	memcpy(entry->identity, identity, MANIFEST_IDENTITY_BYTES);
	return entry->base >= 0 && entry->offset >= entry->base && entry->end_offset > entry->offset && entry->bytes > 0 &&
	    entry->position >= 0 && entry->position < INT64_MAX / 2;
}

/* Adds each entry as a run of its own. */
static int
take_frame(struct journal_set *set, const uint8_t *frame, size_t bytes, size_t position)
{
	struct bytes_reader r = { .next = frame + JOURNAL_FRAME_HEADER_BYTES, .left = bytes - JOURNAL_FRAME_HEADER_BYTES };
	struct journal_run run = { .file = set->file_count - 1 };

	while (r.left > 0) {
		if (!take_entry(&r, &run)) {
			note_damage(set, position);
			break;
		}
		if (array_reserve(&set->runs, &set->run_capacity, set->run_count + 1, sizeof(run)) == -1)
			return -1;
		set->runs[set->run_count++] = run;
	}
	return 0;
}

/* A frame is written after the flush of the previous one. So bad blocks before a valid frame are damage. */
static int
take_frames(struct journal_set *set, const uint8_t *image, size_t size, int64_t generation)
{
	size_t expected = JOURNAL_BLOCK_BYTES;

	for (size_t at = expected; at + JOURNAL_FRAME_HEADER_BYTES <= size; at += JOURNAL_BLOCK_BYTES) {
		size_t bytes = bytes_get_u32(image + at + SUM_BYTES);

		if (at < expected || bytes_get_i64(image + at + FRAME_GENERATION_AT) != generation ||
		    bytes < JOURNAL_FRAME_HEADER_BYTES || bytes > size - at || !has_valid_sum(image + at, bytes))
			continue;
		if (at > expected)
			note_damage(set, expected);
		if (take_frame(set, image + at, bytes, at) == -1)
			return -1;
		expected = at + bytes + -bytes % JOURNAL_BLOCK_BYTES;
	}
	return 0;
}

static int
take_image(struct journal_set *set, const uint8_t *image, size_t size)
{
	if (size < JOURNAL_BLOCK_BYTES + JOURNAL_FRAME_HEADER_BYTES) {
		note_damage(set, size);
		return 0;
	}
	if (!has_valid_sum(image, JOURNAL_HEADER_BYTES) || memcmp(image + SUM_BYTES, JOURNAL_MAGIC, strlen(JOURNAL_MAGIC)) != 0) {
		note_damage(set, 0);
		return take_frames(set, image, size, bytes_get_i64(image + JOURNAL_BLOCK_BYTES + FRAME_GENERATION_AT));
	}
	if (bytes_get_u32(image + VERSION_AT) > JOURNAL_VERSION) {
		errno = ENOTSUP;
		return -1;
	}
	if (bytes_get_i64(image + FILE_BYTES_AT) > (int64_t)size)
		note_damage(set, size);
	return take_frames(set, image, size, bytes_get_i64(image + GENERATION_AT));
}

static int
compare_runs(const void *left, const void *right)
{
	const struct journal_entry *a = left, *b = right;
	int by_name = strcmp(a->name, b->name);

	if (by_name != 0)
		return by_name;
	if (a->base != b->base)
		return a->base < b->base ? -1 : 1;
	return (a->position > b->position) - (a->position < b->position);
}

static void
sort_runs(struct journal_set *set, size_t from)
{
	if (set->run_count > from)
		qsort(set->runs + from, set->run_count - from, sizeof(*set->runs), compare_runs);
}

/* Adds the marks that the run lacks. After an impossible mark, or without memory, the records before it are undated. */
static void
join_marks(struct journal_entry *run, struct bytes_reader marks)
{
	struct times *times = &run->times;

	while (marks.left > 0) {
		int64_t offset = bytes_take_i64(&marks), ms = bytes_take_i64(&marks);
		bool is_possible = offset >= run->base && offset < run->end_offset && ms >= 0 && ms < INT64_MAX / 2;

		if (times->count > 0 && offset <= times->marks[times->count - 1].offset)
			continue;
		if (!is_possible || times_add(times, offset, ms) == -1)
			times_free(times);
	}
}

/* Joins the runs from index `from` on, drops obsolete ones, and moves names and records to `content`. */
static void
join_runs(struct journal_set *set, size_t from, uint8_t *content)
{
	size_t count = from;

	sort_runs(set, from);
	for (size_t i = from; i < set->run_count; i++) {
		const struct journal_entry entry = set->runs[i].entry;
		const struct bytes_reader marks = set->runs[i].marks;
		struct journal_entry *run = count > from ? &set->runs[count - 1].entry : NULL;
		bool same_log = run != NULL && strcmp(run->name, entry.name) == 0;

		if (same_log && entry.continues && entry.base == run->base &&
		    entry.position == run->position + (int64_t)run->bytes) {
			run->bytes += entry.bytes;
			run->end_offset = entry.end_offset;
		} else {
			if (!same_log || entry.continues)
				run = &set->runs[count++].entry;
			times_free(&run->times);
			*run = entry;
			run->name = (const char *)content;
			run->records = content = mempcpy(content, entry.name, strlen(entry.name) + 1);
		}
		content = mempcpy(content, entry.records, entry.bytes);
		join_marks(run, marks);
	}
	set->run_count = count;
}

static int
take_file(struct journal_set *set, int fd, struct journal_file *file)
{
	size_t from = set->run_count;
	int64_t file_bytes = segment_file_bytes(fd);
	size_t wanted = (size_t)MIN(file_bytes, JOURNAL_MAX_BYTES);
	uint8_t *image = file_bytes == -1 ? NULL : malloc(wanted + 1);
	ssize_t size = image == NULL ? -1 : direct_read(fd, image, wanted, 0);

	if (size != -1 && take_image(set, image, (size_t)size) == 0 && (file->content = malloc((size_t)size + 1)) != NULL)
		join_runs(set, from, file->content);
	free(image);
	return file->content == NULL ? -1 : 0;
}

static int
open_cached(int data_fd, const char *name)
{
	return segment_open_regular(data_fd, name, O_RDONLY);
}

static int
add_file(struct journal_set *set, int data_fd, const char *name, int (*open_file)(int data_fd, const char *name))
{
	struct journal_file *file;
	int fd;

	if (array_reserve(&set->files, &set->file_capacity, set->file_count + 1, sizeof(*file)) == -1)
		return -1;
	file = &set->files[set->file_count++];
	*file = (struct journal_file){ .damage_position = -1 };
	snprintf(file->name, sizeof(file->name), "%.*s", JOURNAL_NAME_BYTES - 1, name);
	if (fnmatch("*.tmp", name, 0) == 0)
		return 0;
	fd = open_file(data_fd, name);
	/* Another worker may have removed the file as obsolete. */
	if (fd == -1)
		return errno == ENOENT ? 0 : -1;
	return file_close(fd, take_file(set, fd, file));
}

static int
fail_reading(struct journal_set *set, const char *name)
{
	int error = errno;

	journal_set_free(set);
	set->error = error;
	snprintf(set->unread, sizeof(set->unread), "%.*s", JOURNAL_NAME_BYTES - 1, name);
	return -1;
}

/* Gives zeros if the log has no readable manifest. Fails only if memory or descriptors are short. */
static int
read_identity(int data_fd, const char *name, uint8_t *identity)
{
	int dir_fd = syscalls.open(data_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
	enum manifest_state state;
	struct manifest manifest;

	memset(identity, 0, MANIFEST_IDENTITY_BYTES);
	if (dir_fd == -1 || manifest_read(dir_fd, &manifest, &state) == -1) {
		int done = file_is_shortage(errno) ? -1 : 0;

		return dir_fd == -1 ? done : file_close(dir_fd, done);
	}
	if (state == MANIFEST_ABSENT && manifest_read_outdated(dir_fd, &manifest) == -1)
		return file_close(dir_fd, -1);
	memcpy(identity, manifest.identity, MANIFEST_IDENTITY_BYTES);
	manifest_free(&manifest);
	return file_close(dir_fd, 0);
}

/*
 * Forgets the last file's runs, which begin at index `from`, unless one of their logs has left its directory. Otherwise each
 * worker would hold the journals of all workers in memory.
 */
static int
drop_unless_renamed(struct journal_set *set, int data_fd, size_t from)
{
	struct journal_file *file = &set->files[set->file_count - 1];
	uint8_t identity[MANIFEST_IDENTITY_BYTES];

	for (size_t i = from; i < set->run_count; i++) {
		if (read_identity(data_fd, set->runs[i].entry.name, identity) == -1)
			return -1;
		if (memcmp(identity, set->runs[i].entry.identity, sizeof(identity)) != 0)
			return 0;
	}
	while (set->run_count > from)
		times_free(&set->runs[--set->run_count].entry.times);
	free(file->content);
	file->content = NULL;
	/* Small blocks pin the freed buffers in the heap, so glibc would keep their pages. */
	malloc_trim(0);
	return 0;
}

/*
 * Returns true if each log of another worker's journal still has its directory. All workers ask this of all journals, so it reads
 * through the page cache. No record is replayed from that copy, because the cache may show frames that the disk lacks. It hides
 * none: a direct write evicts the pages that it replaces.
 */
static bool
is_unrelated(int data_fd, const char *name)
{
	struct journal_set cached = {};
	bool is_intact = add_file(&cached, data_fd, name, open_cached) == 0 && cached.files[0].damage_position == -1;
	bool has_no_runs = is_intact && drop_unless_renamed(&cached, data_fd, 0) == 0 && cached.run_count == 0;

	journal_set_free(&cached);
	return has_no_runs;
}

/* The owner reports damage and errors, so they close no partition of the borrower. */
static int
borrow_file(struct journal_set *set, int data_fd, const char *name)
{
	size_t run_count = set->run_count;

	if (add_file(set, data_fd, name, direct_open_or_cached) == -1) {
		if (file_is_shortage(errno))
			return -1;
		set->run_count = run_count;
	}
	/* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): add_file has listed the file, except in a shortage */
	set->files[set->file_count - 1].is_borrowed = true;
	set->files[set->file_count - 1].damage_position = -1;
	return drop_unless_renamed(set, data_fd, run_count);
}

static int
add_if_wanted(struct journal_set *set, int data_fd, const char *name, const struct journal_owner *reader, bool borrows)
{
	bool is_shared;
	long worker;
	char *rest;

	if (fnmatch("worker-*.journal", name, 0) != 0 && fnmatch("worker-*.journal.tmp", name, 0) != 0)
		return 0;
	worker = strtol(name + strlen("worker-"), &rest, 10);
	is_shared = reader == NULL || strtoull(rest + 1, NULL, 16) != reader->broker_id;
	if (!is_shared && worker != reader->worker)
		return borrows && !is_unrelated(data_fd, name) ? borrow_file(set, data_fd, name) : 0;
	if (add_file(set, data_fd, name, direct_open_or_cached) == -1)
		return -1;
	set->files[set->file_count - 1].is_shared = is_shared;
	return 0;
}

/* Gives the run at index `at` to the directory `name`. If a copy of that directory has it already, the run is doubled. */
static int
move_run(struct journal_set *set, size_t at, const char *name)
{
	struct journal_run *run;

	if (array_reserve(&set->runs, &set->run_capacity, set->run_count + 1, sizeof(*run)) == -1)
		return -1;
	run = &set->runs[at];
	if (!run->is_stray) {
		run = &set->runs[set->run_count++];
		*run = set->runs[at];
		run->entry.times = (struct times){ 0 };
	}
	run->is_stray = false;
	run->entry.name = run->new_name = strdup(name);
	return run->new_name == NULL ? -1 : 0;
}

static int
follow_renamed_logs(struct journal_set *set, DIR *dir)
{
	uint8_t identity[MANIFEST_IDENTITY_BYTES];
	size_t count = set->run_count;
	const struct dirent *file;
	bool has_strays = false;

	for (size_t i = 0; i < count; i++) {
		struct journal_run *run = &set->runs[i];

		if (read_identity(dirfd(dir), run->entry.name, identity) == -1)
			return -1;
		run->is_stray = memcmp(identity, run->entry.identity, sizeof(identity)) != 0;
		has_strays |= run->is_stray;
	}
	if (!has_strays)
		return 0;
	rewinddir(dir);
	while ((errno = 0, file = readdir(dir)) != NULL) {
		if (topics_parse_directory(file->d_name) < 0)
			continue;
		if (read_identity(dirfd(dir), file->d_name, identity) == -1)
			return -1;
		for (size_t i = 0; i < count; i++) {
			const struct journal_run *run = &set->runs[i];
			bool is_sought = run->is_stray || run->new_name != NULL;

			if (is_sought && memcmp(identity, run->entry.identity, sizeof(identity)) == 0 &&
			    move_run(set, i, file->d_name) == -1)
				return -1;
		}
	}
	return errno == 0 ? 0 : -1;
}

static int
read_directory(struct journal_set *set, int data_fd, const struct journal_owner *reader, bool borrows)
{
	int fd = syscalls.open(data_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0), done = 0;
	DIR *dir = fd == -1 ? NULL : fdopendir(fd);
	const struct dirent *file;

	*set = (struct journal_set){ 0 };
	if (dir == NULL) {
		fail_reading(set, ".");
		return fd == -1 ? -1 : file_close(fd, -1);
	}
	while (done == 0 && (errno = 0, file = readdir(dir)) != NULL)
		if (add_if_wanted(set, data_fd, file->d_name, reader, borrows) == -1)
			done = fail_reading(set, file->d_name);
	if (done == 0 && (errno != 0 || follow_renamed_logs(set, dir) == -1))
		done = fail_reading(set, ".");
	closedir(dir);
	sort_runs(set, 0);
	return done;
}

int
journal_set_read(struct journal_set *set, int data_fd, const struct journal_owner *reader)
{
	return read_directory(set, data_fd, reader, false);
}

int
journal_set_read_all(struct journal_set *set, int data_fd, const struct journal_owner *reader)
{
	return read_directory(set, data_fd, reader, true);
}

int
journal_set_read_file(struct journal_set *set, int data_fd, const char *name)
{
	*set = (struct journal_set){ 0 };
	return add_file(set, data_fd, name, direct_open_or_cached) == -1 ? fail_reading(set, name) : 0;
}

static bool
has_needed_file(const struct journal_set *set)
{
	for (size_t i = 0; i < set->file_count; i++)
		if (set->files[i].is_needed)
			return true;
	return false;
}

static int
copy_names(struct journal_set *set)
{
	for (size_t i = 0; i < set->run_count; i++) {
		struct journal_run *run = &set->runs[i];

		if (run->new_name == NULL && (run->new_name = strdup(run->entry.name)) == NULL)
			return -1;
		run->entry.name = run->new_name;
		run->entry.records = NULL;
		times_free(&run->entry.times);
	}
	return 0;
}

void
journal_set_drop_records(struct journal_set *set)
{
	if (!has_needed_file(set) || copy_names(set) == -1) {
		journal_set_free(set);
		return;
	}
	for (size_t i = 0; i < set->file_count; i++) {
		free(set->files[i].content);
		set->files[i].content = NULL;
	}
	malloc_trim(0);
}

void
journal_set_free(struct journal_set *set)
{
	for (size_t i = 0; i < set->file_count; i++)
		free(set->files[i].content);
	for (size_t i = 0; i < set->run_count; i++) {
		times_free(&set->runs[i].entry.times);
		free(set->runs[i].new_name);
	}
	free(set->files);
	free(set->runs);
	*set = (struct journal_set){ 0 };
}

static int
compare_name(const void *name, const void *run)
{
	return strcmp(name, ((const struct journal_run *)run)->entry.name);
}

const struct journal_run *
journal_set_next(const struct journal_set *set, const char *name, const struct journal_run *previous)
{
	const struct journal_run *run;

	if (previous != NULL)
		return previous + 1 < set->runs + set->run_count && compare_name(name, previous + 1) == 0 ? previous + 1 : NULL;
	run = set->run_count == 0 ? NULL : bsearch(name, set->runs, set->run_count, sizeof(*run), compare_name);
	while (run != NULL && run > set->runs && compare_name(name, run - 1) == 0)
		run--;
	return run;
}
