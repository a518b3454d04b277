/* See backup.h. */
#include "supervisor/status/backup.h"

#include "common/clock.h"

void
backup_take_report(struct backup *backup, const struct backup_report *report, int64_t now_ns)
{
	backup->has_report = true;
	backup->reported_ns = now_ns;
	backup->copied_bytes = report->copied_bytes;
	backup->total_bytes = report->total_bytes;
	if (report->age_ms < 0)
		return;
	backup->is_age_known = true;
	backup->round_ns = now_ns - report->age_ms * CLOCK_NS_PER_MS;
}

struct backup_view
backup_make_view(const struct backup *backup, int64_t max_age_ms, int64_t started_ns, int64_t now_ns)
{
	int64_t age_ns = now_ns - (backup->is_age_known ? backup->round_ns : started_ns);
	int64_t max_age_ns = max_age_ms * CLOCK_NS_PER_MS;

	return (struct backup_view){
		.is_shown = backup->has_report || max_age_ns > 0,
		.is_age_known = backup->is_age_known,
		.is_overdue = max_age_ns > 0 && age_ns > max_age_ns,
		.is_copying = backup->has_report && backup->copied_bytes >= 0,
		.age_ns = age_ns,
		.max_age_ns = max_age_ns,
		.report_age_ns = backup->has_report ? now_ns - backup->reported_ns : -1,
		.copied_bytes = backup->copied_bytes,
		.total_bytes = backup->total_bytes,
	};
}
