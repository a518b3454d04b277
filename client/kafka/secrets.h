/* Keeps passwords and keys out of the log. */
#ifndef CLIENT_KAFKA_SECRETS_H
#define CLIENT_KAFKA_SECRETS_H

/* Remembers the value if the key names a secret. Call it before threads start. */
void kafka_secrets_note(const char *key, const char *value);

/* Removes secrets in place. Use it on every text from librdkafka, except the constant ones of rd_kafka_err2str(). */
char *kafka_secrets_hide(char *text);

#endif
