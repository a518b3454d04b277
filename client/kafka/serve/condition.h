/*
 * Compares the offset that a conditional PRODUCE names with the end of its partition. Kafka cannot compare, so serve must know
 * where the next record goes. With a new producer it does not: Kafka may hold unreported records of the previous one.
 */
#ifndef CLIENT_KAFKA_SERVE_CONDITION_H
#define CLIENT_KAFKA_SERVE_CONDITION_H

#include "client/kafka/serve/session.h"

void condition_open(void);
/*
 * Returns false if the session must wait while serve asks Kafka. Otherwise sets `error` for the session's request:
 * CODEC_NONE, CODEC_OFFSET_MISMATCH, or CODEC_STORAGE_FAILURE if the end is uncertain.
 */
bool condition_check(struct session *session, struct served_partition *partition, enum codec_error *error);

#endif
