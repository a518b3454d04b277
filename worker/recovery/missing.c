/* See missing.h. */
#include "worker/recovery/missing.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "common/topics.h"
#include "worker/recovery/refuse.h"
#include "worker/recovery/replay.h"

[[gnu::format(printf, 3, 4)]] static void
append_text(char *to, size_t size, const char *format, ...)
{
	size_t used = strlen(to);
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(to + used, size - used, format, arguments);
	va_end(arguments);
}

int
missing_is_listed(int data_fd, const char *name)
{
	char path[sizeof(TOPICS_KNOWN_NAME "/") + TOPICS_DIRECTORY_BYTES];
	struct stat st;

	snprintf(path, sizeof(path), TOPICS_KNOWN_NAME "/%s", name);
	if (fstatat(data_fd, path, &st, AT_SYMLINK_NOFOLLOW) == 0)
		return 1;
	return errno == ENOENT || errno == ENOTDIR ? 0 : -1;
}

/* The command ends the message, so that it is easy to copy. rm comes first, or repair would report the missing log again. */
void
missing_advise(char *to, size_t size, const char *data_dir, const char *name, bool is_listed, bool has_journal)
{
	append_text(to, size, "mount the log's directory, or put it in the place of the empty one. To give up its records and "
	    "begin at offset 0, run this instead: ");
	if (is_listed)
		append_text(to, size, "rm '%s/" TOPICS_KNOWN_NAME "/%s'%s", data_dir, name, has_journal ? " && " : "");
	if (has_journal)
		append_text(to, size, REPLAY_DROP_COMMAND, data_dir);
}

int
missing_check(struct recovery *r)
{
	int listed = missing_is_listed(r->data_fd, r->name);

	if (listed == 0)
		return 0;
	if (listed == -1) {
		r->short_of = errno == ENOMEM ? ENOMEM : 0;
		return refuse_log(r, "cannot read " TOPICS_KNOWN_NAME "/ in data_dir, which says whether this log is new or "
		    "missing: %s%s", strerror(errno), r->short_of != 0 ? "" : "; fix this and restart the broker");
	}
	refuse_log(r, "its directory has no log, but had one before. Stop the broker; then ");
	missing_advise(r->why, PARTITION_WHY_BYTES, recovery_name_data_dir(r), r->name, true, false);
	return -1;
}

int
missing_refuse_run(struct recovery *r, const struct journal_entry *run, const char *file)
{
	bool is_listed = missing_is_listed(r->data_fd, r->name) == 1;

	refuse_log(r, "its directory has no log, but %s holds its acknowledged offsets %" PRId64 " to %" PRId64
	    ". Stop the broker; then ", file, run->offset, run->end_offset - 1);
	missing_advise(r->why, PARTITION_WHY_BYTES, recovery_name_data_dir(r), r->name, is_listed, true);
	return -1;
}
