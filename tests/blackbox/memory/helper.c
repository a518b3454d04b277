/*
 * The steps of run.sh that need C.
 *
 *   helper generate DIRECTORY RECORDS SMALL_CHUNKS   a segment with a record of 100 bytes for each second
 *   helper sample PORT PARTITIONS RECORDS PLACES     64 KiB at so many places in each partition of t, whose records are
 *                                                    their offsets in decimal
 */
#include <err.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

#include "tests/kit/wire.h"
#include "tests/blackbox/memory/generate.h"

enum { SAMPLE_BYTES = 64 * 1024, HEADER_BYTES = 8, LAST_DIGITS = 18 };

static int64_t
parse_number(const char *text)
{
	return strtoll(text, NULL, 10);
}

static void
check_fetch(int fd, int32_t partition, int64_t offset)
{
	char digits[LAST_DIGITS + 1] = "";
	struct wire_fetched fetched;
	int error = wire_fetch(fd, "t", partition, offset, SAMPLE_BYTES, 0, 0, &fetched);

	if (error != WIRE_OK || fetched.length != SAMPLE_BYTES)
		errx(1, "t/%d at offset %" PRId64 ": error %d, or too few bytes", partition, offset, error);
	memcpy(digits, fetched.payload + HEADER_BYTES + wire_get_i32(fetched.payload) - LAST_DIGITS, LAST_DIGITS);
	if (parse_number(digits) != offset)
		errx(1, "t/%d at offset %" PRId64 ": got record %s", partition, offset, digits);
	wire_fetched_free(&fetched);
}

static void
sample_partitions(int64_t port, int64_t partitions, int64_t records, int64_t places)
{
	int fd = wire_connect_tcp((int)port);

	if (fd == -1)
		err(1, "connect to port %" PRId64, port);
	for (int32_t partition = 0; partition < partitions; partition++)
		for (int64_t place = 0; place < places; place++)
			check_fetch(fd, partition, records / places * place + partition);
}

int
main(int argc, char **argv)
{
	if (argc == 5 && strcmp(argv[1], "generate") == 0)
		generate_segment(argv[2], 0, &(struct generate_shape){ parse_number(argv[3]), 108, 4096, parse_number(argv[4]) });
	else if (argc == 6 && strcmp(argv[1], "sample") == 0)
		sample_partitions(parse_number(argv[2]), parse_number(argv[3]), parse_number(argv[4]), parse_number(argv[5]));
	else
		errx(EX_USAGE, "the top of tests/blackbox/memory/helper.c has the usage");
	return 0;
}
