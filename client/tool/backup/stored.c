/* See stored.h. */
#include "client/tool/backup/stored.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "client/tool/backup/copy.h"
#include "common/durable.h"
#include "worker/storage/file.h"

enum { THREADS_MAX = 32, DIRS_PER_THREAD = 8 };

int
stored_read_file(const struct folder *from, const struct catalog_file *file, const struct folder *to, struct records *records)
{
	char stored[CATALOG_STORED_BYTES];
	struct copy copy = { .folder = from, .name = catalog_stored_name(file, stored), .records = records };
	int result;

	copy.fd = segment_open_regular(from->fd, stored, O_RDONLY);
	if (copy.fd == -1) {
		result = errno == EACCES ? TOOL_INTERNAL : TOOL_CORRUPTION;
		folder_fail(from, "open", stored);
		return result;
	}
	result = to == NULL ? copy_read(&copy, file->bytes) : copy_write(&copy, file->bytes, to, file->name, file->modified_ns);
	close(copy.fd);
	if (result != TOOL_DONE)
		return result;
	if (copy.sum != file->sum) {
		tool_say("%s/%s is damaged: wrong checksum", from->path, stored);
		return TOOL_CORRUPTION;
	}
	if (records != NULL)
		records_finish(records);
	copy_report_damage(&copy, "the backup was made from a damaged log");
	return TOOL_DONE;
}

int
stored_verify_dir(const struct folder *backup, const struct catalog_dir *dir)
{
	struct folder from = { .fd = -1 };
	int result = TOOL_DONE;

	if (dir->count > 0 && folder_open(&from, backup, dir->name, O_NOFOLLOW) != TOOL_DONE)
		return TOOL_CORRUPTION;
	for (size_t i = 0; i < dir->count; i++) {
		int verdict = stored_read_file(&from, &dir->files[i], NULL, NULL);

		result = verdict > result ? verdict : result;
	}
	folder_close(&from);
	return result;
}

/* A file that is missing from the kept copy of one log must not stop the backup of the others. */
static int
flush_dir(const struct folder *top, const struct catalog_dir *dir, enum stored_names names)
{
	struct folder folder;
	int result = folder_open(&folder, top, dir->name, O_NOFOLLOW);

	for (size_t i = 0; result == TOOL_DONE && i < dir->count; i++) {
		char stored[CATALOG_STORED_BYTES];
		const char *name = names == STORED_IN_BACKUP ? catalog_stored_name(&dir->files[i], stored) : dir->files[i].name;

		if (faccessat(folder.fd, name, F_OK, 0) == 0 || errno != ENOENT)
			result = folder_flush(&folder, name);
	}
	if (result == TOOL_DONE && catalog_is_log(dir))
		result = folder_flush(&folder, ".");
	folder_close(&folder);
	return result;
}

struct flushing {
	const struct folder *top;
	const struct catalog *catalog;
	enum stored_names names;
	atomic_size_t next;	/* the first directory that no thread has taken */
	atomic_bool failed;
};

static void *
flush_dirs(void *context)
{
	struct flushing *flushing = context;
	const struct catalog *catalog = flushing->catalog;

	for (size_t i = flushing->next++; i < catalog->count && !flushing->failed; i = flushing->next++)
		if (catalog->dirs[i].count > 0 && flush_dir(flushing->top, &catalog->dirs[i], flushing->names) != TOOL_DONE)
			flushing->failed = true;
	return NULL;
}

/*
 * syncfs writes everything at once, but cannot replace the single flushes: on FUSE it does nothing. Each single flush still waits
 * for the device, so they run in parallel.
 */
int
stored_flush(const struct folder *top, const struct catalog *catalog, enum stored_names names)
{
	struct flushing flushing = { .top = top, .catalog = catalog, .names = names };
	pthread_t threads[THREADS_MAX];
	size_t count = 0;

	tool_clear_progress();
	if (durable_syncfs(top->fd) == -1 && errno != ENOSYS)
		return folder_fail(top, "flush", "");
	while (count < THREADS_MAX && count < catalog->count / DIRS_PER_THREAD &&
	    pthread_create(&threads[count], NULL, flush_dirs, &flushing) == 0)
		count++;
	flush_dirs(&flushing);
	while (count > 0)
		pthread_join(threads[--count], NULL);
	return flushing.failed ? TOOL_INTERNAL : folder_flush(top, ".");
}
