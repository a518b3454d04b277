/* Checks integers, checksums and a record against known bytes. tests/unit/portable.sh runs it on a big-endian processor. */
#include <stdio.h>
#include <string.h>

#include "common/bytes.h"
#include "common/crc32c.h"
#include "common/record.h"

static int failures;

static void
expect(bool holds, const char *what)
{
	if (!holds)
		printf("wrong: %s\n", what);
	failures += !holds;
}

int
main(void)
{
	static const uint8_t integers[] = { 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14 };
	static const uint8_t record[] = { 0, 0, 0, 9, 0xE3, 0x06, 0x92, 0x83, '1', '2', '3', '4', '5', '6', '7', '8', '9' };
	uint8_t bytes[sizeof(record)];
	size_t size;

	expect(bytes_get_u16(integers) == 0x0102, "reading 16 bits");
	expect(bytes_get_u32(integers) == 0x01020304, "reading 32 bits");
	expect(bytes_get_i64(integers) == 0x0102030405060708, "reading 64 bits");
	bytes_put_i64(bytes_put_u32(bytes_put_u16(bytes, 0x0102), 0x03040506), 0x0708090A0B0C0D0E);
	expect(memcmp(bytes, integers, sizeof(integers)) == 0, "writing integers");
	expect(crc32c(record + 8, 9) == 0xE3069283, "the checksum");
	record_put(bytes, RECORD_CRC32C, record + 8, 9);
	expect(memcmp(bytes, record, sizeof(record)) == 0, "writing a record");
	expect(record_check(RECORD_CRC32C, record, sizeof(record), &size) == RECORD_VALID, "reading a record");
	return failures != 0;
}
