/* The verb mirror. One thread fetches from the partitions in turn, while librdkafka's threads send to Kafka. */
#include <inttypes.h>
#include <signal.h>
#include <sys/param.h>
#include <unistd.h>

#include "client/kafka/mirror/fill.h"
#include "client/kafka/mirror/origin.h"
#include "client/kafka/mirror/resume.h"
#include "client/kafka/mirror/target.h"
#include "common/clock.h"
#include "common/log.h"

/* The protocol cannot wait for the durable end, so an idle mirror sends one METADATA request per PAUSE_MS. */
enum { PAUSE_MS = 100, RETRY_US = 250000, IN_FLIGHT_S = 40 };

struct copier {
	struct mirror mirror;
	struct writer writer;
	struct fill fill;
	size_t turn;	/* round-robin counter over the partitions */
};

static volatile sig_atomic_t copying, stopping;

static void
request_stop(int number)
{
	static volatile sig_atomic_t interrupts;

	if (!copying)
		_exit(KAFKA_EXIT_DONE);
	if (number == SIGINT && interrupts++ > 0)
		_exit(128 + SIGINT);	/* a second Ctrl-C ends it at once */
	stopping = 1;
}

static bool
is_overdue(const struct mirror *mirror, int64_t since_ns)
{
	return (clock_now_ns() - since_ns) / CLOCK_NS_PER_MS > writer_get_ack_timeout_ms(mirror);
}

static bool
is_unacknowledged(const struct mirror *mirror, const struct pair *pair)
{
	return pair->target.queued > 0 && is_overdue(mirror, MAX(pair->target.busy_ns, pair->target.acknowledged_ns));
}

/* True until Kafka is known to have the records of an interrupted writer. */
static bool
is_unconfirmed(const struct pair *pair)
{
	return pair->target.uncertain || pair->target.end < pair->target.unconfirmed_end;
}

/* Warns once each time a partition stalls. */
static int
report_stall(struct mirror *mirror, struct pair *pair)
{
	const char *stall = NULL;

	if (is_unacknowledged(mirror, pair) ||
	    (is_unconfirmed(pair) && pair->target.acknowledged_ns == 0 && is_overdue(mirror, pair->target.unconfirmed_ns)))
		stall = "Kafka does not acknowledge records";
	else if (pair->origin.status == LB_PARTITION_CLOSED)
		stall = "the partition is closed; see the broker's log";
	else if (pair->origin.durable_end < pair->origin.end && is_overdue(mirror, pair->origin.flushed_ns))
		stall = "the broker has not flushed its last records; set flush_interval in broker.ini";
	if (stall != NULL && stall != pair->stall)
		log_warning("%s/%d: waiting at offset %" PRId64 ": %s", pair->topic, pair->partition, pair->target.end, stall);
	else if (stall == NULL && pair->stall != NULL)
		log_info("%s/%d: continuing", pair->topic, pair->partition);
	pair->stall = stall;
	return 0;
}

/* Sends the records of one fetch. A damaged record ends the walk, and fails the next fetch. */
static int
copy_records(struct copier *copier, struct pair *pair, int64_t offset, int64_t end)
{
	struct lb_record record, last = { 0 };
	struct lb_walk rest;
	int code = origin_fetch(&copier->mirror, pair, offset, &record, &rest);

	while (code == 0 && (code = origin_find_timestamp(&copier->mirror, pair, record.offset)) == 0 &&
	    (code = writer_send(&copier->writer, pair, &record, pair->origin.timestamp_ms)) == 0) {
		last = record;
		if (record.offset + 1 == end || lb_walk_next(&rest, &record) != LB_WALK_RECORD)
			break;
	}
	if (last.data != NULL)
		pair->last = (struct kafka_fingerprint){ last.offset, last.bytes, .crc = lb_record_fingerprint(&last).crc };
	return code;
}

/* True if the pair can take records, and the broker has flushed some that are not yet sent. */
static bool
has_backlog(const struct pair *pair)
{
	return pair->origin.status != LB_PARTITION_CLOSED && !pair->target.uncertain && !fill_is_needed(pair) &&
	    pair->target.end + pair->target.queued < pair->origin.durable_end;
}

/* Copies the partitions round robin for up to a second, or until none can send. The next call continues the rotation. */
static int
copy_partitions(struct copier *copier)
{
	int64_t deadline_ns = clock_now_ns() + CLOCK_NS_PER_S;
	int code = 0;

	for (size_t idle = 0; idle < copier->mirror.count && code == 0;) {
		struct pair *pair = &copier->mirror.pairs[copier->turn++ % copier->mirror.count];
		int64_t offset = pair->target.end + pair->target.queued;
		int64_t end = MIN(pair->origin.durable_end, offset + writer_get_allowance(&copier->writer, pair));

		if (stopping)
			end = MIN(end, pair->target.unconfirmed_end);
		idle++;
		if (offset >= end || !has_backlog(pair))
			continue;
		idle = 0;
		if ((code = copy_records(copier, pair, offset, end)) == 0)
			code = writer_poll(&copier->writer, 0);
		if (clock_now_ns() > deadline_ns)
			break;
	}
	return code;
}

/*
 * Postpones the fill while any partition is still being copied from the older half of its log. Retention removes those records
 * next, which would leave a gap.
 */
static int
fill_when_safe(struct copier *copier)
{
	struct mirror *mirror = &copier->mirror;

	if (stopping)
		return 0;
	for (const struct pair *pair = mirror->pairs; pair < mirror->pairs + mirror->count; pair++)
		if (has_backlog(pair) && pair->target.end - pair->origin.start <= pair->origin.durable_end - pair->target.end)
			return 0;
	return fill_step(&copier->fill, mirror);
}

static bool
has_queued(const struct copier *copier)
{
	return copier->writer.queued_bytes > 0 || copier->fill.writer.queued_bytes > 0;
}

/* Interrupts the writers if Kafka has refused or delayed a batch. */
static int
poll_writers(struct copier *copier, int timeout_ms)
{
	struct mirror *mirror = &copier->mirror;
	int code;

	if ((code = writer_poll(&copier->fill.writer, 0)) != 0 || (code = writer_poll(&copier->writer, timeout_ms)) != 0)
		return code;
	for (size_t i = 0; i < mirror->count; i++)
		if (is_unacknowledged(mirror, &mirror->pairs[i]))
			writer_interrupt(mirror);
	return 0;
}

/* Waits for the requests in flight first, because Kafka could store them after the survey. */
static int
replace_interrupted_writers(struct copier *copier)
{
	struct mirror *mirror = &copier->mirror;

	if (mirror->interrupted_ns == 0 ||
	    (has_queued(copier) && (clock_now_ns() - mirror->interrupted_ns) / CLOCK_NS_PER_S < IN_FLIGHT_S))
		return 0;
	log_info("Kafka has not acknowledged some records; looking up which of them it has");
	writer_close(&copier->writer);
	fill_abandon_round(&copier->fill);
	mirror->interrupted_ns = 0;
	pairs_visit(mirror, resume_forget_queue);
	return writer_open(&copier->writer, mirror, false);
}

static int
copy_step(struct copier *copier)
{
	struct mirror *mirror = &copier->mirror;
	int64_t fillers = copier->fill.sent;
	int code;

	rd_kafka_poll(mirror->consumer, 0);	/* Discard the consumer's error events. */
	if ((code = poll_writers(copier, 0)) != 0 ||
	    (code = replace_interrupted_writers(copier)) != 0 ||
	    (code = resume_survey_uncertain(mirror)) != 0 ||
	    (code = origin_describe(mirror)) != 0 ||
	    (code = pairs_visit(mirror, report_stall)) != 0 ||
	    (code = resume_check_pairs(mirror)) != 0 ||
	    (code = copy_partitions(copier)) != 0 ||
	    (code = fill_when_safe(copier)) != 0)
		return code;
	return writer_poll(&copier->writer, copier->fill.sent > fillers ? 0 : PAUSE_MS);
}

static int
check_topics(struct copier *copier)
{
	return target_check_topics(&copier->mirror, true);
}

static int
survey_kafka(struct copier *copier)
{
	return resume_survey_kafka(&copier->mirror);
}

/* Repeats the step while the broker or Kafka is unreachable. A single failure, such as an idle timeout, is not logged. */
static int
retry_step(struct copier *copier, int (*step)(struct copier *))
{
	int64_t failures = 0;
	int code;

	while ((code = step(copier)) == KAFKA_EXIT_UNREACHABLE) {
		if (stopping)
			return 0;
		if (++failures == 2)
			log_warning("waiting: %s", copier->mirror.error);
		if (failures >= 2)
			usleep(RETRY_US);
	}
	if (code == 0 && failures >= 2)
		log_info("continuing");
	return code;
}

/* Retries begin after both sides have answered once. Before that, a failure is probably a wrong setting. */
static int
start_copy(struct copier *copier)
{
	struct mirror *mirror = &copier->mirror;
	int code;

	if ((code = origin_describe(mirror)) != 0 ||
	    (code = target_open(mirror)) != 0 ||
	    (code = resume_lock_topics(mirror)) != 0 ||
	    (code = retry_step(copier, check_topics)) != 0 ||
	    (code = writer_open(&copier->writer, mirror, false)) != 0 ||
	    (code = retry_step(copier, survey_kafka)) != 0)
		return code;
	copying = 1;
	log_info("mirroring: partitions=%zu", mirror->count);
	return 0;
}

static bool
has_unconfirmed(const struct mirror *mirror)
{
	for (const struct pair *pair = mirror->pairs; pair < mirror->pairs + mirror->count; pair++)
		if (pair->target.uncertain || (is_unconfirmed(pair) && !fill_is_needed(pair)))
			return true;
	return mirror->interrupted_ns != 0;
}

/* If `code` is a failure, the mirror waits only for the records that are still queued. */
static bool
must_drain(const struct copier *copier, int code)
{
	if (copier->writer.failure != 0 || copier->fill.writer.failure != 0)
		return false;
	return has_queued(copier) || (code == 0 && has_unconfirmed(&copier->mirror));
}

/* Delivers the records that were sent, even if `code` is a failure. Logs and returns the outcome. */
static int
drain_writers(struct copier *copier, int code)
{
	int timeout_ms = copier->mirror.options->timeout_ms;
	int64_t began_ns = clock_now_ns();

	if (must_drain(copier, code))
		log_info("stopping: waiting up to %g s for Kafka; it is safe to kill the mirror", timeout_ms / 1e3);
	while (must_drain(copier, code)) {
		int result;

		if ((clock_now_ns() - began_ns) / CLOCK_NS_PER_MS > timeout_ms) {
			log_error("Kafka has not acknowledged the last records; the next start continues at Kafka's end");
			return code != 0 ? code : KAFKA_EXIT_PARTLY;
		}
		result = code == 0 && has_unconfirmed(&copier->mirror) ? copy_step(copier) : poll_writers(copier, PAUSE_MS);
		if (result == KAFKA_EXIT_UNREACHABLE) {
			usleep(RETRY_US);
		} else if (result != 0) {
			log_error("%s", copier->mirror.error);
			return result;
		}
	}
	return code;
}

int
kafka_verb_mirror(const struct kafka_options *options)
{
	struct sigaction action = { .sa_handler = request_stop, .sa_flags = SA_RESTART };
	struct copier copier = { .mirror.options = options };
	int code;

	sigaction(SIGTERM, &action, NULL);
	sigaction(SIGINT, &action, NULL);
	code = start_copy(&copier);
	while (code == 0 && !stopping)
		code = retry_step(&copier, copy_step);
	if (code != 0)
		log_error("%s", copier.mirror.error);
	code = drain_writers(&copier, code);
	writer_close(&copier.writer);
	writer_close(&copier.fill.writer);
	pairs_free(&copier.mirror);
	return code;
}
