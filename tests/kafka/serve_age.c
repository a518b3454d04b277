/* Linked into the tested program. Each librdkafka handle of serve begins at the age of $MOCK_CYCLES. */
#include <stdlib.h>

#include "client/kafka/serve/uplink.h"

__attribute__((constructor)) static void
raise_age(void)
{
	const char *cycles = getenv("MOCK_CYCLES");

	if (cycles != NULL)
		uplink_first_cycle = (int32_t)strtol(cycles, NULL, 10);
}
