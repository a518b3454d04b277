/* See powercut_manifest.h. */
#include "tests/faults/powercut_manifest.h"

#include <check.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "worker/storage/manifest.h"
#include "worker/storage/segment.h"

static enum manifest_state
read_manifest(const char *root, struct manifest *manifest)
{
	enum manifest_state state = MANIFEST_ABSENT;
	char path[PATH_MAX];
	int dir_fd;

	*manifest = (struct manifest){ .active_base = -1 };
	snprintf(path, sizeof(path), "%s/data/t-0", root);
	dir_fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (dir_fd != -1) {
		ck_assert_int_eq(manifest_read(dir_fd, manifest, &state), 0);
		close(dir_fd);
	}
	return state;
}

static bool
has_segment_between(const struct image *image, int64_t above, int64_t below)
{
	for (size_t i = 0; i < image->count; i++) {
		const char *name = strrchr(image->entries[i].path, '/');
		int64_t base;

		if (name == NULL || strcmp(name + strcspn(name, "."), ".log") != 0 || strstr(image->entries[i].path, "t-0") == NULL)
			continue;
		base = segment_parse_base(name + 1);
		if (base > above && base < below)
			return true;
	}
	return false;
}

/* The first release and a rebuild use no manifest. Both need segments without gaps. The release also needs them unpadded. */
static const char *
judge_sealed(const struct image *image, const struct manifest *manifest)
{
	bool has_older = false;

	for (size_t i = 0; i < manifest->count; i++) {
		char path[IMAGE_PATH_BYTES];
		const struct image_entry *file;

		snprintf(path, sizeof(path), "data/t-0/%020" PRId64 ".log", manifest->sealed[i].base);
		file = image_find(image, path);
		if (file == NULL && has_older)
			return "a segment is missing after an older one";
		if (file != NULL && file->size != manifest->sealed[i].bytes)
			return "a sealed segment has another size than the manifest lists";
		has_older = file != NULL;
	}
	return NULL;
}

const char *
powercut_manifest_judge(const struct image *image, const char *root, int64_t promised_end)
{
	struct manifest manifest;
	const char *fault;

	if (read_manifest(root, &manifest) == MANIFEST_DAMAGED)
		fault = "the manifest is damaged";
	else if (has_segment_between(image, manifest.active_base, promised_end))
		fault = "the manifest does not list a segment with durable records";
	else
		fault = judge_sealed(image, &manifest);
	manifest_free(&manifest);
	return fault;
}

uint64_t
powercut_manifest_identity(const char *root)
{
	struct manifest manifest;
	uint64_t hash = 0;

	if (read_manifest(root, &manifest) != MANIFEST_ABSENT)
		hash = image_hash_bytes(manifest.identity, sizeof(manifest.identity));
	manifest_free(&manifest);
	return hash;
}
