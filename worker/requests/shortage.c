/* Names the resource that ran out; see shortage.h. */
#include "worker/requests/shortage.h"

#include <errno.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/room.h"
#include "worker/requests/stage.h"

enum {
	/* Truncating a failed write frees a few blocks. This margin keeps them from ending the shortage. */
	MARGIN_BYTES = 64 * 1024,
	QUIET_S = 60,			/* a latch that cannot be measured ends this long after writing has resumed */
};

/* The partition may be on another disk than data_dir. */
static struct room
measure_room(struct lane *lane)
{
	struct worker *worker = lane->worker;
	struct room room;

	worker_begin_disk_call(worker);
	room = room_measure(lane->log != NULL ? partition_get_directory(lane->log) : worker->data_fd);
	worker_end_disk_call(worker);
	return room;
}

/* ENOSPC means space or inodes. Finds out which, and sets the limit at which the shortage is over. */
static enum board_shortage
examine_full_disk(struct lane *lane)
{
	struct room room = measure_room(lane);
	int64_t needed_bytes = (int64_t)stage_bytes(lane) + MARGIN_BYTES;
	bool inodes = room_lacks_inodes(room) && room.bytes > needed_bytes;

	board_set(&lane->slot->shortage_limit, inodes ? room.inodes : room.bytes + needed_bytes);
	return inodes ? BOARD_INODES : BOARD_SPACE;
}

static enum board_shortage
classify_error(int error)
{
	switch (error) {
	case EDQUOT:
		return BOARD_QUOTA;
	case EFBIG:
		return BOARD_FILE_SIZE;
	case EMFILE:
	case ENFILE:
		return BOARD_DESCRIPTORS;
	case ENOMEM:
		return BOARD_MEMORY;
	default:
		return BOARD_DEVICE;
	}
}

static void
set_latch(struct lane *lane, enum board_shortage shortage, int64_t bytes)
{
	board_set(&lane->slot->latched, shortage);
	board_set(&lane->slot->latched_bytes, bytes);
}

void
shortage_note(struct lane *lane, int error)
{
	enum board_shortage shortage = error == ENOSPC ? examine_full_disk(lane) : classify_error(error);
	int64_t bytes = (int64_t)stage_bytes(lane) + (error == ENOSPC ? MARGIN_BYTES : 0);

	board_set(&lane->slot->shortage, shortage);
	lane->resumed_ns = 0;
	if (error == ENOSPC || error == EDQUOT || error == EFBIG)
		set_latch(lane, shortage, MAX(bytes, board_get(&lane->slot->latched_bytes)));
}

void
shortage_clear(struct lane *lane)
{
	board_set(&lane->slot->shortage, BOARD_NO_SHORTAGE);
}

void
shortage_note_write(struct lane *lane, int64_t bytes)
{
	int64_t left = board_get(&lane->slot->latched_bytes);

	shortage_clear(lane);
	if (lane->resumed_ns == 0)
		lane->resumed_ns = lane->worker->now_ns;
	if (left > bytes)
		board_set(&lane->slot->latched_bytes, left - bytes);
	else if (board_get(&lane->slot->latched) != BOARD_NO_SHORTAGE)
		set_latch(lane, BOARD_NO_SHORTAGE, 0);
}

static bool
is_measurable(int64_t shortage)
{
	return shortage == BOARD_SPACE || shortage == BOARD_INODES;
}

static bool
is_latch_over(const struct lane *lane, struct room room)
{
	if (board_get(&lane->slot->latched) == BOARD_INODES)
		return !room_lacks_inodes(room);
	/* A write may be larger than the whole disk. */
	return room.bytes >= MIN(board_get(&lane->slot->latched_bytes), room.total_bytes / 2);
}

/* A quota and a limit on file sizes cannot be measured, and a quiet partition may take days to write what was refused. */
static void
expire_latch(struct lane *lane)
{
	int64_t latched = board_get(&lane->slot->latched);

	if ((latched == BOARD_QUOTA || latched == BOARD_FILE_SIZE) && lane->resumed_ns != 0 &&
	    lane->worker->now_ns - lane->resumed_ns >= QUIET_S * (int64_t)CLOCK_NS_PER_S)
		set_latch(lane, BOARD_NO_SHORTAGE, 0);
}

void
shortage_check(struct worker *worker)
{
	for (int32_t i = 0; i < worker->lane_count; i++) {
		struct lane *lane = &worker->lanes[i];
		enum board_shortage shortage = board_shortage(lane->slot);
		bool latched = is_measurable(board_get(&lane->slot->latched));
		struct room room;

		expire_latch(lane);
		if (!is_measurable(shortage) && !latched)
			continue;
		room = measure_room(lane);
		if (is_measurable(shortage) &&
		    (shortage == BOARD_SPACE ? room.bytes : room.inodes) > board_get(&lane->slot->shortage_limit))
			shortage_clear(lane);
		if (latched && is_latch_over(lane, room))
			set_latch(lane, BOARD_NO_SHORTAGE, 0);
	}
}
