/* Names the resource that ran out; see shortage.h. */
#include "worker/requests/shortage.h"

#include <errno.h>
#include <sys/statvfs.h>

#include "worker/requests/stage.h"

enum {
	MARGIN_BYTES = 64 * 1024,	/* cutting the remains of a failed write frees a few blocks, which ends no shortage */
	FEW_INODES = 4,			/* a failed roll gives back the files that it could create */
};

struct room {
	int64_t bytes, inodes;	/* free; -1: unknown, or not counted by this file system */
};

static struct room
measure_room(struct worker *worker)
{
	struct room room = { -1, -1 };
	struct statvfs fs;

	worker_begin_disk_call(worker);
	if (fstatvfs(worker->data_fd, &fs) == 0)
		room = (struct room){ (int64_t)(fs.f_bavail * fs.f_frsize), fs.f_files > 0 ? (int64_t)fs.f_favail : -1 };
	worker_end_disk_call(worker);
	return room;
}

/* ENOSPC means space or inodes. Finds out which, and sets the limit at which the shortage is over. */
static enum board_shortage
examine_full_disk(struct lane *lane)
{
	struct room room = measure_room(lane->worker);
	int64_t needed_bytes = (int64_t)stage_bytes(lane) + MARGIN_BYTES;
	bool inodes = room.inodes >= 0 && room.inodes < FEW_INODES && room.bytes > needed_bytes;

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

void
shortage_note(struct lane *lane, int error)
{
	board_set(&lane->slot->shortage, error == ENOSPC ? examine_full_disk(lane) : classify_error(error));
}

void
shortage_clear(struct lane *lane)
{
	board_set(&lane->slot->shortage, BOARD_NO_SHORTAGE);
}

void
shortage_check(struct worker *worker)
{
	struct room room = { -1, -1 };

	for (int32_t i = 0; i < worker->lane_count; i++) {
		struct lane *lane = &worker->lanes[i];
		enum board_shortage shortage = board_shortage(lane->slot);

		if (shortage != BOARD_SPACE && shortage != BOARD_INODES)
			continue;
		if (room.bytes < 0)
			room = measure_room(worker);
		if ((shortage == BOARD_SPACE ? room.bytes : room.inodes) > board_get(&lane->slot->shortage_limit))
			shortage_clear(lane);
	}
}
