/* See catalog.h. */
#include "client/tool/backup/catalog.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "common/array.h"
#include "common/codec.h"
#include "common/crc32c.h"
#include "common/durable.h"
#include "worker/storage/file.h"

enum { LINE_BYTES = 512 };

void
catalog_free(struct catalog *catalog)
{
	for (size_t i = 0; i < catalog->count; i++)
		free(catalog->dirs[i].files);
	free(catalog->dirs);
}

bool
catalog_is_log_name(const char *name)
{
	const char *dash = strrchr(name, '-');

	return dash != NULL && codec_topic_name_valid(name, (size_t)(dash - name)) && dash[1] != '\0' &&
	    dash[1 + strspn(dash + 1, "0123456789")] == '\0';
}

bool
catalog_is_log(const struct catalog_dir *dir)
{
	return strcmp(dir->name, ".") != 0;
}

struct catalog_dir *
catalog_add_dir(struct catalog *catalog, const char *name, int64_t start, int64_t end)
{
	struct catalog_dir dir = { .identity = "-", .start = start, .end = end };

	snprintf(dir.name, sizeof(dir.name), "%s", name);
	if ((catalog_is_log(&dir) && !catalog_is_log_name(name)) ||
	    array_reserve(&catalog->dirs, &catalog->capacity, catalog->count + 1, sizeof(dir)) == -1)
		return NULL;
	catalog->dirs[catalog->count] = dir;
	return &catalog->dirs[catalog->count++];
}

int
catalog_add_file(struct catalog_dir *dir, const struct catalog_file *file)
{
	if (array_reserve(&dir->files, &dir->capacity, dir->count + 1, sizeof(*file)) == -1) {
		tool_say("out of memory");
		return TOOL_INTERNAL;
	}
	dir->files[dir->count++] = *file;
	return TOOL_DONE;
}

int
catalog_assign(struct catalog_dir *to, const struct catalog_dir *from)
{
	static const struct catalog_dir none = { .identity = "-", .start = -1, .end = -1 };
	int result = TOOL_DONE;

	if (from == NULL)
		from = &none;
	memcpy(to->identity, from->identity, sizeof(to->identity));
	to->start = from->start;
	to->end = from->end;
	to->copied_bytes = 0;
	to->count = 0;
	for (size_t i = 0; result == TOOL_DONE && i < from->count; i++)
		result = catalog_add_file(to, &from->files[i]);
	return result;
}

/* Both kinds of entries begin with their name. */
static int
compare_names(const void *a, const void *b)
{
	return strverscmp(a, b);
}

void
catalog_sort(struct catalog *catalog)
{
	if (catalog->count > 0)
		qsort(catalog->dirs, catalog->count, sizeof(struct catalog_dir), compare_names);
	for (size_t i = 0; i < catalog->count; i++)
		if (catalog->dirs[i].count > 0)
			qsort(catalog->dirs[i].files, catalog->dirs[i].count, sizeof(struct catalog_file), compare_names);
}

struct catalog_dir *
catalog_find_dir(const struct catalog *catalog, const char *name)
{
	return catalog->count == 0 ? NULL : bsearch(name, catalog->dirs, catalog->count, sizeof(*catalog->dirs), compare_names);
}

const struct catalog_file *
catalog_find_file(const struct catalog_dir *dir, const char *name)
{
	return dir == NULL || dir->count == 0 ? NULL : bsearch(name, dir->files, dir->count, sizeof(*dir->files), compare_names);
}

const char *
catalog_stored_name(const struct catalog_file *file, char *to)
{
	snprintf(to, CATALOG_STORED_BYTES, file->run == 0 ? "%s" : "%s.%" PRId64, file->name, file->run);
	return to;
}

/* Accepts no name that could lead out of its directory. */
static bool
parse_entry(struct catalog *catalog, const char *line)
{
	struct catalog_dir dir = { 0 }, *added;
	struct catalog_file file = { 0 };

	if (sscanf(line, "file %47s %" SCNd64 " %" SCNd64 " %" SCNd64 " %" SCNu32, file.name, &file.run, &file.bytes,
	    &file.modified_ns, &file.sum) == 5)
		return catalog->count > 0 && file.name[0] != '.' && strchr(file.name, '/') == NULL && file.bytes >= 0 &&
		    catalog_add_file(&catalog->dirs[catalog->count - 1], &file) == TOOL_DONE;
	if (sscanf(line, "directory %255s %47s %" SCNd64 " %" SCNd64, dir.name, dir.identity, &dir.start, &dir.end) != 4)
		return false;
	added = catalog_add_dir(catalog, dir.name, dir.start, dir.end);
	return added != NULL && catalog_assign(added, &dir) == TOOL_DONE;
}

static bool
parse_lines(struct catalog *catalog, FILE *stream)
{
	char line[LINE_BYTES], last[LINE_BYTES];
	uint32_t sum = 0;

	if (fgets(line, sizeof(line), stream) == NULL || sscanf(line, "logbroker-backup 1 %18" SCNd64, &catalog->run) != 1)
		return false;
	do {
		sum = crc32c_extend(sum, line, strlen(line));
		if (fgets(line, sizeof(line), stream) == NULL)
			return false;
	} while (parse_entry(catalog, line));
	snprintf(last, sizeof(last), "sum %" PRIu32 "\n", sum);
	return strcmp(line, last) == 0 && catalog->run >= 0;
}

static FILE *
open_stream(int fd, const char *mode)
{
	FILE *stream = fd == -1 ? NULL : fdopen(fd, mode);

	if (stream == NULL && fd != -1)
		close(fd);
	return stream;
}

int
catalog_read(struct catalog *catalog, const struct folder *backup)
{
	FILE *stream = open_stream(segment_open_regular(backup->fd, CATALOG_NAME, O_RDONLY), "r");
	int result = TOOL_DONE;

	if (stream == NULL)
		return folder_fail(backup, "open", CATALOG_NAME);
	errno = 0;
	if (!parse_lines(catalog, stream))
		result = ferror(stream) || errno == ENOMEM ? folder_fail(backup, "read", CATALOG_NAME) : TOOL_CORRUPTION;
	if (result == TOOL_CORRUPTION)
		tool_say("%s/" CATALOG_NAME " is damaged or from a newer version; see \"Use a damaged backup\" in "
		    "logbroker-operations(7)", backup->path);
	fclose(stream);
	catalog_sort(catalog);
	return result;
}

__attribute__((format(printf, 3, 4))) static void
print_line(FILE *stream, uint32_t *sum, const char *format, ...)
{
	char line[LINE_BYTES];
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(line, sizeof(line), format, arguments);
	va_end(arguments);
	*sum = crc32c_extend(*sum, line, strlen(line));
	fputs(line, stream);
}

static void
print_lines(const struct catalog *catalog, FILE *stream)
{
	uint32_t sum = 0;

	print_line(stream, &sum, "logbroker-backup 1 %" PRId64 "\n", catalog->run);
	for (size_t i = 0; i < catalog->count; i++) {
		const struct catalog_dir *dir = &catalog->dirs[i];

		print_line(stream, &sum, "directory %s %s %" PRId64 " %" PRId64 "\n", dir->name, dir->identity, dir->start,
		    dir->end);
		for (size_t k = 0; k < dir->count; k++)
			print_line(stream, &sum, "file %s %" PRId64 " %" PRId64 " %" PRId64 " %" PRIu32 "\n", dir->files[k].name,
			    dir->files[k].run, dir->files[k].bytes, dir->files[k].modified_ns, dir->files[k].sum);
	}
	fprintf(stream, "sum %" PRIu32 "\n", sum);
}

int
catalog_write(struct catalog *catalog, const struct folder *backup)
{
	FILE *stream = open_stream(folder_create_file(backup, CATALOG_TEMPORARY_NAME), "w");
	int result = TOOL_DONE;

	if (stream == NULL)
		return folder_fail(backup, "create", CATALOG_TEMPORARY_NAME);
	catalog_sort(catalog);
	print_lines(catalog, stream);
	if (fflush(stream) != 0 || ferror(stream) || durable_fsync(fileno(stream)) == -1 ||
	    renameat(backup->fd, CATALOG_TEMPORARY_NAME, backup->fd, CATALOG_NAME) == -1)
		result = folder_fail(backup, "write", CATALOG_NAME);
	fclose(stream);
	return result;
}
