/* Linked into the tested program: while the file $MOCK_REWIND exists, Kafka reports each end as 0. The mock cannot do that. */
#include <stdlib.h>
#include <unistd.h>

#include <librdkafka/rdkafka.h>

/* The names that the linker's --wrap option uses. */
__typeof__(rd_kafka_offsets_for_times) real_query __asm__("__real_rd_kafka_offsets_for_times");
__typeof__(rd_kafka_offsets_for_times) wrap_query __asm__("__wrap_rd_kafka_offsets_for_times");

rd_kafka_resp_err_t
wrap_query(rd_kafka_t *handle, rd_kafka_topic_partition_list_t *list, int timeout_ms)
{
	const char *path = getenv("MOCK_REWIND");

	if (path != NULL && access(path, F_OK) == 0)
		for (int i = 0; i < list->cnt; i++)
			list->elems[i].offset = RD_KAFKA_OFFSET_BEGINNING;
	return real_query(handle, list, timeout_ms);
}
