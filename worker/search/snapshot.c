/* See snapshot.h. */
#include "worker/search/snapshot.h"

#include <fcntl.h>
#include <sys/param.h>
#include <unistd.h>

#include "worker/storage/file.h"

int
snapshot_take(struct snapshot *snapshot, const struct partition *p, int64_t latest_ms)
{
	const struct segment *active = p->active;
	int64_t stored_end = MIN(MAX(p->stored.point.end, active->base), active->end);

	*snapshot = (struct snapshot){ .dir_fd = fcntl(p->dir_fd, F_DUPFD_CLOEXEC, 0), .format = p->settings.record_format,
		.active = { .base = active->base, .end = stored_end, .undated_ms = ~latest_ms }, .log_end = active->end };
	if (snapshot->dir_fd == -1)
		return -1;
	if (times_copy(&snapshot->unstored, &active->index.times, stored_end, active->end, latest_ms) == 0)
		return 0;
	times_free(&snapshot->unstored);
	return file_close(snapshot->dir_fd, -1);
}

void
snapshot_free(struct snapshot *snapshot)
{
	close(snapshot->dir_fd);
	times_free(&snapshot->unstored);
}

struct snapshot_extent
snapshot_get_extent(const struct partition *p, const struct sealed *sealed)
{
	int64_t end = sealed + 1 < p->sealed + p->sealed_count ? sealed[1].base : p->active->base;

	return (struct snapshot_extent){ sealed->base, end, times_estimate(sealed->last_append_ms), sealed->last_append_ms,
		sealed->span_ms };
}
