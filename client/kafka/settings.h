/* The user's librdkafka settings. The functions exit with KAFKA_EXIT_USAGE on a bad setting. Call them before threads start. */
#ifndef CLIENT_KAFKA_SETTINGS_H
#define CLIENT_KAFKA_SETTINGS_H

#include <librdkafka/rdkafka.h>

struct kafka_setting {
	const char *key;
	const char *value;
};

void kafka_settings_read_file(const char *path);
/* Takes KEY=VALUE, and overwrites the value in `argument` so that ps does not show it. */
void kafka_settings_take_argument(char *argument);
/* Reports a missing address and forbidden settings, before a verb begins its work. */
void kafka_settings_check(void);

/*
 * Returns a new configuration: `defaults`, then the user's settings, then `required`, which the user may not change.
 * Both lists end with a NULL key, and may be NULL. Any thread may call this.
 *
 * Always required: idempotence, acks=all, gapless delivery, all delivery reports, auto.offset.reset=error, no transactions,
 * no offset commits, no automatic topic creation. Consumers have no group: use rd_kafka_consume_start_queue().
 */
rd_kafka_conf_t *kafka_settings_build(rd_kafka_type_t type, const struct kafka_setting *defaults,
    const struct kafka_setting *required);

#endif
