/* Keeps passwords and keys out of the log. */
#ifndef CLIENT_KAFKA_SECRETS_H
#define CLIENT_KAFKA_SECRETS_H

#include <stdbool.h>

/* If the key names a secret, keeps the pointer `value` and returns true. Call it before threads start. */
bool kafka_secrets_note(const char *key, const char *value);

/* True if the text contains something like "sasl.password=". */
bool kafka_secrets_assigned_in(const char *text);

/* Removes secrets in place. Use it on every text from librdkafka, except the constant ones of rd_kafka_err2str(). */
char *kafka_secrets_hide(char *text);

#endif
