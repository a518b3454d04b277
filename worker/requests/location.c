/* Notices a data directory that was moved, replaced or mounted over; see location.h. */
#include "worker/requests/location.h"

#include <sys/stat.h>

#include "common/lockfile.h"

static void
run_check(struct job *job)
{
	struct location *location = (struct location *)job;
	const struct worker *worker = location->worker;
	struct stat used, named;

	if (fstat(worker->data_fd, &used) != 0 || stat(worker->data_dir, &named) != 0 || used.st_dev != named.st_dev ||
	    used.st_ino != named.st_ino)
		location->found = BOARD_DATA_MOVED;
	else if (!lockfile_is_in(MESSAGE_LOCK_FD, worker->data_fd))
		location->found = BOARD_DATA_UNLOCKED;
	else
		location->found = BOARD_DATA_IN_PLACE;
}

static void
report_check(struct job *job)
{
	struct location *location = (struct location *)job;
	const struct worker *worker = location->worker;

	location->worker = NULL;
	if (board_get(&worker->counters->data_dir) == location->found)
		return;
	if (location->found == BOARD_DATA_MOVED)
		log_error("%s no longer names the data directory in use (moved, mounted over or unreachable). Records still go to "
		    "the original directory; put it back before the next start", worker->data_dir);
	else if (location->found == BOARD_DATA_UNLOCKED)
		log_error("%s/lock was removed or replaced, so a second broker could start there; restart this broker",
		    worker->data_dir);
	else
		log_info("%s names the locked data directory again", worker->data_dir);
	board_set(&worker->counters->data_dir, location->found);
}

void
location_check(struct location *location, const struct worker *worker)
{
	if (worker->number != 0 || location->worker != NULL)
		return;
	*location = (struct location){ .job = { run_check, report_check, NULL }, .worker = worker };
	jobs_submit(worker->jobs, &location->job);
}
