/* See inventory.h. */
#include "client/tool/backup/inventory.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "common/array.h"
#include "common/crc32c.h"
#include "common/durable.h"
#include "worker/storage/file.h"
#include "worker/storage/segment.h"

#define DATA_KEY "."

struct sweep {
	const struct inventory *inventory;
	bool removes, is_foreign;
	char **entries;
	size_t count, capacity;
	char path[PATH_MAX + NAME_MAX + 64];	/* the current file as an entry; it stays after a failure */
};

static bool
holds_stage(const struct folder *top, const struct folder *stage)
{
	struct stat st, parent;

	return fstat(top->fd, &st) == 0 && fstatat(stage->fd, "..", &parent, 0) == 0 && st.st_dev == parent.st_dev &&
	    st.st_ino == parent.st_ino;
}

/* The key has no device number, because that may change at a boot. */
struct inventory
inventory_select(const struct folder *stage, const struct folder *top)
{
	struct inventory inventory = { .stage = stage, .top = top, .key = DATA_KEY };
	char real[PATH_MAX];
	const char *path = realpath(top->path, real) != NULL ? real : top->path;
	struct stat st = { 0 };

	fstat(top->fd, &st);
	if (!holds_stage(top, stage))
		snprintf(inventory.key, sizeof(inventory.key), "%jx.%x", (uintmax_t)st.st_ino, crc32c(path, strlen(path)));
	return inventory;
}

/* ---- writing ---- */

int
inventory_reset(const struct folder *stage)
{
	int fd = openat(stage->fd, INVENTORY_NAME, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0600);

	if (fd == -1 || file_close(fd, durable_fsync(fd)) == -1)
		return folder_fail(stage, "write", INVENTORY_NAME);
	return folder_flush(stage, ".");
}

static FILE *
open_list(const struct folder *stage, int flags, const char *mode)
{
	int fd = segment_open_regular(stage->fd, INVENTORY_NAME, flags);
	FILE *file = fd == -1 ? NULL : fdopen(fd, mode);

	if (file == NULL && fd != -1)
		file_close(fd, -1);
	return file;
}

int
inventory_begin(struct inventory *inventory)
{
	inventory->file = open_list(inventory->stage, O_WRONLY | O_APPEND, "a");
	return inventory->file != NULL ? TOOL_DONE : folder_fail(inventory->stage, "write", INVENTORY_NAME);
}

void
inventory_add(struct inventory *inventory, const char *directory, const char *name)
{
	fprintf(inventory->file, "%s%s%s/%s/%c", inventory->key, *directory == '\0' ? "" : "/", directory, name, '\0');
}

int
inventory_end(struct inventory *inventory)
{
	FILE *file = inventory->file;
	bool is_durable = fflush(file) == 0 && !ferror(file) && durable_fsync(fileno(file)) == 0;
	int result = is_durable ? TOOL_DONE : folder_fail(inventory->stage, "write", INVENTORY_NAME);

	fclose(file);
	return result;
}

/* ---- checking and removing ---- */

static int
compare_entries(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

static int
compare_prefix(const void *path, const void *entry)
{
	return strncmp(path, *(char *const *)entry, strlen(path));
}

/* Returns 0, or -1 with errno. A torn last entry is the start of a true one, so it lists nothing wrong. */
static int
read_entries(struct sweep *sweep)
{
	FILE *file;
	char *entry = NULL;
	size_t size = 0;
	bool is_whole;

	if (sweep->inventory->stage->fd == -1)
		return 0;
	file = open_list(sweep->inventory->stage, O_RDONLY, "r");
	if (file == NULL)
		return errno == ENOENT ? 0 : -1;
	while (array_reserve(&sweep->entries, &sweep->capacity, sweep->count + 1, sizeof(entry)) == 0 &&
	    getdelim(&entry, &size, '\0', file) > 0) {
		sweep->entries[sweep->count++] = entry;
		entry = NULL;
		size = 0;
	}
	is_whole = feof(file);
	free(entry);
	fclose(file);
	if (is_whole)
		qsort(sweep->entries, sweep->count, sizeof(entry), compare_entries);
	return is_whole ? 0 : -1;
}

static bool
is_data(const struct inventory *inventory)
{
	return strcmp(inventory->key, DATA_KEY) == 0;
}

/* A file that is still in the stage has not moved up, so its namesake belongs to the user. */
static bool
is_listed(const struct sweep *sweep, const char *top_name)
{
	if (top_name != NULL && is_data(sweep->inventory) && faccessat(sweep->inventory->stage->fd, top_name, F_OK, 0) == 0)
		return false;
	return sweep->count > 0 && bsearch(sweep->path, sweep->entries, sweep->count, sizeof(char *), compare_prefix) != NULL;
}

static int sweep_entry(int at_fd, const char *name, void *context);

/* A consumer's directory may have been restored read-only. */
static int
sweep_listed(struct sweep *sweep, int at_fd, const char *name)
{
	int fd = openat(at_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW);

	if (fd == -1 && errno != ENOTDIR && errno != ELOOP)
		return -1;
	if (fd != -1 && sweep->removes)
		fchmod(fd, 0700);
	if (fd != -1 && file_close(fd, folder_visit(fd, sweep_entry, sweep)) == -1)
		return -1;
	return sweep->removes ? unlinkat(at_fd, name, fd == -1 ? 0 : AT_REMOVEDIR) : 0;
}

static int
sweep_entry(int at_fd, const char *name, void *context)
{
	struct sweep *sweep = context;
	const struct inventory *inventory = sweep->inventory;
	size_t length = strlen(sweep->path), room = sizeof(sweep->path) - length;
	bool is_top = at_fd == inventory->top->fd;
	bool is_stage = is_data(inventory) && strcmp(name, basename(inventory->stage->path)) == 0;

	if (is_top && (is_stage || folder_is_mount_name(name)))
		return 0;
	if ((size_t)snprintf(sweep->path + length, room, "%s/", name) >= room || !is_listed(sweep, is_top ? name : NULL)) {
		sweep->is_foreign = true;
		errno = ENOTEMPTY;
		return -1;
	}
	if (sweep_listed(sweep, at_fd, name) == -1)
		return -1;
	sweep->path[length] = '\0';
	return 0;
}

static int
sweep_top(const struct inventory *inventory, bool removes, const char *advice)
{
	struct sweep sweep = { .inventory = inventory, .removes = removes };
	const char *name = sweep.path + snprintf(sweep.path, sizeof(sweep.path), "%s/", inventory->key);
	int result = TOOL_DONE;

	if (read_entries(&sweep) == -1) {
		result = folder_fail(inventory->stage, "read", INVENTORY_NAME);
	} else if (folder_visit(inventory->top->fd, sweep_entry, &sweep) == -1) {
		if (*name != '\0')
			sweep.path[strlen(sweep.path) - 1] = '\0';
		result = sweep.is_foreign ? folder_refuse_entry(inventory->top, name, advice) :
		    folder_fail(inventory->top, removes ? "remove" : "read", name);
	}
	while (sweep.count > 0)
		free(sweep.entries[--sweep.count]);
	free(sweep.entries);
	return result;
}

int
inventory_check(struct inventory inventory, const char *advice)
{
	return sweep_top(&inventory, false, advice);
}

int
inventory_remove(struct inventory inventory)
{
	int result = sweep_top(&inventory, true, "; another program writes there");

	return result == TOOL_DONE ? folder_flush(inventory.top, ".") : result;
}
