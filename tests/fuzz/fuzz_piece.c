/*
 * libFuzzer: any bytes as a piece of a continuous backup, and as its name. An input that does not begin like a zstd frame is
 * compressed first, so that it passes the checksum. An accepted piece must leave valid logs, and nothing outside its directories.
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/shared/tool.h"
#include "client/tool/continuous/format/label.h"
#include "client/tool/continuous/format/positions.h"
#include "client/tool/continuous/restore/rebuild.h"
#include "tests/fuzz/fuzz_files.h"
#include "tests/fuzz/fuzz_target.h"
#include "worker/storage/scan.h"
#include "worker/storage/segment.h"

static struct folder top = { .fd = -1 };
static struct pack_reader reader;

static void
check_name(const uint8_t *data, size_t size)
{
	struct label label;
	char name[NAME_MAX + 1] = "";

	memcpy(name, data, size < NAME_MAX ? size : NAME_MAX);
	require(!label_parse(name, &label) || (label.number > 0 && strchr(name, '/') == NULL));
}

static void
write_piece(const uint8_t *data, size_t size)
{
	uint8_t *frame = malloc(ZSTD_compressBound(size));
	int fd = folder_create_file(&top, "piece");

	require(frame != NULL && fd != -1);
	if (data[0] != (ZSTD_MAGICNUMBER & 0xff)) {
		size = ZSTD_compress(frame, ZSTD_compressBound(size), data, size, 1);
		data = frame;
	}
	require(segment_write(fd, data, size, 0) == 0);
	close(fd);
	free(frame);
}

static void
check_log(const struct folder *stage, const struct catalog_dir *dir)
{
	struct manifest manifest;
	enum manifest_state state;
	struct folder log;

	require(folder_open(&log, stage, dir->name, O_NOFOLLOW) == TOOL_DONE);
	require(manifest_read(log.fd, &manifest, &state) == 0 && state == MANIFEST_CURRENT && manifest.log_start == dir->start);
	for (size_t i = 0; i <= manifest.count; i++) {
		int64_t base = manifest_base_at(&manifest, i), end = i < manifest.count ? manifest.sealed[i].end : dir->end;
		int fd = segment_open_file(log.fd, base, O_RDONLY);
		struct scan scan;

		require(fd != -1 && scan_records(fd, manifest.format, base, segment_file_bytes(fd), NULL, &scan) == 0);
		require(scan.records == end - base && scan.position == segment_file_bytes(fd));
		close(fd);
	}
	manifest_free(&manifest);
	folder_close(&log);
}

/* The positions may be impossible to write, such as a file below a file. Any user must be able to remove them again. */
static void
check_result(struct rebuild *rebuild)
{
	struct catalog catalog = { 0 };
	struct folder positions;

	require(rebuild_finish(rebuild, &catalog) == TOOL_DONE);
	for (size_t i = 0; i < catalog.count; i++)
		if (catalog_is_log(&catalog.dirs[i]))
			check_log(&rebuild->staging->stage, &catalog.dirs[i]);
	catalog_free(&catalog);
	for (size_t i = 0; i < rebuild->files.count; i++) {
		require(strstr(rebuild->files.files[i].path, "/../") == NULL);
		rebuild->files.files[i].mode |= S_IRWXU;
	}
	require(folder_open(&positions, &top, "positions", O_CREAT) == TOOL_DONE);
	positions_write(&rebuild->files, NULL, &positions);
	folder_close(&positions);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static int root_fd = -1;
	static struct tool_reason ignored;
	struct staging staging = { .data.fd = -1 };
	struct rebuild rebuild = { .staging = &staging, .directory.fd = -1 };

	if (size == 0)
		return 0;
	if (top.fd == -1)
		fuzz_files_prepare(&root_fd, &top.fd);
	top.reason = &ignored;
	check_name(data, size);
	write_piece(data, size);
	require(folder_open(&staging.stage, &top, "stage", O_CREAT) == TOOL_DONE);
	if (rebuild_apply(&rebuild, &reader, top.fd, "piece") == 0)
		check_result(&rebuild);
	else
		require(errno == EBADMSG || errno == EPROTONOSUPPORT);
	rebuild_free(&rebuild);
	staging_close(&staging);
	require(folder_remove_tree(top.fd, "stage") == 0 && folder_remove_tree(top.fd, "positions") == 0);
	require(folder_expect_empty(&top, "piece", "") == TOOL_DONE);
	return 0;
}
