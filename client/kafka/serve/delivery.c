#include "client/kafka/serve/delivery.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/param.h>

#include "client/kafka/serve/renewal.h"

enum {
	MAX_RECORDS = 120000,	/* librdkafka needs about 200 bytes for each record */
	MAX_WRITES = 8192,
	PARTITION_BYTES = 12 * MIB,
	SLICE_RECORDS = 1024,
	RECORD_OVERHEAD_BYTES = 36,
	ROUND_BYTES = 1000000,	/* only a round of one write may be larger */
	BATCH_HEADER_BYTES = KIB, BATCH_RECORD_BYTES = 16,	/* librdkafka adds at most this to a batch, and to each payload */
	PURGE_MS = 1000,	/* how long requests in flight may take to finish after a failure */
};

static struct lane {
	int64_t next_offset, delivered_ns;	/* 0 until this producer has delivered a record */
	int64_t idle_end;	/* the partition's end when it last had no write in flight */
	int64_t undelivered;	/* records of the writes in flight, enqueued or not */
	const struct write *split;	/* the unfinished write whose first record is sent alone, or NULL */
	size_t bytes;
	int32_t records, writes;
	bool enqueuing;		/* librdkafka has only a part of a write */
	struct round {
		int64_t plan, bytes;	/* the other members are valid only while `plan` is the current one */
		int32_t records;
		bool closed;		/* no further write may join */
	} round;
} *lanes;

static struct uplink uplink;
static struct loop_job replacement;
static TAILQ_HEAD(, write) writes = TAILQ_HEAD_INITIALIZER(writes);
static struct waiters waiters = TAILQ_HEAD_INITIALIZER(waiters);
static int32_t record_count, write_count;
static int32_t reserved_records;	/* kept free for the oldest write that waits for room */
static int64_t batch_bytes, opened_ns, failed_ns, polled_ns;
static bool offsets_missing;
static int wake_fd;

static void
finish_write(struct write *write, enum write_outcome outcome)
{
	struct lane *lane = &lanes[write->partition->index];

	if (lane->split == write) {
		lane->split = NULL;
		loop_wake_all(&write->partition->readers);
	}
	lane->bytes -= write->request.records_bytes;
	lane->writes--;
	write_count--;
	TAILQ_REMOVE(&writes, write, entry);
	free(write->frame);
	quota_release(&write->allocation);
	write->outcome = outcome;
	if (write->owner != NULL)
		loop_wake(write->owner);
	else
		free(write);
}

static void
fail_producer(const struct served_partition *partition, rd_kafka_resp_err_t error)
{
	if (error != RD_KAFKA_RESP_ERR__PURGE_QUEUE && error != RD_KAFKA_RESP_ERR__PURGE_INFLIGHT)
		LOG_LIMITED(LOG_ERROR, "cannot write %s/%d to Kafka: %s", partition->topic->name, partition->number,
		    error != 0 ? rd_kafka_err2str(error) : "the acknowledgement has no offset");
	if (failed_ns == 0) {
		failed_ns = clock_now_ns();
		eventfd_write(wake_fd, 1);
	}
}

static void
check_offset(struct write *write, struct lane *lane, int64_t offset)
{
	struct served_partition *partition = write->partition;

	if (offset < MAX(write->known_end, lane->next_offset)) {
		served_report_loss(partition, offset);
	} else if (write->delivered == 0 && write->request.conditional && offset != write->request.expected_offset) {
		LOG_LIMITED(LOG_ERROR, "%s/%d has another writer: a conditional batch for offset %" PRId64 " is stored at %" PRId64
		    ", and its client gets no answer; stop the other writer", partition->topic->name, partition->number,
		    write->request.expected_offset, offset);
		write->misplaced = true;
	} else if (write->delivered > 0 && offset != lane->next_offset) {
		LOG_LIMITED(LOG_ERROR, "%s/%d has another writer, which took offset %" PRId64 " inside a batch; "
		    "the batch is stored, but its client gets no answer and may send it again; %s",
		    partition->topic->name, partition->number, lane->next_offset, served.options->shared ?
		    "send smaller batches, or raise max.message.bytes and restart serve" : "stop it, or use --shared");
		write->misplaced = true;
	} else if (lane->next_offset != 0 && offset != lane->next_offset && !served.options->shared) {
		LOG_LIMITED(LOG_WARNING, "%s/%d has another writer: expected offset %" PRId64 ", got %" PRId64
		    "; stop it or use --shared, because a record inside a batch would fail that request",
		    partition->topic->name, partition->number, lane->next_offset, offset);
	}
	lane->next_offset = offset + 1;
}

/* librdkafka notes each pause in the partition's queue for consumers. Only a read empties it; it never has a message. */
static void
forget_pauses(const struct served_partition *partition)
{
	rd_kafka_consume(uplink_topic(&uplink, partition), partition->number, 0);
}

static void
take_report(rd_kafka_t *handle, const rd_kafka_message_t *message, void *unused)
{
	struct write *write = message->_private;
	struct lane *lane = &lanes[write->partition->index];

	(void)unused;
	lane->records--;
	record_count--;
	/* librdkafka counts up from a missing base offset, so the following offsets look valid but are wrong. */
	offsets_missing |= message->err == 0 && message->offset < 0;
	if (message->err != 0 || offsets_missing) {
		write->uncertain |= message->err == 0 || message->err == RD_KAFKA_RESP_ERR__PURGE_INFLIGHT ||
		    rd_kafka_message_status(message) != RD_KAFKA_MSG_STATUS_NOT_PERSISTED;
		fail_producer(write->partition, message->err);
		return;
	}
	check_offset(write, lane, message->offset);
	lane->delivered_ns = handle == uplink.handle ? polled_ns : 0;
	lane->undelivered--;
	write->partition->confirmed_ns = MAX(write->partition->confirmed_ns, write->started_ns);
	if (++write->delivered < write->request.record_count)
		return;
	if (served.options->shared && lane->records == 0)
		forget_pauses(write->partition);
	write->base_offset = lane->next_offset - write->delivered;
	served_raise_end(write->partition, lane->next_offset);
	finish_write(write, write->misplaced || write->partition->lost ? WRITE_UNKNOWN : WRITE_STORED);
}

/*
 * Returns how much of a limit one partition may use: the amount that is still free, but at least 1. This keeps a partition
 * without a leader from using up the limit.
 */
static int32_t
find_share(int32_t limit, int32_t used)
{
	return MAX(limit - used, 1);
}

static int32_t
count_free_records(void)
{
	return find_share(MAX_RECORDS - reserved_records, record_count);
}

/* Returns how many records the partition may enqueue now. A negative result means none. */
static int32_t
find_room(const struct lane *lane)
{
	int32_t limit = kafka_producer_is_forgotten(lane->delivered_ns) ? 1 : count_free_records();

	return failed_ns != 0 ? 0 : limit - lane->records;
}

/* Enqueues at most one batch. librdkafka reads the payloads from the frame. */
static void
enqueue_slice(struct write *write, struct lane *lane, int32_t records)
{
	static rd_kafka_message_t slice[SLICE_RECORDS];
	struct codec_request *request = &write->request;
	int count = 0, accepted;

	for (int64_t bytes = 0; count < MIN(records, SLICE_RECORDS); count++) {
		size_t size = bytes_get_u32(request->records);

		bytes += (int64_t)size + RECORD_OVERHEAD_BYTES;
		if (count > 0 && bytes > batch_bytes / 2)
			break;
		slice[count].payload = write->frame + (request->records - write->frame) + CODEC_LENGTH_BYTES;
		slice[count].len = size;
		slice[count]._private = write;
		request->records += CODEC_LENGTH_BYTES + size;
	}
	accepted = rd_kafka_produce_batch(uplink_topic(&uplink, write->partition), write->partition->number, 0, slice, count);
	write->enqueued += accepted;
	lane->records += accepted;
	record_count += accepted;
	if (accepted < count)
		fail_producer(write->partition, slice[count - 1].err);
}

static void
enqueue_write(struct write *write)
{
	struct lane *lane = &lanes[write->partition->index];
	int32_t rest, room;

	if (write->enqueued == 0 && kafka_producer_is_forgotten(lane->delivered_ns))
		lane->split = write;
	while ((rest = write->request.record_count - write->enqueued) > 0 && (room = find_room(lane)) > 0)
		enqueue_slice(write, lane, MIN(rest, room));
	lane->enqueuing = rest > 0;
}

static int64_t
count_batch_bytes(const struct write *write)
{
	return (int64_t)write->request.records_bytes + write->request.record_count * (BATCH_RECORD_BYTES - CODEC_LENGTH_BYTES);
}

/* Such a write fits no round. It goes alone and in slices, as without --shared. */
static bool
is_oversized(const struct write *write)
{
	return write->request.record_count > MAX_RECORDS || BATCH_HEADER_BYTES + count_batch_bytes(write) > batch_bytes;
}

/* Each partition may always have one record in flight, so a write cannot wait for that room too. */
static int32_t
count_needed_records(const struct write *write)
{
	return MIN(write->request.record_count, MAX_RECORDS - served.partition_count);
}

/* `room` is in records. The later writes of a round leave half of it to other partitions. */
static bool
fits_round(const struct write *write, const struct round *round, int32_t room)
{
	if (round->records == 0)
		return count_needed_records(write) <= MAX(room, 1);
	return write->request.record_count <= room - round->records &&
	    BATCH_HEADER_BYTES + round->bytes + count_batch_bytes(write) <= MIN(batch_bytes, ROUND_BYTES);
}

/*
 * Chooses the writes of the next rounds, oldest first, and adds their partitions to the list. The first write that lacks room
 * reserves it, so it waits only for older writes. If those are stuck, younger ones can still use the rest.
 */
static void
plan_rounds(rd_kafka_topic_partition_list_t *partitions)
{
	static int64_t plan;
	int32_t planned = 0, older = 0;
	bool has_reserved = false;
	struct write *write;

	plan++;
	reserved_records = 0;
	TAILQ_FOREACH(write, &writes, entry) {
		struct lane *lane = &lanes[write->partition->index];
		struct round *round = &lane->round;

		if (round->plan != plan)
			*round = (struct round){ plan, .closed = lane->records > 0 || lane->enqueuing };
		if (is_oversized(write) && round->records == 0 && (!round->closed || write->enqueued > 0))
			enqueue_write(write);
		round->closed |= is_oversized(write);
		write->chosen = !round->closed && fits_round(write, round, count_free_records() - planned);
		if (write->chosen) {
			if (round->records == 0)
				rd_kafka_topic_partition_list_add(partitions, write->partition->topic->name,
				    write->partition->number)->opaque = round;
			round->bytes += count_batch_bytes(write);
			round->records += write->request.record_count;
			planned += write->request.record_count;
		} else if (!round->closed && round->records == 0 && !has_reserved) {
			reserved_records = MAX(count_needed_records(write) - older - planned, 0);
			has_reserved = true;
		}
		round->closed |= !write->chosen;
		older += write->enqueued - write->delivered;
	}
}

/* librdkafka sends nothing of a paused partition, so it cannot send the first half of a round alone. */
static void
begin_rounds(void)
{
	rd_kafka_topic_partition_list_t *partitions = rd_kafka_topic_partition_list_new(0);
	struct write *write;

	plan_rounds(partitions);
	if (partitions->cnt > 0) {
		/* No renewal has succeeded for days. Usually the previous producer still holds the oldest write. */
		if (++uplink.cycles >= RENEWAL_MAX_CYCLES)
			fail_producer(TAILQ_FIRST(&writes)->partition, RD_KAFKA_RESP_ERR__MSG_TIMED_OUT);
		rd_kafka_pause_partitions(uplink.handle, partitions);
		/* A new producer cannot pause a partition before Kafka has described it. That round waits. */
		for (int i = 0; i < partitions->cnt; i++)
			if (partitions->elems[i].err != 0)
				((struct round *)partitions->elems[i].opaque)->records = 0;
		TAILQ_FOREACH(write, &writes, entry) {
			struct lane *lane = &lanes[write->partition->index];

			while (write->chosen && lane->round.records > 0 && failed_ns == 0 &&
			    write->enqueued < write->request.record_count)
				enqueue_slice(write, lane, write->request.record_count - write->enqueued);
		}
		rd_kafka_resume_partitions(uplink.handle, partitions);
		rd_kafka_flush(uplink.handle, 0);	/* This wakes the connected threads that send. */
	}
	rd_kafka_topic_partition_list_destroy(partitions);
}

/* librdkafka has one batch size for all topics. */
static void
choose_batch_size(void)
{
	batch_bytes = served.options->shared ? 16 * MIB : ROUND_BYTES;
	for (int32_t i = 0; i < served.topics.count; i++)
		batch_bytes = MIN(batch_bytes, served_max_batch_bytes(&served.topics.list[i]));
}

static void
open_producer(struct renewal *unused, struct uplink *producer)
{
	static const struct kafka_setting defaults[] = { { "linger.ms", "1" }, { NULL, NULL } };
	rd_kafka_conf_t *conf = kafka_settings_build(RD_KAFKA_PRODUCER, defaults, NULL);
	char size[24];
	const struct kafka_setting fixed[] = {
		{ "message.timeout.ms", "0" }, { "message.max.bytes", "16777216" }, { "batch.size", size },
		{ "queue.buffering.max.messages", "1000000" }, { "queue.buffering.max.kbytes", "2097151" },
		/* Nothing can join a round, so it need not linger. Without --shared, the list ends here. */
		{ served.options->shared ? "linger.ms" : NULL, "0" }, { "batch.num.messages", "1000000" },
		{ "enable.sparse.connections", "false" }, { NULL, NULL },
	};

	(void)unused;
	snprintf(size, sizeof(size), "%" PRId64, batch_bytes);
	rd_kafka_conf_set_dr_msg_cb(conf, take_report);
	uplink_open(producer, RD_KAFKA_PRODUCER, conf, fixed, wake_fd);
}

/* Kafka does not know the next producer, so find_room gives it nothing while the previous one has records of that partition. */
static void
retire_producer(struct renewal *unused)
{
	(void)unused;
	for (int32_t i = 0; i < served.partition_count; i++)
		lanes[i].delivered_ns = 0;
	eventfd_write(wake_fd, 1);
}

static struct renewal renewal = { "producer", &uplink, open_producer, .retire = retire_producer };

static void
replace_producer(void)
{
	uplink_close(&renewal.spare);
	uplink_close(&uplink);
	open_producer(NULL, &uplink);
}

static void
resume_writing(void)
{
	memset(lanes, 0, (size_t)served.partition_count * sizeof(*lanes));
	opened_ns = clock_now_ns();
	failed_ns = 0;
	offsets_missing = false;
	eventfd_write(wake_fd, 1);
}

/* Replaces a failed producer as soon as it has returned all records. */
static void
recover_producer(void)
{
	if (failed_ns == 0 || renewal_is_running(&renewal))
		return;
	if (record_count > 0) {
		int flags = RD_KAFKA_PURGE_F_QUEUE | RD_KAFKA_PURGE_F_NON_BLOCKING |
		    (clock_now_ns() - failed_ns > MS(PURGE_MS) ? RD_KAFKA_PURGE_F_INFLIGHT : 0);

		rd_kafka_purge(uplink.handle, flags);
		if (renewal.spare.handle != NULL)
			rd_kafka_purge(renewal.spare.handle, flags);
		return;
	}
	for (struct write *write = TAILQ_FIRST(&writes), *next; write != NULL; write = next) {
		next = TAILQ_NEXT(write, entry);
		finish_write(write, write->delivered > 0 || write->uncertain ? WRITE_UNKNOWN : WRITE_FAILED);
	}
	choose_batch_size();
	loop_start_job(&replacement);
}

static void
take_reports(void *unused)
{
	struct write *write;

	(void)unused;
	if (replacement.running)
		return;
	polled_ns = clock_now_ns();
	rd_kafka_poll(uplink.handle, 0);
	renewal_poll(&renewal);
	if (failed_ns == 0)
		renewal_advance(&renewal);
	if (!served.options->shared)
		TAILQ_FOREACH(write, &writes, entry)
			enqueue_write(write);
	else if (failed_ns == 0)
		begin_rounds();
	recover_producer();
	loop_wake_all(&waiters);
}

/* A purge, a renewal, and a round that could not begin wait for no report. */
static void
retry_writes(void)
{
	take_reports(NULL);
}

bool
delivery_admit(const struct served_partition *partition, bool conditional, struct waiter *waiter)
{
	const struct lane *lane = &lanes[partition->index];
	int32_t max_writes = conditional ? 1 : find_share(MAX_WRITES, write_count);

	if (find_room(lane) > 0 && !lane->enqueuing && lane->bytes < PARTITION_BYTES && lane->writes < max_writes)
		return true;
	return loop_wait(waiter, &waiters);
}

void
delivery_submit(struct write *write)
{
	struct lane *lane = &lanes[write->partition->index];

	if (lane->writes == 0)
		lane->idle_end = write->partition->end;
	lane->undelivered += write->request.record_count;
	lane->bytes += write->request.records_bytes;
	lane->writes++;
	write_count++;
	write->known_end = write->partition->end;
	TAILQ_INSERT_TAIL(&writes, write, entry);
	if (!served.options->shared)
		enqueue_write(write);
	else if (lane->writes == 1)
		eventfd_write(wake_fd, 1);	/* the writes of this loop turn share the round */
}

bool
delivery_is_splitting(const struct served_partition *partition)
{
	return lanes != NULL && lanes[partition->index].split != NULL;
}

bool
delivery_is_writing(const struct served_partition *partition)
{
	return lanes[partition->index].writes > 0;
}

bool
delivery_is_idle(void)
{
	return write_count == 0;
}

/* Readers can move the partition's end past records in flight, so these records are added to the lane's own offsets. */
int64_t
delivery_accepted_end(const struct served_partition *partition)
{
	const struct lane *lane = &lanes[partition->index];

	return MAX(partition->end, MAX(lane->idle_end, lane->next_offset) + lane->undelivered);
}

int64_t
delivery_opened_ns(void)
{
	return failed_ns == 0 ? opened_ns : 0;
}

void
delivery_open(void)
{
	lanes = loop_check(calloc((size_t)served.partition_count, sizeof(*lanes)));
	wake_fd = loop_add_wakeup(take_reports, NULL);
	loop_init_job(&replacement, replace_producer, resume_writing);
	loop_repeat(retry_writes, PURGE_MS / 2);
	choose_batch_size();
	open_producer(NULL, &uplink);
	resume_writing();
}
