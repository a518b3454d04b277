/* Explains unlisted segment files, see unlisted.h. */
#include "client/tool/offline/unlisted.h"

#include <fcntl.h>
#include <string.h>

enum { COMPARE_BYTES = 64 * 1024 };

static bool
have_same_bytes(int dir_fd, int64_t one, int64_t other)
{
	static uint8_t ours[COMPARE_BYTES], theirs[COMPARE_BYTES];
	int fds[2] = { segment_open_file(dir_fd, one, O_RDONLY), segment_open_file(dir_fd, other, O_RDONLY) };
	bool same = fds[0] != -1 && fds[1] != -1;
	ssize_t n = 1;

	for (int64_t at = 0; same && n > 0; at += n) {
		n = segment_read(fds[0], ours, COMPARE_BYTES, at);
		same = n >= 0 && segment_read(fds[1], theirs, COMPARE_BYTES, at) == n && memcmp(ours, theirs, (size_t)n) == 0;
	}
	for (int i = 0; i < 2; i++)
		if (fds[i] != -1)
			close(fds[i]);
	return same;
}

/* A running broker removes the new segments of a roll that failed. */
static bool
has_vanished(int dir_fd, int64_t base)
{
	char name[SEGMENT_NAME_BYTES];

	segment_name(name, base);
	return faccessat(dir_fd, name, F_OK, 0) == -1 && errno == ENOENT;
}

/* Returns the base of a missing segment of that size, or -1. */
static int64_t
find_missing(const struct survey *survey, int64_t bytes)
{
	for (size_t i = 0; i < survey->manifest.count; i++)
		if (survey->sealed[i] == SURVEY_MISSING && survey->manifest.sealed[i].bytes == bytes)
			return survey->manifest.sealed[i].base;
	return -1;
}

bool
unlisted_explain(const struct survey *survey, int dir_fd, const struct listing_segment *file, struct finding *finding)
{
	const struct manifest *manifest = &survey->manifest;
	size_t at = manifest_seek(manifest, file->base);

	if (manifest_base_at(manifest, at) == file->base || has_vanished(dir_fd, file->base))
		return false;
	*finding = finding_new(FINDING_FOREIGN);
	if (survey->beyond_base != -1 && file->base >= survey->beyond_base) {
		finding->kind = FINDING_BEYOND;
	} else if (file->bytes == 0) {
		finding->kind = FINDING_EMPTY;
	} else if (file->base < manifest->log_start) {
		finding->kind = FINDING_EARLY;
	} else if ((finding->offset = find_missing(survey, file->bytes)) != -1) {
		finding->kind = FINDING_MISNAMED;
	} else {
		finding->other = manifest_base_at(manifest, file->base > manifest->active_base ? at : at - 1);
		finding->kind = have_same_bytes(dir_fd, file->base, finding->other) ? FINDING_DOUBLED : FINDING_INSIDE;
	}
	return true;
}
