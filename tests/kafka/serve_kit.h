/* Runs serve against a mock cluster inside the test. The cluster has nodes 1 and 2; node 1 leads all partitions of topic t. */
#ifndef TESTS_SERVE_KIT_H
#define TESTS_SERVE_KIT_H

#include <sys/types.h>
#include <unistd.h>

#include <librdkafka/rdkafka.h>
#include <librdkafka/rdkafka_mock.h>

#include "tests/kit/session.h"

enum { KAFKA_PRODUCE = 0, KAFKA_FETCH = 1, KAFKA_LIST_OFFSETS = 2, ACCESS_DENIED = 7, PARTITIONS = 4 };

/* The test's timeout ends the wait. */
#define AWAIT(condition) while (!(condition)) usleep(10000)

extern rd_kafka_mock_cluster_t *cluster;
extern pid_t serve_pid;

/* Each test of the case gets a cluster and a working directory. */
TCase *serve_add_case(Suite *suite, const char *name);

/* Sets Kafka's settings of the topic (see mock_admin.c) and the end of broker.ini, from [broker] on. */
void serve_configure(const char *kafka, const char *ini);
/* Makes Kafka report each end as 0, or correctly again. */
void serve_rewind_ends(bool rewound);
/* `option` may be NULL. These functions return a new connection, which the kit closes. */
int serve_start(const char *option);
int serve_start_with(const char *option, const char *second);
int serve_connect(void);
int serve_count_logged(const char *text);
bool serve_has_logged(const char *text);

/* These use partition 0. A foreign `value` may be NULL. A `time_ms` of 0 means now, and -1 means no timestamp. */
void serve_write_foreign(const char *value);
void serve_write_dated(const char *value, int64_t time_ms);
void serve_write_batch(const char *value, int64_t time_ms, int copies);
void serve_expect_stored(int fd, const char *value, int64_t offset);
/* Sends a FETCH with a long wait. Its answer must have this error, or these payloads joined together. */
void serve_send_fetch(int fd, int64_t offset);
void serve_expect_fetched(int fd, int error, const char *payloads);

#endif
