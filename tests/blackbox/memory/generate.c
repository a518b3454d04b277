/* worker/storage/index_file.h describes the format. This file shares only the checksum with the broker. */
#include "tests/blackbox/memory/generate.h"

#include <err.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "common/crc32c.h"
#include "tests/kit/wire.h"

enum { HEADER_BYTES = 8, SUM_BYTES = 4, RECORD_MAX_BYTES = 4096, INDEX_VERSION = 1, FORMAT_CRC32C = 1 };

struct generator {
	const struct generate_shape *shape;
	int64_t base;
	uint8_t record[RECORD_MAX_BYTES];
	struct wire_bytes index;
};

static int64_t
get_append_ms(int64_t offset)
{
	return (GENERATE_FIRST_SECOND + offset) * 1000;
}

static void
put_sum(struct wire_bytes *to, size_t start)
{
	wire_put_i32(to, crc32c(to->data + start, to->length - start));
}

static void
put_times(struct generator *g, int64_t begin, int64_t end)
{
	size_t range;

	for (int64_t offset = begin; offset < end; offset++) {
		wire_put_i64(&g->index, offset);
		wire_put_i64(&g->index, get_append_ms(offset));
	}
	range = g->index.length;
	wire_put_i64(&g->index, end);
	wire_put_i64(&g->index, get_append_ms(g->base));
	wire_put_i64(&g->index, get_append_ms(end - 1));
	wire_put_i64(&g->index, get_append_ms(end - 1));
	put_sum(&g->index, range);
}

/* `begin` and `end` count the records of the segment. */
static void
put_chunk(struct generator *g, int64_t begin, int64_t end)
{
	int64_t bytes = g->shape->record_bytes, step = (g->shape->interval_bytes + bytes - 1) / bytes;
	int64_t first_mark = (begin + step - 1) / step, end_mark = (end + step - 1) / step;
	size_t previous_sum = g->index.length - SUM_BYTES;

	wire_put_i32(&g->index, (end_mark - first_mark) | INT64_C(1) << 31);
	wire_put_i64(&g->index, g->base + end);
	wire_put_i64(&g->index, end * bytes);
	wire_put_i64(&g->index, (end - 1) * bytes);
	wire_put(&g->index, g->record, HEADER_BYTES);
	wire_put_i64(&g->index, get_append_ms(g->base));
	wire_put_i64(&g->index, get_append_ms(g->base + end - 1));
	wire_put_i32(&g->index, end - begin);
	for (int64_t mark = first_mark; mark < end_mark; mark++) {
		wire_put_i64(&g->index, g->base + mark * step);
		wire_put_i64(&g->index, mark * step * bytes);
	}
	put_times(g, g->base + begin, g->base + end);
	put_sum(&g->index, previous_sum);
}

static void
put_index(struct generator *g)
{
	int64_t end = g->shape->records - g->shape->small_chunks * GENERATE_CHUNK_RECORDS;

	wire_put(&g->index, "lbindex\n", 8);
	wire_put_i32(&g->index, INDEX_VERSION);
	wire_put_i32(&g->index, FORMAT_CRC32C);
	wire_put_i64(&g->index, g->base);
	put_sum(&g->index, 0);
	put_chunk(g, 0, end);
	for (; end < g->shape->records; end += GENERATE_CHUNK_RECORDS)
		put_chunk(g, end, end + GENERATE_CHUNK_RECORDS);
}

static void
write_copies(const char *directory, int64_t base, const char *suffix, const void *data, size_t bytes, int64_t copies)
{
	char path[PATH_MAX];
	FILE *file;

	snprintf(path, sizeof(path), "%s/%020" PRId64 ".%s", directory, base, suffix);
	file = fopen(path, "wx");
	if (file == NULL)
		err(1, "create %s", path);
	for (; copies > 0; copies--)
		if (fwrite(data, bytes, 1, file) != 1)
			err(1, "write %s", path);
	if (fclose(file) != 0)
		err(1, "write %s", path);
}

void
generate_segment(const char *directory, int64_t base, const struct generate_shape *shape)
{
	struct generator g = { .shape = shape, .base = base };
	size_t payload_bytes = (size_t)shape->record_bytes - HEADER_BYTES;

	memset(g.record + HEADER_BYTES, 'x', payload_bytes);
	wire_set_i32(g.record, (int64_t)payload_bytes);
	wire_set_i32(g.record + 4, crc32c(g.record + HEADER_BYTES, payload_bytes));
	write_copies(directory, base, "log", g.record, (size_t)shape->record_bytes, shape->records);
	put_index(&g);
	write_copies(directory, base, "index", g.index.data, g.index.length, 1);
	wire_bytes_free(&g.index);
}
