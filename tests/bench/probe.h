/*
 * The measurements that `logbroker bench` cannot make. Each command takes the numbers that probe.c names, prints lines of
 * "NAME VALUE", and exits on any error. Servers are on 127.0.0.1, and files are in the working directory. The probe shares
 * no code with the broker or the library, so it puts the same load on every build.
 */
#ifndef TESTS_BENCH_PROBE_H
#define TESTS_BENCH_PROBE_H

#include "tests/kit/wire.h"

enum { RECORD_HEADER_BYTES = 8, FETCH_BYTES = 1024 * 1024 };

/* io.c: blocking calls with no poll before them, unlike those of wire.h. */
int io_connect(long port);
void io_send(int fd, const void *data, size_t bytes);
void io_receive(int fd, void *to, size_t bytes);
const uint8_t *io_receive_frame(int fd);	/* includes the length field; valid until the next call */
void io_print_rate(const char *name, int64_t count, int64_t start_us);

/* bare.c: the baselines. */
void bare_write(const long *arguments);
void bare_forced(const long *arguments);
void bare_sendfile(const long *arguments);
void bare_relay(const long *arguments);

/* raw.c: clients of the broker on plain sockets. */
void raw_produce(const long *arguments);
void raw_fetch(const long *arguments);
void raw_alternate(const long *arguments);
void raw_hold(const long *arguments);
void raw_replay(const long *arguments);
void raw_recover(const long *arguments);

/* kafka.c */
void kafka_produce(const long *arguments);

#endif
