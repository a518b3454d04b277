/* Lists the open logs in the data directory; see known.h. */
#include "supervisor/known.h"

#include <dirent.h>
#include <errno.h>
#include <event2/event.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/config/placement.h"
#include "supervisor/status/saver.h"

/* More new files than this would slow the start down, so they are created while the broker serves. */
constexpr int AWAITED_PARTITIONS_MAX = 100;

enum state : uint8_t { STATE_CLOSED, STATE_DUE, STATE_LISTED };

/* A running save owns `states`. */
struct known {
	int data_fd;
	const struct topics *topics;
	const struct boards *boards;
	struct event *timer;	/* pending while a log is not listed, or the thread runs */
	struct saver saver;
	bool has_begun;
	enum state states[];	/* by the number of the partition among those of all topics */
};

/* ---- on the disk ---- */

/* Notes that the log has an entry, or removes the entry if the log is not configured. Returns true after a removal. */
static bool
compare_entry(struct known *known, int dir_fd, const char *name)
{
	int32_t partition = topics_parse_directory(name);
	const struct topic *topic;

	if (partition < 0)
		return false;
	topic = topics_find(known->topics, (struct codec_name){ name, (size_t)(strrchr(name, '-') - name) });
	if (topic == nullptr || partition >= topic->partition_count)
		return unlinkat(dir_fd, name, 0) == 0;
	if (known->states[topic->first_number + partition] == STATE_DUE)
		known->states[topic->first_number + partition] = STATE_LISTED;
	return false;
}

/* Returns true after a removal. Avoids readdir, because a thread's first malloc takes 64 MiB of addresses for good. */
static bool
compare_entries(struct known *known, int dir_fd)
{
	alignas(struct dirent64) char buffer[16 * 1024];
	const struct dirent64 *entry;
	bool has_removed = false;

	for (ssize_t size; (size = getdents64(dir_fd, buffer, sizeof(buffer))) > 0;)
		for (ssize_t at = 0; at < size; at += entry->d_reclen) {
			entry = (const void *)(buffer + at);
			if (compare_entry(known, dir_fd, entry->d_name))
				has_removed = true;
		}
	return has_removed;
}

/* Returns 0, or -1 with errno. */
static int
create_entries(struct known *known, int dir_fd)
{
	for (const struct topic *topic = known->topics->list; topic < known->topics->list + known->topics->count; topic++)
		for (int32_t i = 0; i < topic->partition_count; i++) {
			char name[TOPICS_DIRECTORY_BYTES];
			int fd;

			if (known->states[topic->first_number + i] != STATE_DUE)
				continue;
			topics_directory(topic, i, name);
			fd = openat(dir_fd, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0640);
			if (fd == -1 && errno != EEXIST)
				return -1;
			if (fd != -1)
				close(fd);
			known->states[topic->first_number + i] = STATE_LISTED;
		}
	return 0;
}

static bool
has_state(const struct known *known, enum state state)
{
	return memchr(known->states, state, (size_t)placement_partitions(known->topics)) != nullptr;
}

/* Writes nothing if the list is right. Returns 0, or -1 with errno. */
static int
update_entries(struct known *known, int dir_fd)
{
	bool has_removed = compare_entries(known, dir_fd);

	if (!has_state(known, STATE_DUE))
		return has_removed ? fsync(dir_fd) : 0;
	if (create_entries(known, dir_fd) == -1 || fsync(dir_fd) == -1)
		return -1;
	return fsync(known->data_fd);	/* the list itself may be new */
}

static int
run_update(void *context)
{
	constexpr int flags = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
	struct known *known = context;
	int fd = openat(known->data_fd, TOPICS_KNOWN_NAME, flags), error;

	if (fd == -1 && errno == ENOENT && mkdirat(known->data_fd, TOPICS_KNOWN_NAME, 0750) == 0)
		fd = openat(known->data_fd, TOPICS_KNOWN_NAME, flags);
	error = fd == -1 || update_entries(known, fd) == -1 ? errno : 0;
	if (fd != -1)
		close(fd);
	return error;
}

static const struct saver_task TASK = { run_update, "list the open logs in " TOPICS_KNOWN_NAME "/ of data_dir",
	"until that works, a log whose directory vanishes may begin again at offset 0" };

/* ---- in the loop ---- */

static void
read_boards(struct known *known)
{
	const struct topics *topics = known->topics;

	for (const struct topic *topic = topics->list; topic < topics->list + topics->count; topic++)
		for (int32_t i = 0; i < topic->partition_count; i++) {
			const struct board *board = &known->boards->maps[topics_group(topics, topic, i)];
			const struct board_partition *slot = &board->slots[topics_slot(topics, topic, i)];
			enum state *state = &known->states[topic->first_number + i];

			if (slot->opened == 0 || slot->state == BOARD_CLOSED)
				*state = STATE_CLOSED;
			else if (*state == STATE_CLOSED)
				*state = STATE_DUE;
		}
}

static void
arm_timer(struct known *known)
{
	if (known->saver.is_running || has_state(known, STATE_DUE) || has_state(known, STATE_CLOSED))
		evtimer_add(known->timer, &(struct timeval){ .tv_sec = 1 });
}

void
known_look(struct known *known)
{
	if (!known->has_begun)
		return;
	saver_collect(&known->saver);
	if (!known->saver.is_running) {
		read_boards(known);
		if (has_state(known, STATE_DUE))
			saver_start(&known->saver, &TASK, known);
	}
	arm_timer(known);
}

static void
on_timer(evutil_socket_t, short, void *context)
{
	known_look(context);
}

struct known *
known_new(struct event_base *base, int data_fd, const struct topics *topics, const struct boards *boards)
{
	struct known *known = calloc(1, sizeof(*known) + (size_t)placement_partitions(topics) * sizeof(enum state));

	if (known == nullptr)
		return nullptr;
	known->data_fd = data_fd;
	known->topics = topics;
	known->boards = boards;
	known->timer = evtimer_new(base, on_timer, known);
	if (known->timer != nullptr)
		return known;
	free(known);
	return nullptr;
}

void
known_begin(struct known *known)
{
	struct timespec deadline;

	known->has_begun = true;
	read_boards(known);
	saver_start(&known->saver, &TASK, known);
	clock_gettime(CLOCK_REALTIME, &deadline);
	if (placement_partitions(known->topics) <= AWAITED_PARTITIONS_MAX)
		deadline.tv_sec++;
	saver_wait(&known->saver, &deadline);
	arm_timer(known);
}

void
known_free(struct known *known)
{
	if (known == nullptr)
		return;
	saver_wait(&known->saver, nullptr);
	read_boards(known);
	if (has_state(known, STATE_DUE))
		saver_run_here(&known->saver, &TASK, known);
	event_free(known->timer);
	free(known);
}
