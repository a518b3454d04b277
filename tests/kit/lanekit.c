#include "tests/kit/lanekit.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/kit/unit.h"
#include "worker/requests/fetch.h"
#include "worker/requests/produce.h"
#include "worker/requests/step.h"
#include "worker/storage/scan.h"

struct logkit kit;
struct worker worker;
struct board_worker counters;
struct board_partition slot;
struct topic topic;
struct lane lane;
struct conn conns[CONNS], producer;
struct job *waiting[JOBS_MAX];
size_t waiting_count, ran_count;
size_t busy_threads;
int64_t produced, refused, outstanding, given_up;
enum codec_error last_refusal;
bool no_reply;
static struct job *ran[JOBS_MAX];

/* An answer has data if any exists, and at least min_bytes unless its wait was ended. */
static void
expect_data(const struct conn *conn)
{
	const uint8_t *p = conn->client.output.bytes + conn->client.output.head;
	int64_t records = bytes_get_i64(p + 10) - conn->request.fetch_offset;

	ck_assert(records > 0 || conn->over);
	ck_assert_int_eq(records > 0, bytes_get_i32(p + 18) > 0);
	if (!conn->over)
		ck_assert_int_ge(records * RECORD_BYTES, conn->request.min_bytes);
}

void
client_schedule(struct client *client)
{
	struct conn *conn = (struct conn *)client;

	ck_assert(conn->client.hold.lane == NULL);
	if (!output_empty(&conn->client.output))
		expect_data(conn);
	output_clear(&conn->client.output);
	conn->state = conn->state == PUT_OFF ? RESUMED : IDLE;
}

void
client_abort(struct client *client)
{
	ck_assert_msg(client == &producer.client && no_reply, "no connection is to be given up here");
	given_up++;
}

void
client_put_error(struct client *client, int32_t correlation_id, enum codec_error error)
{
	(void)client;
	(void)correlation_id;
	ck_assert(error == CODEC_OFFSET_OUT_OF_RANGE || partition_failed(lane.log));
}

void
client_count(struct worker *of, enum board_api api, enum codec_error error)
{
	board_add(&of->counters->requests[api][error], 1);
}

struct reply *
client_add_reply(struct client *client, const struct codec_request *request, enum board_api api)
{
	struct reply *reply = no_reply ? NULL : calloc(1, sizeof(*reply));

	if (reply == NULL)
		return NULL;
	*reply = (struct reply){ .client = client, .ack = request->ack, .api = api, .record_count = request->record_count };
	outstanding++;
	return reply;
}

void
client_answer(struct worker *of, struct reply *reply, enum codec_error error)
{
	(void)of;
	outstanding--;
	if (error == CODEC_NONE) {
		produced += reply->record_count;
	} else {
		refused++;
		last_refusal = error;
	}
	free(reply);
}

void
client_resume_all(struct worker *of)
{
	(void)of;
	for (size_t i = 0; i < CONNS; i++)
		if (conns[i].state == PUT_OFF)
			conns[i].state = RESUMED;
}

size_t
jobs_outstanding(const struct jobs *jobs)
{
	(void)jobs;
	return busy_threads + waiting_count + ran_count;
}

void
jobs_submit(struct jobs *jobs, struct job *job)
{
	(void)jobs;
	ck_assert_uint_lt(waiting_count, JOBS_MAX);
	waiting[waiting_count++] = job;
}

void
jobs_submit_read(struct jobs *jobs, struct job *job)
{
	jobs_submit(jobs, job);
}

void
open_lane(enum log_visibility visibility, int64_t retention_bytes, int64_t segment_age_ms)
{
	kit.settings.durable_only = visibility == LOG_VISIBLE_DURABLE;
	kit.settings.retention_bytes = retention_bytes;
	kit.settings.segment_age_ms = segment_age_ms;
	logkit_open(&kit);
	topic = (struct topic){ .log = { .record_format = RECORD_CRC32C, .segment_bytes = kit.settings.segment_bytes,
		.visibility = visibility, .retention_bytes = retention_bytes, .retention_check_interval_ms = 1000 } };
	worker = (struct worker){ .counters = &counters, .lanes = &lane, .lane_count = 1, .buffer_bytes = INT64_C(1) << 30,
		.max_fetch_wait_ns = 60 * S, .now_ns = clock_now_ns(), .threads = JOBS_THREADS_MIN };
	lane = (struct lane){ .worker = &worker, .topic = &topic, .log = kit.p, .slot = &slot, .name = "t-0" };
	lane.visible_bytes = partition_visible_bytes(lane.log);
}

void
assume_fast_disk(void)
{
	worker.disks[0].backlog.flushed_bytes = 100 * MIB;
	worker.disks[0].backlog.flushed_ns = worker.now_ns;
}

void
lanekit_begin(void)
{
	memset(&counters, 0, sizeof(counters));
	memset(&slot, 0, sizeof(slot));
	memset(conns, 0, sizeof(conns));
	waiting_count = ran_count = 0;
	produced = refused = outstanding = given_up = 0;
	no_reply = false;
	busy_threads = 0;
	logkit_begin(&kit, RECORD_CRC32C, SEGMENT_BYTES);
	logkit_catch_lines();
}

void
lanekit_end(void)
{
	free(logkit_caught_lines());
	ck_assert_uint_eq(waiting_count + ran_count, 0);
	ck_assert_int_eq(outstanding, 0);
	free(lane.staged);
	stage_free_spares(&worker);
	logkit_end(&kit);
}

bool
offer(int count, int32_t size, enum codec_ack ack)
{
	static uint8_t records[8 * MIB];
	size_t bytes = (size_t)count * (4 + (size_t)size);
	struct codec_request request = { .api_key = CODEC_PRODUCE, .ack = (int8_t)ack, .record_count = count,
		.largest_payload = size, .records = records, .records_bytes = bytes };

	/* ck_assert would allocate, and some tests fail the next allocation. */
	if (bytes > sizeof(records))
		ck_abort();
	for (uint8_t *p = records; p < records + bytes; p += 4 + size) {
		bytes_put_u32(p, (uint32_t)size);
		memset(p + 4, 'x', (size_t)size);
	}
	return produce_execute(&producer.client, &lane, &request);
}

void
produce(int count, enum codec_ack ack)
{
	ck_assert(offer(count, PAYLOAD_BYTES, ack));
}

static void
take_out(struct job **jobs, size_t *count, size_t at)
{
	(*count)--;
	memmove(jobs + at, jobs + at + 1, (*count - at) * sizeof(struct job *));
}

void
run_job(size_t at)
{
	struct job *job = waiting[at];

	take_out(waiting, &waiting_count, at);
	job->run(job);
	ran[ran_count++] = job;
}

void
collect(void)
{
	for (size_t left = ran_count; left > 0; left--) {
		struct job *job = ran[0];

		take_out(ran, &ran_count, 0);
		job->done(job);
	}
	step_woken(&worker);
}

static void
fetch(struct conn *conn)
{
	conn->over = false;
	if (!fetch_execute(&conn->client, &lane, &conn->request)) {
		conn->state = PUT_OFF;
		return;
	}
	conn->state = conn->client.hold.lane != NULL ? HELD : IDLE;
	output_clear(&conn->client.output);
}

void
ask(struct conn *conn, int64_t offset, int32_t min_bytes)
{
	conn->request = (struct codec_request){ .api_key = CODEC_FETCH, .api_version = 2, .fetch_offset = offset,
		.max_bytes = 1 << 20, .max_wait_ms = 60000, .min_bytes = min_bytes };
	fetch(conn);
}

void
turn(void)
{
	for (size_t i = 0; i < CONNS; i++)
		if (conns[i].state == RESUMED)
			fetch(&conns[i]);
	step_woken(&worker);
}

void
run_all(void)
{
	do {
		while (waiting_count > 0)
			run_job(0);
		collect();
		turn();
	} while (waiting_count + ran_count > 0);
}

void
fail_force(enum logkit_call call)
{
	logkit_set_fault((struct logkit_fault){ .call = call, .at = 1, .error = EIO });
}

void
open_with_much_unforced(void)
{
	kit.settings.segment_bytes = INT64_C(64) << 20;
	open_lane(LOG_VISIBLE_WRITTEN, 0, 0);
	logkit_append(&kit, 9, 1 << 20);
	lane.visible_bytes = partition_visible_bytes(lane.log);
	commit_written(&lane);
}

void
begin_both(void)
{
	open_with_much_unforced();
	produce(1, CODEC_ACK_FORCED);
	step(&lane, JOB(APPEND) | JOB(IDLE_UPKEEP));
	step_woken(&worker);
	ck_assert_uint_eq(waiting_count, 2);
	ck_assert_ptr_eq(waiting[0], &lane.upkeep_job);
	ck_assert_ptr_eq(waiting[1], &lane.job);
}

void
expect_records_in_file(int64_t count)
{
	char path[LOGKIT_PATH_BYTES];
	struct scan scan;
	int fd;

	logkit_segment_path(&kit, 0, path);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	ck_assert_int_eq(segment_file_bytes(fd), count * RECORD_BYTES);
	ck_assert_int_eq(scan_records(fd, RECORD_CRC32C, 0, count * RECORD_BYTES, NULL, &scan), 0);
	ck_assert_int_eq(scan.records, count);
	close(fd);
}
