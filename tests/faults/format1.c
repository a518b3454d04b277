/* See format1.h. */
#include "tests/faults/format1.h"

#include <check.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "common/crc32c.h"
#include "tests/kit/wire.h"
#include "worker/storage/manifest.h"

static void
put_checksum(struct wire_bytes *list, size_t from)
{
	wire_put_i32(list, (int32_t)crc32c(list->data + from, list->length - from));
}

static void
put_entry(struct wire_bytes *list, const struct manifest_entry *entry)
{
	size_t from = list->length;

	wire_put_i64(list, entry->base);
	wire_put_i64(list, entry->end);
	wire_put_i64(list, entry->bytes);
	wire_put_i64(list, entry->last_append_ms);
	put_checksum(list, from);
}

static void
write_sealed_list(int dir_fd, const struct manifest *manifest)
{
	struct wire_bytes list = { 0 };
	int fd = openat(dir_fd, SEALED_LIST_NAME, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0640);

	ck_assert_int_ne(fd, -1);
	wire_put(&list, "lbsealed\0\0\0\1", 12);
	put_checksum(&list, 0);
	for (size_t i = 0; i < manifest->count; i++)
		put_entry(&list, &manifest->sealed[i]);
	if (manifest->log_start > 0)
		put_entry(&list, &(struct manifest_entry){ .base = manifest->log_start, .end = manifest->log_start });
	ck_assert_int_eq(write(fd, list.data, list.length), (ssize_t)list.length);
	wire_bytes_free(&list);
	close(fd);
}

static void
write_earlier_manifest(int dir_fd, const struct manifest *manifest)
{
	struct manifest earlier = *manifest;

	earlier.count /= 2;
	earlier.log_start = manifest_base_at(manifest, 0);
	earlier.active_base = manifest_base_at(manifest, earlier.count);
	ck_assert_int_eq(manifest_write(dir_fd, &earlier), 0);
}

static void
remove_indexes(int dir_fd, const struct manifest *manifest)
{
	char name[32];

	for (size_t i = 0; i <= manifest->count; i++) {
		snprintf(name, sizeof(name), "%020" PRId64 ".index", manifest_base_at(manifest, i));
		unlinkat(dir_fd, name, 0);
	}
}

void
format1_make(const char *path, enum format1_kind kind)
{
	int dir_fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct manifest manifest;
	enum manifest_state state;

	if (dir_fd == -1)
		return;
	ck_assert_int_eq(manifest_read(dir_fd, &manifest, &state), 0);
	if (unlinkat(dir_fd, MANIFEST_NAME, 0) == 0) {
		if (kind == FORMAT1_DOWNGRADED)
			write_earlier_manifest(dir_fd, &manifest);
		if (kind == FORMAT1_BARE)
			remove_indexes(dir_fd, &manifest);
		else
			write_sealed_list(dir_fd, &manifest);
	}
	manifest_free(&manifest);
	close(dir_fd);
}
