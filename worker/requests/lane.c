#include "worker/requests/lane.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/room.h"
#include "worker/recovery/replay.h"
#include "worker/storage/file.h"
#include "worker/storage/syscalls.h"

enum { REPORT_INTERVAL_S = 10 };

void
reply_queue_append(struct reply_queue *queue, struct reply *reply)
{
	reply->next = NULL;
	if (queue->last == NULL)
		queue->first = reply;
	else
		queue->last->next = reply;
	queue->last = reply;
}

struct reply *
reply_queue_pop(struct reply_queue *queue)
{
	struct reply *reply = queue->first;

	if (reply == NULL)
		return NULL;
	queue->first = reply->next;
	if (queue->first == NULL)
		queue->last = NULL;
	return reply;
}

static void
create(struct worker *worker, const struct topic *topic, int32_t partition)
{
	int32_t slot = topics_slot(&worker->topics, topic, partition);
	struct lane *lane = &worker->lanes[slot];

	lane->worker = worker;
	lane->topic = topic;
	lane->number = partition;
	lane->slot = &worker->boards[worker->number].slots[slot];
	topics_directory(topic, partition, lane->name);
}

/* FNV-1a over the name and the worker of each partition. A reload changes neither, so all running workers agree. */
static uint64_t
hash_placement(const struct topics *topics)
{
	static const uint64_t prime = UINT64_C(0x100000001b3);
	uint64_t hash = UINT64_C(0xcbf29ce484222325);

	for (const struct topic *topic = topics->list; topic < topics->list + topics->count; topic++) {
		for (const char *c = topic->name; *c != '\0'; c++)
			hash = (hash ^ (uint8_t)*c) * prime;
		for (int32_t p = 0; p < topic->partition_count; p++)
			hash = (hash ^ (uint64_t)(UINT8_MAX + 1 + topics_group(topics, topic, p))) * prime;
	}
	return hash;
}

int
lane_create_all(struct worker *worker)
{
	const struct topics *topics = &worker->topics;

	worker->lane_count = topics->slot_counts[worker->number];
	worker->lanes = calloc((size_t)worker->lane_count + 1, sizeof(*worker->lanes));
	if (worker->lanes == NULL)
		return -1;
	worker->journaling.owner = (struct journal_owner){ .broker_id = hash_placement(topics), .worker = worker->number };
	for (int32_t t = 0; t < topics->count; t++)
		for (int32_t p = 0; p < topics->list[t].partition_count; p++)
			if (topics_group(topics, &topics->list[t], p) == worker->number)
				create(worker, &topics->list[t], p);
	return 0;
}

static struct replay_reporter
make_reporter(const struct worker *worker)
{
	return (struct replay_reporter){ .data_dir = worker->quoted_data_dir, .topics = &worker->topics, .boards = worker->boards,
		.worker = worker->number };
}

static void
note_undeleted(struct worker *worker, const char *name)
{
	if (name != NULL)
		snprintf(worker->undeleted_journal, sizeof(worker->undeleted_journal), "%s", name);
}

void
lane_sweep_journals(struct worker *worker)
{
	const struct replay_reporter reporter = make_reporter(worker);

	note_undeleted(worker, replay_sweep(worker->data_fd, &worker->inherited, &reporter));
}

bool
lane_awaits_sweep(const struct worker *worker)
{
	const struct replay_reporter reporter = make_reporter(worker);

	for (size_t i = 0; i < worker->inherited.file_count; i++)
		if (replay_awaits_point(&worker->inherited, i, &reporter))
			return true;
	return false;
}

/* A log that opens or awaits space still depends on its journal, and jobs change its files. */
void
lane_sweep_journals_again(struct worker *worker)
{
	const struct replay_reporter reporter = make_reporter(worker);
	bool has_unopened_lane = false;

	if (!lane_awaits_sweep(worker))
		return;
	for (const struct lane *lane = worker->lanes; lane < worker->lanes + worker->lane_count; lane++) {
		if (lane->opening || (lane->log != NULL && partition_awaits_space(lane->log)))
			return;
		has_unopened_lane |= !lane->was_open;
	}
	worker_begin_disk_call(worker);
	note_undeleted(worker, replay_sweep_again(worker->data_fd, &worker->inherited, &reporter));
	worker_end_disk_call(worker);
	if (!has_unopened_lane && !lane_awaits_sweep(worker))
		journal_set_drop_records(&worker->inherited);
}

/*
 * The marker omits a log that has failed or could not be opened, so the next start recovers that one. A moved log gets an entry
 * with its end and one byte, which fits no segment. The next start then reports a shorter log in that place.
 */
void
lane_leave_all(struct worker *worker)
{
	struct stop_entry *entries = calloc((size_t)worker->lane_count + 1, sizeof(*entries));
	size_t count = 0;

	for (int32_t i = 0; entries != NULL && i < worker->lane_count; i++) {
		struct lane *lane = &worker->lanes[i];
		int64_t end = board_get(&lane->slot->high_watermark);

		if (lane_find_move(lane) != BOARD_NOT_MOVED && end > 0)
			entries[count].state = (struct stop_state){ .end = end, .position = 1, .file_bytes = 1 };
		else if (lane->log == NULL || partition_leave(lane->log, &entries[count].state) != 0)
			continue;
		entries[count++].name = lane->name;
	}
	if (entries == NULL || stop_marker_leave(worker->data_fd, worker->number, entries, count) != 0)
		log_warning("cannot write the clean-stop marker in data_dir: %s%s; the next start takes longer", strerror(errno),
		    room_explain(worker->data_fd, errno));
	free(entries);
	journal_set_free(&worker->inherited);
	if (journal_set_read(&worker->inherited, worker->data_fd, &worker->journaling.owner) == 0)
		lane_sweep_journals(worker);
}

size_t
lane_count_ends(const struct worker *worker)
{
	size_t count = (size_t)worker->lane_count;

	for (const struct lane *lane = worker->lanes; lane < worker->lanes + worker->lane_count; lane++)
		if (lane->log != NULL)
			count += partition_unstored_marks(lane->log)->count / MESSAGE_MARKS_MAX;
	return count;
}

/*
 * An index takes marks only with a flush, which would lengthen the pause. So the successor stores them. Adds them to *first and
 * to as many copies after it as they need. Returns the number of structs.
 */
static int32_t
hand_over_marks(struct message_end *first, const struct times *times)
{
	const size_t limit = (size_t)MESSAGE_REPEATS_MAX * MESSAGE_MARKS_MAX;
	struct message_end *end = first;

	for (size_t i = times->count > limit ? times->count - limit : 0; i < times->count; i++) {
		if (end->mark_count == MESSAGE_MARKS_MAX) {
			*++end = *first;
			end->mark_count = 0;
		}
		end->marks[end->mark_count].offset = times->marks[i].offset;
		end->marks[end->mark_count++].ms = times->marks[i].ms;
	}
	return (int32_t)(end - first) + 1;
}

int32_t
lane_release_all(struct worker *worker, struct message_end *ends)
{
	struct stop_state state;
	int32_t count = 0;

	for (int32_t i = 0; i < worker->lane_count; i++) {
		struct lane *lane = &worker->lanes[i];

		if (lane->log == NULL || partition_release(lane->log, &state) != 0)
			continue;
		ends[count] = (struct message_end){ .slot = i, .base = state.base, .end = state.end, .position = state.position,
			.file_bytes = state.file_bytes, .modified_ns = state.modified_ns };
		count += hand_over_marks(&ends[count], partition_unstored_marks(lane->log));
	}
	return count;
}

void
lane_free_all(struct worker *worker)
{
	for (int32_t i = 0; i < worker->lane_count; i++) {
		partition_close(worker->lanes[i].log);
		partition_close(worker->lanes[i].opened);
		free(worker->lanes[i].staged);
		times_free(&worker->lanes[i].find.marks);
		timeline_free_cache(&worker->lanes[i].find.cache);
		index_draft_discard(&worker->lanes[i].draft);
	}
	for (int i = 0; i < JOURNALING_FILES; i++)
		journal_close(&worker->journaling.files[i].journal);
	journal_set_free(&worker->inherited);
	free(worker->lanes);
	worker->lanes = NULL;
	worker->lane_count = 0;
}

/* What must outlast a power cut goes by way of the table: a test can only tell of the moment. The watermark goes first. */
void
lane_publish(struct lane *lane)
{
	if (lane->slot->opened && partition_log_start(lane->log) != board_get(&lane->slot->log_start))
		lane->start_moved_ns = clock_now_ns();
	syscalls.publish(&lane->slot->high_watermark, partition_visible_end(lane->log));
	syscalls.publish_durable(&lane->slot->durable_end, partition_durable_end(lane->log));
	board_publish(lane->slot, partition_log_start(lane->log), partition_visible_end(lane->log),
	    partition_durable_end(lane->log));
	board_set(&lane->slot->size_bytes, partition_size_bytes(lane->log));
	board_set(&lane->slot->segments, partition_segments(lane->log));
	board_set(&lane->slot->lacks_records, partition_lacks_records(lane->log));
	board_set(&lane->slot->unsynced_bytes, partition_unforced_bytes(lane->log));
}

void
lane_count_error(struct lane *lane, enum board_operation operation)
{
	board_add(&lane->worker->counters->storage_errors[operation], 1);
}

void
lane_report(struct lane *lane, enum board_operation operation, int error, const char *what, const char *advice)
{
	char more[LOG_MORE_BYTES];

	lane_count_error(lane, operation);
	if (log_limit_pass(&lane->log_limits[operation], (int64_t)REPORT_INTERVAL_S * CLOCK_NS_PER_S, more))
		log_error("partition %s: %s: %s%s; %s%s%s", lane->name, what, strerror(error),
		    room_explain(lane->worker->data_fd, error), advice,
		    file_is_disk_full(error) ? "; logbroker trim frees space" : "", more);
}
