/* See settle.h. */
#include "worker/recovery/settle.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "common/log.h"
#include "worker/recovery/refuse.h"
#include "worker/storage/roll.h"
#include "worker/storage/syscalls.h"

int
settle_new_log(struct recovery *r)
{
	r->active = roll_create_segment(r->dir_fd, 0, r->settings->record_format, r->settings->index_interval_bytes);
	if (r->active == NULL || syscalls.fdatasync(r->active->fd) == -1 || roll_publish_segment(r->dir_fd, 0) == -1)
		return refuse_disk(r, 0, "create");
	r->created = true;
	return 0;
}

/* A mapped log allocates its own blocks. Truncating to the same size frees those that a roll reserved in the other mode. */
static void
free_reserved_blocks(const struct recovery *r)
{
	const struct segment *active = r->active;

	if (r->settings->mapped && segment_file_bytes(active->fd) == active->bytes && roll_find_reserved_bytes(active) > 0)
		segment_truncate(active->fd, active->bytes);
}

int
settle_size(struct recovery *r)
{
	int64_t bytes = r->active->bytes, file_bytes;
	bool mapped = r->settings->mapped;

	free_reserved_blocks(r);
	file_bytes = segment_file_bytes(r->active->fd);
	if (file_bytes == -1)
		return refuse_disk(r, r->active->base, "stat");
	if (file_bytes > bytes && (!mapped || start_rules[r->start].reads_disk)) {
		if (segment_truncate(r->active->fd, bytes) == -1)
			return refuse_disk(r, r->active->base, "cut");
		file_bytes = bytes;
	}
	if (mapped && bytes < r->settings->segment_bytes)
		bytes = r->settings->segment_bytes;
	if (file_bytes != bytes)
		segment_truncate(r->active->fd, bytes);
	r->as_left = r->as_left && file_bytes == bytes && file_bytes == r->stopped->file_bytes;
	return 0;
}

int
settle_flush(struct recovery *r)
{
	int64_t base = r->active->base;
	bool empty = r->survey->manifest.count == 0 && r->active->bytes == 0;

	if (syscalls.fdatasync(r->active->fd) == -1)
		return refuse_flush(r, base, "the log");
	if (syscalls.fsync(r->dir_fd) == -1)
		return refuse_flush(r, base, "the directory");
	/* The directory itself may be new, from us or from a start that got no further. Nothing was appended then. */
	if (empty && syscalls.fsync(r->data_fd) == -1)
		return refuse_flush(r, base, "the data directory");
	return 0;
}

/* Without the manifest, only the index of a lost segment shows that an empty one after the gap belongs to the log. */
static bool
bridges_gap(const struct recovery *r, const char *name)
{
	int64_t base = segment_parse_base(name);

	return r->active->bytes == 0 && base >= r->survey->manifest.log_start && base < r->active->base
	    && strcmp(name + SEGMENT_BASE_DIGITS, ".index") == 0;
}

static void
remove_leftovers(const struct recovery *r)
{
	for (size_t i = 0; i < r->survey->listing.leftover_count; i++) {
		const char *name = r->survey->listing.leftovers[i];

		if (!bridges_gap(r, name) && syscalls.unlink(r->dir_fd, name) == -1 && errno != ENOENT)
			log_warning("%s/%s: cannot remove this leftover file: %s; it is ignored", r->name, name,
			    strerror(errno));
	}
}

static int
refuse_manifest(struct recovery *r, const char *what)
{
	if (file_is_shortage(errno) && !file_is_disk_full(errno))
		r->short_of = errno;
	else
		r->failed = true;
	return refuse_log(r, "%s/" MANIFEST_NAME ": cannot %s: %s. Check the disk and the permissions", r->name, what,
	    strerror(errno));
}

/* A worker may have died between a change and its flush. */
static int
flush_manifest(struct recovery *r)
{
	int fd = segment_open_regular(r->dir_fd, MANIFEST_NAME, O_RDONLY);

	return fd == -1 || file_close(fd, syscalls.fdatasync(fd)) == -1 ? refuse_manifest(r, "flush") : 0;
}

/* Runs when the segments and their names are durable. After a failed flush, only a new file is sure to reach the disk. */
static int
settle_manifest(struct recovery *r)
{
	struct survey *survey = r->survey;

	if (survey->state == MANIFEST_CURRENT && !start_rules[r->start].rewrites_manifest)
		return r->as_left ? 0 : flush_manifest(r);
	survey->file_bytes = manifest_bytes(survey->manifest.count);
	if (manifest_write(r->dir_fd, &survey->manifest) == 0)
		return 0;
	if (!file_is_disk_full(errno))
		return refuse_manifest(r, "write");
	/* Take no record while the stored manifest names the other format: repair would cut it off. */
	if (survey->format_changed)
		return refuse_disk(r, r->active->base, "change its record_format");
	log_warning("%s/" MANIFEST_NAME ": cannot be written: %s; the log opens, but backups may skip it until there is room. "
	    "Free disk space, then run 'logbroker restart-worker --all'", r->name, strerror(errno));
	survey->file_bytes = -1;
	return 0;
}

/* True after a reload from visibility = written to durable. The records were visible, and only a flush keeps them so. */
static bool
has_shown_unflushed(const struct recovery *r)
{
	return start_rules[r->start].leaves_unflushed && r->settings->durable_only && r->known->shown_end > r->known->durable_end;
}

int
settle_directory(struct recovery *r)
{
	remove_leftovers(r);
	if (has_shown_unflushed(r))
		r->as_left = false;
	if (!r->as_left && settle_flush(r) == -1)
		return -1;
	return settle_manifest(r);
}
