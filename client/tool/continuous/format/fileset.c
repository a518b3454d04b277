/* See fileset.h. */
#include "client/tool/continuous/format/fileset.h"

#include <errno.h>
#include <stdio.h>

#include "common/array.h"

/* A folder can exceed the limits of a round, because it keeps the directories that the writer no longer reads. */
enum { FOLDER_LIMIT_FACTOR = 6 };

static size_t
count_bytes(const struct fileset_file *file)
{
	return strlen(file->path) + strlen(file->user) + strlen(file->group) + 3 + file->size;
}

/* Returns the index of the first file whose path is not below `path` in the order of strcmp. */
static size_t
seek_path(const struct fileset *set, const char *path)
{
	size_t low = 0, high = set->count;

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (strcmp(set->files[middle].path, path) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

const struct fileset_file *
fileset_find(const struct fileset *set, const char *path)
{
	size_t at = seek_path(set, path);

	return at < set->count && strcmp(set->files[at].path, path) == 0 ? &set->files[at] : NULL;
}

static void
free_file(struct fileset *set, const struct fileset_file *file)
{
	set->bytes -= count_bytes(file);
	free((char *)file->path);
}

void
fileset_clear(struct fileset *set)
{
	for (size_t i = 0; i < set->count; i++)
		free_file(set, &set->files[i]);
	free(set->files);
	*set = (struct fileset){ 0 };
}

int
fileset_put(struct fileset *set, const struct fileset_file *file)
{
	struct fileset_file copy = *file;
	size_t at = seek_path(set, file->path);
	char *p;

	if (array_reserve(&set->files, &set->capacity, set->count + 1, sizeof(copy)) == -1 ||
	    (p = malloc(count_bytes(file))) == NULL)
		return -1;
	copy.path = p;
	copy.user = p = stpcpy(p, file->path) + 1;
	copy.group = p = stpcpy(p, file->user) + 1;
	copy.content = p = stpcpy(p, file->group) + 1;
	memcpy(p, file->content, file->size);
	if (at < set->count && strcmp(set->files[at].path, copy.path) == 0)
		free_file(set, &set->files[at]);
	else
		memmove(&set->files[at + 1], &set->files[at], (set->count++ - at) * sizeof(copy));
	set->files[at] = copy;
	set->bytes += count_bytes(&copy);
	return 0;
}

void
fileset_remove(struct fileset *set, const char *path)
{
	size_t length = strlen(path), kept = seek_path(set, path);

	for (size_t i = kept; i < set->count; i++) {
		const char *other = set->files[i].path;

		if (strncmp(other, path, length) == 0 && (other[length] == '\0' || other[length] == '/'))
			free_file(set, &set->files[i]);
		else
			set->files[kept++] = set->files[i];
	}
	set->count = kept;
}

/* ---- entries ---- */

static void
pack_removal(struct fileset *sent, const char *path, struct pack *pack)
{
	char copy[PATH_MAX];	/* `path` may belong to `sent` */

	snprintf(copy, sizeof(copy), "%s", path);
	pack_put(pack, &(struct pack_entry){ PACK_DELETE, copy, strlen(copy), { 0 } });
	fileset_remove(sent, copy);
}

static bool
is_deleted(const struct fileset *now, const char *path)
{
	const char *slash = strrchr(path, '/');
	char parent[PATH_MAX];

	if (slash == NULL || fileset_find(now, path) != NULL)
		return false;
	snprintf(parent, sizeof(parent), "%.*s", (int)(slash - path), path);
	return fileset_find(now, parent) != NULL;
}

static bool
is_same_file(const struct fileset_file *a, const struct fileset_file *b)
{
	return a->mode == b->mode && count_bytes(a) == count_bytes(b) && memcmp(a->path, b->path, count_bytes(a)) == 0;
}

void
fileset_pack_changes(struct fileset *sent, const struct fileset *now, struct pack *pack)
{
	for (size_t i = sent->count; i > 0; i--)
		if (is_deleted(now, sent->files[i - 1].path))
			pack_removal(sent, sent->files[i - 1].path, pack);
	for (size_t i = 0; i < now->count; i++) {
		const struct fileset_file *file = &now->files[i], *old = fileset_find(sent, file->path);

		if (old != NULL && is_same_file(old, file))
			continue;
		if (old == NULL && S_ISDIR(file->mode))
			pack_removal(sent, file->path, pack);	/* an earlier run may have sent other files */
		pack_put(pack, &(struct pack_entry){ PACK_FILE, file->path, count_bytes(file), { file->mode } });
		if (fileset_put(sent, file) == -1)
			pack->error = ENOMEM;
	}
}

static bool
is_valid_file(const struct fileset_file *file)
{
	char closed[PATH_MAX + 1];

	if (strcmp(file->path, FILESET_CONFIG) == 0 || strcmp(file->path, FILESET_STEPS) == 0)
		return S_ISREG(file->mode);
	if (file->path[0] != '/' || strlen(file->path) >= PATH_MAX || !(S_ISREG(file->mode) || S_ISDIR(file->mode)))
		return false;
	snprintf(closed, sizeof(closed), "%s/", file->path);
	return strstr(closed, "//") == NULL && strstr(closed, "/./") == NULL && strstr(closed, "/../") == NULL;
}

int
fileset_take_entry(struct fileset *set, const struct pack_entry *entry)
{
	const char *texts[4] = { entry->payload }, *end = texts[0] + entry->size;
	struct fileset_file file;

	for (int i = 1; i < 4; i++) {
		texts[i] = texts[i - 1] + strlen(texts[i - 1]) + 1;
		if (texts[i] > end)
			return pack_refuse();
	}
	file = (struct fileset_file){ texts[0], texts[1], texts[2], texts[3], (size_t)(end - texts[3]), (mode_t)entry->numbers[0] };
	if (!is_valid_file(&file) || set->count > FOLDER_LIMIT_FACTOR * FILESET_FILES_MAX ||
	    set->bytes > FOLDER_LIMIT_FACTOR * FILESET_BYTES_MAX)
		return pack_refuse();
	return fileset_put(set, &file);
}
