/* See saved.h. */
#include "client/tool/positions/seek/saved.h"

#include <sys/stat.h>

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "client/tool/positions/follower.h"
#include "client/tool/positions/shares.h"
#include "client/tool/positions/seek/holders.h"
#include "common/process.h"

enum { NAME_BYTES = PATH_MAX + 32, OPEN_FLAGS = O_CLOEXEC | O_NONBLOCK | O_NOCTTY };

/* ---- reading ---- */

/* `read_file` is checkpoint_read or checkpoint_lock. */
static int
read_positions(struct saved *saved, int (*read_file)(struct checkpoint *, const char *, const char *))
{
	struct checkpoint *positions = &saved->positions;
	const char *path = saved->options->checkpoint, *topic = saved->options->operands[0];
	int result = shares_is_directory(path) ? shares_read(positions, path) : read_file(positions, path, NULL);

	if (result != TOOL_DONE)
		return result;
	if (positions->http_text != NULL) {
		/* A follower's list is only a note for the lag report. The places that it leaves out must move too. */
		free(positions->selection);
		positions->selection = NULL;
		return follower_decode(positions, saved->options);
	}
	if (strcmp(positions->topic, topic) == 0)
		return checkpoint_read_fingerprints(positions, nullptr);
	tool_say("%s belongs to the topic %s, not to %s; check the path and the topic", path, positions->topic, topic);
	return TOOL_USAGE;
}

/* Messages name the file of one partition, or a lock. Either would be taken for a damaged position, with harmful advice. */
static int
refuse_side_file(const char *path)
{
	const char *name = basename(path), *dot = strrchr(name, '.');
	char topic_file[NAME_BYTES];
	struct stat status;

	if (stat(path, &status) != 0 || !S_ISREG(status.st_mode))
		return TOOL_DONE;
	snprintf(topic_file, sizeof(topic_file), "%.*stopic", (int)(name - path), path);
	if (status.st_size == 0 && strcmp(dot != NULL ? dot + 1 : name, "lock") == 0)
		tool_say("%s is a lock; give the follower's position file, or the consumer's directory", path);
	else if (name[strspn(name, "0123456789")] == '\0' && access(topic_file, F_OK) == 0)
		tool_say("%s is one partition of a consumer; give its directory, and the partition as TOPIC/%s", path, name);
	else
		return TOOL_DONE;
	return TOOL_USAGE;
}

int
saved_read(struct saved *saved, const struct options *options)
{
	int result = refuse_side_file(options->checkpoint);

	*saved = (struct saved){ .options = options, .positions.fd = -1 };
	return result == TOOL_DONE ? read_positions(saved, checkpoint_read) : result;
}

void
saved_close(struct saved *saved)
{
	for (int i = 0; i < saved->lock_count; i++)
		if (saved->locks[i] >= 0)
			close(saved->locks[i]);
	free(saved->locks);
	checkpoint_close(&saved->positions);
}

/* ---- locking ---- */

static int
refuse_file(const char *name, const char *problem)
{
	tool_say("%s: %s", name, problem);
	return TOOL_USAGE;
}

static int
check_lock(const char *name, int error)
{
	if (error != EWOULDBLOCK)
		return error == 0 ? TOOL_DONE : refuse_file(name, tool_explain(error));
	tool_say("%s: a reader holds this position; stop it, and run this command again", name);
	return TOOL_BUSY;
}

/* Looks for a reader in Node.js. Its lock cannot be taken without creating a file. */
static int
probe_readers(const struct saved *saved)
{
	bool is_directory = saved->positions.is_directory;
	char name[NAME_BYTES];
	int error = 0;

	for (int i = 0; i < saved->lock_count && error == 0; i++) {
		if (!is_directory)
			snprintf(name, sizeof(name), "%s.locks", checkpoint_file(&saved->positions));
		else if (saved->locks[i] >= 0)
			snprintf(name, sizeof(name), "%s/locks/%d.locks", saved->positions.path, i);
		else
			continue;
		error = holders_probe(name);
		if (error == ENOENT)
			error = 0;
	}
	return error == 0 ? TOOL_DONE : check_lock(name, error);
}

/* The file is overwritten in place, so a link could make root change any file. */
static int
lock_partition(struct saved *saved, int32_t partition)
{
	char name[NAME_BYTES];
	struct stat status;
	int fd;

	snprintf(name, sizeof(name), "%s/%d", saved->positions.path, partition);
	fd = saved->locks[partition] = open(name, O_RDWR | O_NOFOLLOW | OPEN_FLAGS);
	if (fd < 0 || fstat(fd, &status) != 0)
		return refuse_file(name, errno == ELOOP ? "it is a symbolic link; replace it with a copy" : tool_explain(errno));
	if (status.st_nlink > 1 && geteuid() == 0)
		return refuse_file(name, "root writes to no file that has a second hard link; replace it with a copy");
	return check_lock(name, holders_lock(fd));
}

static int
lock_directory(struct saved *saved, const struct target *target)
{
	int result = TOOL_DONE;

	process_raise_descriptor_limit();
	for (int32_t i = 0; i < saved->lock_count && result == TOOL_DONE; i++)
		if (checkpoint_holds(&saved->positions, i) && target_chooses(target, i))
			result = lock_partition(saved, i);
	return result;
}

static int
lock_follower(struct saved *saved)
{
	const char *path = checkpoint_file(&saved->positions);
	char name[NAME_BYTES];

	snprintf(name, sizeof(name), "%s.lock", path);
	/* NFS locks only a descriptor that is open for writing. Elsewhere a file that root has left works too. */
	saved->locks[0] = open(name, O_RDWR | OPEN_FLAGS);
	if (saved->locks[0] < 0 && errno == EACCES)
		saved->locks[0] = open(name, O_RDONLY | OPEN_FLAGS);
	if (saved->locks[0] >= 0)
		return check_lock(name, holders_lock(saved->locks[0]));
	if (errno != ENOENT)
		return check_lock(name, errno);
	snprintf(name, sizeof(name), "%s.locks", path);
	if (access(name, F_OK) != 0)
		tool_say("%s has no lock file, so seek cannot tell whether its follower runs; a running one overwrites the move",
		    path);
	return TOOL_DONE;
}

/* The file is replaced, and only root can give the new one to another user. checkpoint_lock takes the tool's lock later. */
static int
lock_file(struct saved *saved)
{
	const char *path = saved->positions.path;
	struct stat status;

	if (stat(path, &status) != 0 || !S_ISREG(status.st_mode))
		return refuse_file(path, "it is not a regular file; give the reader's file itself");
	if (geteuid() != 0 && geteuid() != status.st_uid)
		return refuse_file(path, "it belongs to another user; run this command as that user or as root");
	return saved->positions.http_text != NULL ? lock_follower(saved) : TOOL_DONE;
}

int
saved_lock(struct saved *saved, const struct target *target)
{
	int count = saved->positions.is_directory ? saved->positions.count : 1, files = saved->positions.http.count, result;

	if (geteuid() == 0 && holders_has_link_of_user(saved->positions.path))
		return refuse_file(saved->positions.path, "root writes through no link of another user; give the real path");
	saved->locks = calloc((size_t)count + 1, sizeof(int));
	if (saved->locks == NULL) {
		tool_say("out of memory");
		return TOOL_INTERNAL;
	}
	while (saved->lock_count < count)
		saved->locks[saved->lock_count++] = -1;
	result = saved->positions.is_directory ? lock_directory(saved, target) : lock_file(saved);
	if (result == TOOL_DONE)
		result = probe_readers(saved);
	if (result != TOOL_DONE)
		return result;
	checkpoint_close(&saved->positions);
	result = read_positions(saved, checkpoint_lock);
	/* A consumer has added a partition since the first reading, and that file is not locked. */
	if (result == TOOL_DONE && saved->positions.http.count != files)
		return check_lock(saved->positions.path, EWOULDBLOCK);
	return result;
}

/* ---- writing ---- */

/* Takes the lock under which consumers add files, as far as they have created it. Sets *fd to a descriptor, or to -1. */
static int
lock_additions(const struct saved *saved, int *fd)
{
	char name[NAME_BYTES];
	int error;

	snprintf(name, sizeof(name), "%s/lock", saved->positions.path);
	*fd = open(name, O_RDWR | OPEN_FLAGS);
	error = *fd >= 0 ? holders_lock(*fd) : errno;
	if (error != 0 && error != ENOENT)
		return check_lock(name, error);
	snprintf(name, sizeof(name), "%s/locks/lock.locks", saved->positions.path);
	error = holders_probe(name);
	return error == ENOENT ? TOOL_DONE : check_lock(name, error);
}

static int
add_files(const struct saved *saved, const struct moves *moves)
{
	struct place *places = calloc((size_t)moves->count + 1, sizeof(*places));
	int fd = -1, count = 0, result = TOOL_DONE;

	if (places == NULL) {
		tool_say("out of memory");
		return TOOL_INTERNAL;
	}
	for (const struct move *move = moves->list; move < moves->list + moves->count; move++)
		if (move->is_added)
			places[count++] = move->to;
	if (count > 0)
		result = lock_additions(saved, &fd);
	if (count > 0 && result == TOOL_DONE)
		result = shares_add(&saved->positions, places, count);
	if (fd >= 0)
		close(fd);
	free(places);
	return result;
}

static int
write_directory(const struct saved *saved, const struct moves *moves)
{
	int result = add_files(saved, moves);

	if (result != TOOL_DONE)
		return result;
	for (const struct move *move = moves->list; move < moves->list + moves->count; move++) {
		int32_t partition = move->to.partition;

		if (!move->is_change || move->is_added)
			continue;
		if (shares_write(partition < saved->lock_count ? saved->locks[partition] : -1, &move->to) != 0) {
			tool_say("%s/%d: cannot save the position: %s", saved->positions.path, partition, tool_explain(errno));
			tool_say("some partitions may have moved; run this command again to finish");
			return TOOL_PARTLY;
		}
	}
	return TOOL_DONE;
}

static int
write_file(struct checkpoint *positions, const struct moves *moves)
{
	for (const struct move *move = moves->list; move < moves->list + moves->count; move++) {
		struct place *place = position_find(&positions->http, move->to.partition);

		if (!move->is_change)
			continue;
		if (place != NULL)
			*place = move->to;
		else if (positions->http_text != NULL)
			position_add(&positions->http, move->to.partition, &move->to);	/* moves_plan has checked the room */
		else if (checkpoint_set_place(positions, &move->to) != 0)
			return TOOL_INTERNAL;
	}
	if (positions->http_text != NULL && follower_encode(positions) != 0)
		return TOOL_INTERNAL;
	return checkpoint_save(positions) == 0 ? TOOL_DONE : TOOL_INTERNAL;
}

int
saved_write(struct saved *saved, const struct moves *moves)
{
	int result = probe_readers(saved);

	if (result == TOOL_DONE)
		result = saved->positions.is_directory ? write_directory(saved, moves) : write_file(&saved->positions, moves);
	if (result != TOOL_DONE)
		return result;
	result = probe_readers(saved);
	if (result != TOOL_DONE)
		tool_say("the move is saved, but a reader that started meanwhile may overwrite it");
	return result;
}
