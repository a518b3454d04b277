/* See refuse.h. */
#include "worker/recovery/refuse.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

int
refuse_log(struct recovery *r, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(r->why, PARTITION_WHY_BYTES, format, arguments);
	va_end(arguments);
	return -1;
}

int
refuse_errno(struct recovery *r, int64_t base, const char *what)
{
	bool is_tried_again;

	if (file_is_shortage(errno))
		r->short_of = errno;
	is_tried_again = r->failed || start_follows_failure(r->start) || r->short_of != 0;
	return refuse_log(r, "%s/%020" PRId64 ".log: cannot %s: %s%s", r->name, base, what, strerror(errno),
	    is_tried_again ? "" : "; fix this and restart the broker");
}

int
refuse_disk(struct recovery *r, int64_t base, const char *what)
{
	if (start_rules[r->start].reads_disk && !refuse_only_lacks(r, errno))
		r->failed = true;
	return refuse_errno(r, base, what);
}

int
refuse_flush(struct recovery *r, int64_t base, const char *what)
{
	r->failed = true;
	return refuse_log(r, "%s/%020" PRId64 ".log: cannot flush %s: %s", r->name, base, what, strerror(errno));
}
