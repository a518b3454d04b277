/* Reads a board that is mapped read-only, as a worker reads the boards of the others. portable.sh runs it on ARMv6. */
#include <stdlib.h>

#include "common/board.h"

int
main(void)
{
	const int64_t large = INT64_C(5) << 32 | 7;
	int64_t start, watermark, durable;
	struct board writer, reader;
	int fd = board_create(1);

	if (board_map(&writer, fd, 1, true) != 0 || board_map(&reader, fd, 1, false) != 0)
		return EXIT_FAILURE;
	board_publish(writer.slots, 0, large, 0);
	board_read(reader.slots, &start, &watermark, &durable);
	return start == 0 && watermark == large && board_get(&reader.slots->durable_end) == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
