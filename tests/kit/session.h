/*
 * The set-up of a black-box test: one broker and TCP connections to it. Check runs each test in its own process, so each test
 * has its own broker. Every function fails the test on an error. This header also includes the kit's basic modules.
 *
 *	int fd = session_open(&(struct broker_config){ .topics = "t = 2\n" });
 *
 *	ck_assert_int_eq(wire_high_watermark(fd, "t", 1), 0);
 *	session_close(fd);
 */
#ifndef TESTS_SESSION_H
#define TESTS_SESSION_H

#include "tests/kit/broker.h"
#include "tests/kit/procs.h"
#include "tests/kit/unit.h"
#include "tests/kit/wire.h"

extern struct broker broker;

/* These call broker_start() or broker_restart(), then session_connect(). */
int session_open(const struct broker_config *config);
int session_reopen(const struct broker_config *config);
/* Starts a prepared broker and waits for its ready line. */
void session_launch(void);
/* Stops the broker cleanly and starts it again. */
void session_restart(void);
/* Stops the broker with the checks of broker_stop() and frees it. session_close() closes a connection first. */
void session_end(void);
void session_close(int fd);

/* Returns a new connection. */
int session_connect(void);
/* Returns a new connection to the gateway, which `.gateway = ""` turns on. Its port is broker.gateway_port. */
int session_connect_gateway(void);
/* Skips the test and returns false in a build without loggateway. */
bool session_need_gateway(void);
void session_disconnect(const int *fds, int count);
/* Sends the bytes and frees them. */
void session_send(int fd, struct wire_bytes *bytes);

/*
 * Waits until the broker has handled the input so far, which gives the metric this value. `logbroker-kafka serve` has no
 * metrics but only one event loop, so there it waits for a few round trips on a new connection.
 */
void session_settle(const char *metric, const char *labels, double value);

/* Returns the largest resident memory that the process has had (VmHWM). */
long session_read_peak_kib(pid_t pid);

#endif
