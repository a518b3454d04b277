/*
 * One lane on a real log, with fake clients and a fake job queue: the test decides when each job runs and finishes.
 * Replaces client.c and jobs.c, so it is not part of libkit.a.
 */
#ifndef TESTS_LANEKIT_H
#define TESTS_LANEKIT_H

#include "tests/kit/logkit.h"
#include "worker/requests/stage.h"

enum { PAYLOAD_BYTES = 100, RECORD_BYTES = 8 + PAYLOAD_BYTES, SEGMENT_BYTES = 20 * RECORD_BYTES };
enum { JOBS_MAX = 16, CONNS = 6, MIB = 1024 * 1024 };

#define S ((int64_t)CLOCK_NS_PER_S)

enum conn_state { IDLE, HELD, PUT_OFF, RESUMED };

struct conn {
	struct client client;
	struct codec_request request;
	enum conn_state state;
	bool over;	/* the test ended its wait */
};

extern struct logkit kit;
extern struct worker worker;
extern struct board_worker counters;
extern struct board_partition slot;
extern struct topic topic;
extern struct lane lane;
extern struct conn conns[CONNS], producer;
extern struct job *waiting[JOBS_MAX];
extern size_t waiting_count, ran_count;
extern size_t busy_threads;	/* threads that run jobs of other partitions */
extern int64_t produced, refused, outstanding, given_up;
extern enum codec_error last_refusal;
extern bool no_reply;	/* client_add_reply fails */

void open_lane(enum log_visibility visibility, int64_t retention_bytes, int64_t segment_age_ms);
/* Call it after open_lane. It pretends that the disk has flushed 100 MiB in the last second. */
void assume_fast_disk(void);
void lanekit_begin(void);
void lanekit_end(void);
/* Sends `count` records with `size` bytes of payload. Returns false if the producer must wait. */
bool offer(int count, int32_t size, enum codec_ack ack);
void produce(int count, enum codec_ack ack);
/* Runs waiting[at], as a thread would. */
void run_job(size_t at);
/* Finishes the jobs that have run, as jobs_collect would. */
void collect(void);
/* Sends a FETCH that may wait. */
void ask(struct conn *conn, int64_t offset, int32_t min_bytes);
/* Ends a turn of the loop. */
void turn(void);
void run_all(void);
/* The next call of this kind fails with EIO. */
void fail_force(enum logkit_call call);
/* Opens the lane with enough unflushed bytes to start write-back. */
void open_with_much_unforced(void);
/* Opens the lane, and leaves an upkeep and a flush waiting, in this order. */
void begin_both(void);
/* Asserts that the first segment file holds exactly `count` valid records. */
void expect_records_in_file(int64_t count);

#endif
