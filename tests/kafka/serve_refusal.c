/*
 * Linked into the tested program. A refusal of the offset $MOCK_REFUSAL takes the place of the first record that a stream gets.
 * As in librdkafka, no message follows until a stream starts.
 */
#include <stdbool.h>
#include <stdlib.h>

#include <librdkafka/rdkafka.h>

/* The names that the linker's --wrap option uses. */
__typeof__(rd_kafka_consume_callback_queue) real_consume __asm__("__real_rd_kafka_consume_callback_queue");
__typeof__(rd_kafka_consume_callback_queue) wrap_consume __asm__("__wrap_rd_kafka_consume_callback_queue");
__typeof__(rd_kafka_consume_start_queue) real_start __asm__("__real_rd_kafka_consume_start_queue");
__typeof__(rd_kafka_consume_start_queue) wrap_start __asm__("__wrap_rd_kafka_consume_start_queue");

static void (*take_message)(rd_kafka_message_t *, void *);
static bool refused, halted;

static void
pass_message(rd_kafka_message_t *message, void *argument)
{
	const char *offset = getenv("MOCK_REFUSAL");

	if (offset != NULL && !refused && message->err == 0) {
		refused = halted = true;
		take_message(&(rd_kafka_message_t){ .err = RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET, .rkt = message->rkt,
		    .partition = message->partition, .offset = strtoll(offset, NULL, 10) }, argument);
	} else if (!halted)
		take_message(message, argument);
}

int
wrap_consume(rd_kafka_queue_t *queue, int timeout_ms, void (*callback)(rd_kafka_message_t *, void *), void *argument)
{
	take_message = callback;
	return real_consume(queue, timeout_ms, pass_message, argument);
}

int
wrap_start(rd_kafka_topic_t *topic, int32_t partition, int64_t offset, rd_kafka_queue_t *queue)
{
	halted = false;
	return real_start(topic, partition, offset, queue);
}
