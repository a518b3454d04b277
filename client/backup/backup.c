/* `logbroker backup`: asks the broker for its paths and durable ends, copies each log, then replaces the backup's list. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/backup/destination.h"
#include "client/backup/snapshot.h"
#include "client/backup/summary.h"
#include "client/shared/control.h"
#include "client/shared/verb.h"

struct backup {
	char config[PATH_MAX], data_dir[PATH_MAX];
	uintmax_t lock_inode;
	struct folder data, destination;
	struct catalog previous, next;
	int incomplete;		/* the exit code for what could not be copied */
};

/* Reads a line of GET /paths, and ignores unknown ones. */
static bool
parse_line(struct backup *backup, const char *text, size_t length)
{
	char line[PATH_MAX + 16], name[NAME_MAX + 1];
	int64_t start, end;

	snprintf(line, sizeof(line), "%.*s", (int)length, text);
	if (sscanf(line, "log %255s %" SCNd64 " %" SCNd64, name, &start, &end) == 3)
		return catalog_add_dir(&backup->next, name, start, end) != NULL;
	sscanf(line, "config %4095[^\n]", backup->config);
	sscanf(line, "data_dir %4095[^\n]", backup->data_dir);
	sscanf(line, "lock_inode %ju", &backup->lock_inode);
	return true;
}

static int
ask_broker(struct backup *backup, const struct options *options)
{
	struct control_answer answer = { 0 };
	int result = control_ask(options, "GET", "/paths", false, &answer);
	bool valid = answer.status == 200 && catalog_add_dir(&backup->next, ".", 0, 0) != NULL;

	for (const char *line = answer.body, *end; valid && (end = strchr(line, '\n')) != NULL; line = end + 1)
		valid = parse_line(backup, line, (size_t)(end - line));
	if (result == TOOL_DONE && (!valid || backup->data_dir[0] == '\0')) {
		tool_say("%s: the broker does not report its paths (HTTP status %d); after an upgrade, restart it", options->control,
		    answer.status);
		result = TOOL_REFUSED;
	}
	control_free(&answer);
	return result;
}

/* The last component of `path` need not exist. */
static bool
is_inside(const char *path, const char *directory)
{
	char copy[PATH_MAX], inner[PATH_MAX], outer[PATH_MAX];
	size_t length;

	snprintf(copy, sizeof(copy), "%s", path);
	if (realpath(directory, outer) == NULL || (realpath(path, inner) == NULL && realpath(dirname(copy), inner) == NULL))
		return false;
	length = strlen(outer);
	return strncmp(inner, outer, length) == 0 && (inner[length] == '/' || inner[length] == '\0');
}

/* Asks the broker separately, so that a refused destination is never created. */
static int
check_destination(const struct options *options)
{
	struct backup probe = { 0 };
	int result = ask_broker(&probe, options);

	catalog_free(&probe.next);
	if (result != TOOL_DONE || !is_inside(options->operands[0], probe.data_dir))
		return result;
	tool_say("%s is inside the data directory %s; choose a destination outside it", options->operands[0], probe.data_dir);
	return TOOL_USAGE;
}

static int
open_data(struct backup *backup)
{
	struct stat lock;

	if (folder_open(&backup->data, NULL, backup->data_dir, 0) == TOOL_DONE &&
	    fstatat(backup->data.fd, "lock", &lock, 0) == 0 && lock.st_ino == backup->lock_inode)
		return TOOL_DONE;
	tool_say("cannot reach the broker's files at %s; run the backup as its user and in its container, and check logbroker status",
	    backup->data_dir);
	return TOOL_INTERNAL;
}

/* A person gives up the copy of a log by removing its directory. */
static const struct catalog_dir *
find_previous(const struct backup *backup, const char *name)
{
	const struct catalog_dir *dir = catalog_find_dir(&backup->previous, name);

	return dir != NULL && dir->end != -1 && (faccessat(backup->destination.fd, name, F_OK, 0) == 0 || errno != ENOENT) ? dir : NULL;
}

/* A broker has no identity of its own. It is the same one if it has one of the backup's logs. */
static int
check_origin(const struct backup *backup)
{
	bool has_logs = false;

	for (size_t i = 0; i < backup->previous.count; i++) {
		const struct catalog_dir *dir = &backup->previous.dirs[i];

		if (!catalog_is_log(dir) || find_previous(backup, dir->name) == NULL)
			continue;
		if (snapshot_has_origin(dir, backup->data.fd))
			return TOOL_DONE;
		has_logs = true;
	}
	if (has_logs)
		tool_say("%s holds another broker's backup, or the logs in %s were repaired or their manifests rebuilt or lost; "
		    "keep it, and back up to a new directory", backup->destination.path, backup->data.path);
	return has_logs ? TOOL_RANGE : TOOL_DONE;
}

/* Without a readable broker.ini, keeps its previous copy. */
static int
take_shared_files(struct backup *backup, struct snapshot *snapshot)
{
	const struct catalog_file *old = catalog_find_file(snapshot->previous, "broker.ini");
	int result = snapshot_take_file(snapshot, backup->config, "broker.ini");

	if (result != TOOL_INTERNAL && snapshot->dir->count == 0) {
		tool_say("broker.ini was not copied: the broker's -f does not name a readable file");
		backup->incomplete = TOOL_PARTLY;
		result = old == NULL ? TOOL_DONE : catalog_add_file(snapshot->dir, old);
	}
	if (result == TOOL_DONE)
		result = snapshot_take_file(snapshot, "clock.steps", "clock.steps");
	return result == TOOL_DONE ? result : TOOL_INTERNAL;
}

/* A log that cannot be copied keeps its previous copy, and does not stop the others. */
static int
take_directory(struct backup *backup, struct catalog_dir *dir)
{
	struct snapshot s = { .from.fd = -1, .to.fd = -1, .run = backup->next.run, .dir = dir,
		.previous = find_previous(backup, dir->name) };
	int result = TOOL_PARTLY;

	if (dir->end < 0)
		tool_say("%s is not open; see logbroker status and the broker's log", dir->name);
	else if (folder_open(&s.from, &backup->data, dir->name, 0) == TOOL_DONE)
		result = folder_open(&s.to, &backup->destination, dir->name, O_CREAT | O_NOFOLLOW);
	if (result == TOOL_DONE)
		result = catalog_is_log(dir) ? snapshot_take_log(&s) : take_shared_files(backup, &s);
	folder_close(&s.from);
	folder_close(&s.to);
	if (result == TOOL_DONE || result == TOOL_INTERNAL)
		return result;
	tool_say("%s was skipped; the backup %s", dir->name, s.previous != NULL ? "keeps its previous copy" : "has no copy of it");
	backup->incomplete = result > backup->incomplete ? result : backup->incomplete;
	return catalog_assign(dir, s.previous);
}

static int
keep_removed_logs(struct backup *backup)
{
	size_t served = backup->next.count;

	catalog_sort(&backup->next);
	for (size_t i = 0; i < backup->previous.count; i++) {
		const struct catalog sorted = { .dirs = backup->next.dirs, .count = served };
		const struct catalog_dir *old = &backup->previous.dirs[i];
		struct catalog_dir *kept;

		if (catalog_find_dir(&sorted, old->name) != NULL || find_previous(backup, old->name) == NULL)
			continue;
		tool_say("the broker no longer serves %s; its copy stays until you remove %s/%s", old->name,
		    backup->destination.path, old->name);
		kept = catalog_add_dir(&backup->next, old->name, 0, 0);
		if (kept == NULL || catalog_assign(kept, old) != TOOL_DONE)
			return folder_fail(&backup->destination, "list", old->name);
	}
	return TOOL_DONE;
}

static int
update_destination(struct backup *backup)
{
	int result = TOOL_DONE;

	backup->next.run = backup->previous.run + 1;
	for (size_t i = 0; result == TOOL_DONE && i < backup->next.count; i++)
		result = take_directory(backup, &backup->next.dirs[i]);
	if (result == TOOL_DONE)
		result = keep_removed_logs(backup);
	if (result == TOOL_DONE)
		result = catalog_write(&backup->next, &backup->destination);
	if (result == TOOL_DONE)
		return destination_prune(&backup->destination, &backup->next, &backup->next);
	destination_prune(&backup->destination, &backup->previous, &backup->next);
	tool_say("the backup failed; %s %s", backup->destination.path,
	    backup->previous.run > 0 ? "still holds the previous one" : "holds none");
	return result;
}

/* The lock comes before the question, so that no run has older ends than the previous one. */
int
verb_backup(const struct options *options)
{
	struct backup backup = { .data.fd = -1, .destination.fd = -1 };
	int result = check_destination(options);

	if (result == TOOL_DONE)
		result = destination_open(&backup.destination, options->operands[0], true, &backup.previous);
	if (result == TOOL_DONE)
		result = ask_broker(&backup, options);
	if (result == TOOL_DONE)
		result = open_data(&backup);
	if (result == TOOL_DONE)
		result = check_origin(&backup);
	if (result == TOOL_DONE)
		result = update_destination(&backup);
	if (result == TOOL_DONE)
		result = summary_print(&backup.next, options->output);
	folder_close(&backup.data);
	folder_close(&backup.destination);
	catalog_free(&backup.previous);
	catalog_free(&backup.next);
	return result == TOOL_DONE ? backup.incomplete : result;
}
