/*
 * libFuzzer: any bytes as a journal beside a log of one record. Replay must keep that record, and a second start must find the
 * same end. Each 256 bytes of the input begin a block of the file, which gets a right checksum unless its first byte is odd.
 */
#include <fcntl.h>
#include <string.h>

#include "common/bytes.h"
#include "common/crc32c.h"
#include "tests/fuzz/fuzz_files.h"
#include "tests/fuzz/fuzz_target.h"
#include "worker/recovery/open.h"
#include "worker/recovery/replay.h"
#include "worker/storage/file.h"

#define JOURNAL "worker-0.0000000000000001.0000000000000001.journal"
#define SEGMENT "00000000000000000000.log"

enum { PIECE_BYTES = 256, SUM_BYTES = 4, RECORD_BYTES = 9 };

static int root_fd = -1, log_fd;

static void
write_journal(const uint8_t *data, size_t size)
{
	int fd = segment_create_file(root_fd, JOURNAL);

	for (size_t at = 0; at < size; at += PIECE_BYTES) {
		uint8_t block[JOURNAL_BLOCK_BYTES] = { 0 };
		size_t bytes;

		memcpy(block, data + at, size - at < PIECE_BYTES ? size - at : PIECE_BYTES);
		bytes = at == 0 ? JOURNAL_HEADER_BYTES : bytes_get_u32(block + SUM_BYTES);
		if (block[0] % 2 == 0 && bytes >= SUM_BYTES && bytes <= sizeof(block))
			bytes_put_u32(block, crc32c(block + SUM_BYTES, bytes - SUM_BYTES));
		require(write(fd, block, sizeof(block)) == sizeof(block));
	}
	require(ftruncate(fd, JOURNAL_MIN_BYTES) == 0);
	close(fd);
}

static int64_t
start_worker(void)
{
	const struct partition_settings settings = { .record_format = RECORD_CRC32C, .segment_bytes = 4096,
	    .index_interval_bytes = 64 };
	struct journal_set set = { 0 };
	struct partition_opened opened;
	int64_t end;

	journal_set_read(&set, root_fd, NULL);
	for (size_t i = 0; i < set.run_count; i++)
		require(strchr(set.runs[i].entry.name, '/') == NULL && strcmp(set.runs[i].entry.name, "..") != 0);
	partition_open(root_fd, "t-0", &settings, &(struct partition_known){ .start = START_STOPPED, .journals = &set }, &opened);
	end = opened.partition == NULL ? -1 : partition_log_end(opened.partition);
	partition_close(opened.partition);
	replay_sweep(root_fd, &set, &(struct replay_reporter){ .data_dir = "data", .topics = &(struct topics){ 0 } });
	journal_set_free(&set);
	return end;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct manifest manifest = { .format = RECORD_CRC32C, .identity = { 1 } };
	uint8_t record[RECORD_BYTES], kept[RECORD_BYTES];
	int64_t end;
	int fd;

	if (root_fd < 0)
		fuzz_files_prepare(&root_fd, &log_fd);
	record_put(record, RECORD_CRC32C, (const uint8_t *)"x", 1);
	fd = openat(log_fd, SEGMENT, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	require(write(fd, record, sizeof(record)) == sizeof(record) && manifest_write(log_fd, &manifest) == 0);
	write_journal(data, size);
	end = start_worker();
	require(start_worker() == end);
	require(pread(fd, kept, sizeof(kept), 0) == sizeof(kept) && memcmp(kept, record, sizeof(kept)) == 0);
	close(fd);
	fuzz_files_empty(log_fd);
	fuzz_files_remove(root_fd, JOURNAL);
	fuzz_files_remove(root_fd, JOURNAL ".damaged");
	return 0;
}
