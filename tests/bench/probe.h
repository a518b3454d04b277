/*
 * The measurements that `logbroker bench` cannot make. Each command takes the numbers that probe.c names, prints lines of
 * "NAME VALUE", and exits on any error. Servers are on 127.0.0.1, and files are in the working directory. The probe shares
 * no code with the broker or the library but the checksum of one baseline, so it puts the same load on every build.
 */
#ifndef TESTS_BENCH_PROBE_H
#define TESTS_BENCH_PROBE_H

#include <sys/epoll.h>
#include <sys/param.h>

#include "client/tool/bench/tally.h"
#include "tests/kit/wire.h"

enum {
	RECORD_BYTES = 100,
	FORCED_RECORD_BYTES = 128,
	EVENT_BYTES = 200,
	RECORD_HEADER_BYTES = 8,
	ACK_BYTES = 26,
	FETCH_BYTES = 1024 * 1024,
	SEGMENT_BYTES = 512 * 1024 * 1024,
};

/* io.c: blocking calls with no poll before them, unlike those of wire.h. */
long io_parse_number(const char *text);
int io_listen(int *port);
int io_accept(int listener);
pid_t io_fork(void);
int io_connect(long port);
void io_send(int fd, const void *data, size_t bytes);
void io_receive(int fd, void *to, size_t bytes);
/* The frame includes its length field, and is valid until the next call. With one request in flight, it may take only one read. */
const uint8_t *io_receive_frame(int fd, int in_flight);
void io_watch(int epoll_fd, int fd, int tag);	/* events have the tag in data.fd */
int io_wait(int epoll_fd, struct epoll_event *events, int capacity);
int io_open_scratch(int flags);			/* the file has no name */
void io_flush(int fd);
void io_sleep_until(int64_t due_us);		/* on the clock of wire_now_us */
void io_print_rate(const char *name, int64_t count, int64_t start_us);
void io_print_tally(const struct tally *tally, int64_t start_us);	/* with the names of `logbroker bench -o json` */

/* load.c */
struct load {
	long records;	/* for each request */
	void (*put_request)(struct wire_bytes *to, long partition);
	void (*receive_answer)(int fd);
};

/* The arguments are MS PORT CONNECTIONS PARTITIONS. A warm-up of a quarter of MS, at most half a second, comes first. */
void load_run(const struct load *load, const long *arguments);
/* The same, but each request goes to a random partition. */
void load_run_at_random(const struct load *load, const long *arguments);
/*
 * An open loop without a warm-up. A fifth argument gives the requests a second. They are due at random times (Poisson), and use
 * the connections in turn. Latency counts from the due time, so it includes any wait for the connection.
 */
void load_run_independently(const struct load *load, const long *arguments);
/* The same, but each request goes to a random partition. A rate of 0 selects load_run_at_random. */
void load_run_events(const struct load *load, const long *arguments);

/* day.c */
void day_commit(const long *arguments);
void day_stamp(const long *arguments);
void day_measure_waits(const long *arguments);

/* delivery.c */
struct delivery {
	void (*open_producer)(long port);
	void (*append_record)(const char *record);	/* a string of RECORD_BYTES; waits for the acknowledgement */
	void (*open_follower)(long port);
	void (*receive_records)(void);			/* waits for the next records, and notes each */
};

/* The arguments are MS PORT RATE. The log must be empty. */
void delivery_run(const struct delivery *delivery, const long *arguments);
void delivery_note_record(const void *record);

/* events.c */
void events_fill(const long *arguments);
void events_trickle(const long *arguments);
void events_feed_backup(const long *arguments);

/* polls.c: all followers are at the same place, so they send the same request. */
enum { POLLS_PARTITIONS_MAX = 128 };

struct polls {
	void (*append_record)(int fd, long partition);
	void (*find_end)(int fd);	/* may be NULL */
	void (*put_poll)(struct wire_bytes *to, long partitions);
	void (*receive_record)(int fd);
};

/* The arguments are MS PORT FOLLOWERS PARTITIONS. */
void polls_run(const struct polls *polls, const long *arguments);

/* The baselines. */
void bare_write(const long *arguments);
void bare_full(const long *arguments);
void bare_sendfile(const long *arguments);
void bare_subscribe(const long *arguments);
void commit_serve(const long *arguments);
void followers_serve(const long *arguments);
void relay_serve(const long *arguments);
void steady_write(const long *arguments);

/* Clients of the broker on plain sockets. */
const uint8_t *raw_check_answer(const uint8_t *frame);
void raw_produce(const long *arguments);
void raw_forced(const long *arguments);
void raw_independent(const long *arguments);
void raw_roaming(const long *arguments);
void raw_singles(const long *arguments);
void raw_fetch(const long *arguments);
void raw_fetches(const long *arguments);
void raw_sequence(const long *arguments);
void raw_random(const long *arguments);
void raw_connect(const long *arguments);
void raw_hold(const long *arguments);
void raw_replay(const long *arguments);
void raw_delivery(const long *arguments);
void followers_run(const long *arguments);
void followers_crowd(const long *arguments);

/* Clients of the gateway. */
void http_post_batches(const long *arguments);
void http_post_singles(const long *arguments);
void http_post_random(const long *arguments);
void http_post_events(const long *arguments);
void http_post_to_topics(const long *arguments);
void http_post_lines(const long *arguments);
void http_post_keyed_lines(const long *arguments);
void http_post_shares(const long *arguments);
void http_post_pairs(const long *arguments);
void http_read_singles(const long *arguments);
void http_read(const long *arguments);
void http_read_topic(const long *arguments);
void http_catch_up(const long *arguments);
void http_poll(const long *arguments);
void http_hold(const long *arguments);
void http_hold_topic(const long *arguments);

/* Clients of the peers. */
void kafka_forced(const long *arguments);
void kafka_unforced(const long *arguments);
void kafka_produce(const long *arguments);
void redis_forced(const long *arguments);
void redis_singles(const long *arguments);
void redis_events(const long *arguments);
void redis_produce(const long *arguments);
void redis_poll(const long *arguments);
void redis_delivery(const long *arguments);
void redis_read(const long *arguments);

#endif
