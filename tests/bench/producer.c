/* One side of producers.sh, with the threaded producer of liblogbroker. */
#include <err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

#include "client/lib/logbroker.h"
#include "common/clock.h"

enum { TIMEOUT_MS = 60000 };

int
main(int argc, char **argv)
{
	struct lb_threaded *producer;
	struct lb_error error;
	size_t records, bytes, key_count;
	int64_t began_ns = clock_now_ns();
	char *record;

	if (argc != 5)
		errx(EX_USAGE, "usage: producer RECORDS BYTES KEYS ADDRESS");
	records = strtoul(argv[1], NULL, 10);
	bytes = strtoul(argv[2], NULL, 10);
	key_count = strtoul(argv[3], NULL, 10);
	if ((record = malloc(bytes)) == NULL)
		err(1, "malloc");
	memset(record, 'x', bytes);
	if (lb_threaded_open(&producer, argv[4], "t", NULL, &error) != LB_OK)
		errx(1, "%s", error.text);
	for (size_t n = 0; n < records; n++) {
		size_t key = key_count > 0 ? n % key_count : 0;

		if (lb_threaded_send(producer, key_count > 0 ? &key : NULL, sizeof(key), record, bytes, TIMEOUT_MS, NULL, NULL,
		    &error) != LB_OK)
			errx(1, "%s", error.text);
	}
	if (lb_threaded_close(producer, TIMEOUT_MS, NULL, &error) != LB_OK)
		errx(1, "%s", error.text);
	printf("bytes_per_s %f\n", (double)records * (double)bytes * CLOCK_NS_PER_S / (double)(clock_now_ns() - began_ns));
	free(record);
	return 0;
}
