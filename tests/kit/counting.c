/* See counting.h. A record is "VALUE WRITER ATTEMPT", padded with blanks so that a disk fills sooner. */
#include "tests/kit/counting.h"

#include <inttypes.h>
#include <logbroker.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "tests/kit/web.h"

enum {
	WRITERS = 16,
	BATCH_MAX = 3,
	RECORD_BYTES = 200,
	FETCH_BYTES = 1024 * 1024,
	LEAD_MAX = 10,		/* acknowledgements that one kind of writer may have more than another before it yields */
	YIELD_MS = 50,
	PAUSE_US = 2000,
	PATIENCE_MS = 90000,
	TEXT_BYTES = 1024,
};

enum kind { PLAIN, SUBMITTED, HTTP, KINDS };

static const char *const kind_names[KINDS] = { "plain", "submitted", "HTTP" };
static const char *const outcome_names[COUNTING_OUTCOMES] = { "acknowledged", "mismatched", "failed", "not executed", "unknown" };

struct attempt {
	int64_t offset;		/* the expected offset */
	int count;		/* records sent */
	int found;		/* records in the log */
	enum lb_ack ack;
	enum counting_outcome outcome;
};

struct writer {
	struct counting *counting;
	pthread_t thread;
	int number;
	enum kind kind;
	uint64_t seed;
	struct lb_connection *connection;
	struct web web;
	int64_t end;		/* the end of the log at the writer's last read */
	int64_t value;		/* the counter in the last record read */
	struct wire_bytes attempts;	/* an array of struct attempt */
};

struct counting {
	char topic[LB_TOPIC_NAME_MAX + 1];
	enum lb_record_format format;
	struct writer writers[WRITERS];
	atomic_long totals[KINDS][COUNTING_OUTCOMES];
	atomic_bool stopping;
	pthread_mutex_t mutex;	/* guards the fields below */
	char address[TEXT_BYTES];
	int http_port;
	char wrong[TEXT_BYTES];	/* the first forbidden answer */
};

struct record {
	int64_t value, writer, attempt;
};

/* The result of a PRODUCE through the library. */
struct answer {
	bool done;
	struct lb_produced produced;
	struct lb_error error;
};

static struct record
parse_record(const void *data, size_t bytes)
{
	char text[RECORD_BYTES + 1] = "", *next = text;
	struct record record;

	memcpy(text, data, MIN(bytes, RECORD_BYTES));
	record.value = strtoll(next, &next, 10);
	record.writer = strtoll(next, &next, 10);
	record.attempt = strtoll(next, &next, 10);
	return record;
}

static int64_t
count_attempts(const struct writer *writer)
{
	return (int64_t)(writer->attempts.length / sizeof(struct attempt));
}

static struct attempt *
find_attempt(const struct writer *writer, int64_t number)
{
	return (struct attempt *)(void *)writer->attempts.data + number;
}

static long
find_least(struct counting *counting, enum counting_outcome outcome)
{
	long least = counting->totals[0][outcome];

	for (int kind = 1; kind < KINDS; kind++) {
		long total = counting->totals[kind][outcome];

		least = MIN(least, total);
	}
	return least;
}

/* ---- a writer ---- */

static enum counting_outcome
report_wrong(struct writer *writer, const struct attempt *attempt, const char *what, int64_t number)
{
	struct counting *counting = writer->counting;

	pthread_mutex_lock(&counting->mutex);
	if (counting->wrong[0] == '\0')
		snprintf(counting->wrong, sizeof(counting->wrong), "writer %d (%s) named offset %" PRId64 " and got %s %" PRId64,
		    writer->number, kind_names[writer->kind], attempt->offset, what, number);
	pthread_mutex_unlock(&counting->mutex);
	return COUNTING_UNKNOWN;
}

static enum counting_outcome
judge_offset(struct writer *writer, const struct attempt *attempt, int64_t offset)
{
	return offset == attempt->offset ? COUNTING_ACKNOWLEDGED : report_wrong(writer, attempt, "offset", offset);
}

/* Connects under the mutex, so that no attempt to connect begins after counting_redirect has withdrawn the address. */
static bool
connect_writer(struct writer *writer)
{
	struct counting *counting = writer->counting;

	if (writer->connection != NULL || writer->web.fd >= 0)
		return true;
	pthread_mutex_lock(&counting->mutex);
	if (writer->kind == HTTP && counting->http_port > 0)
		writer->web.fd = wire_connect_tcp(counting->http_port);
	else if (writer->kind != HTTP && counting->address[0] != '\0')
		lb_connection_open(&writer->connection, counting->address, NULL, NULL);
	pthread_mutex_unlock(&counting->mutex);
	return writer->connection != NULL || writer->web.fd >= 0;
}

static void
disconnect_writer(struct writer *writer)
{
	lb_connection_free(writer->connection);
	writer->connection = NULL;
	if (writer->web.fd >= 0)
		web_close(&writer->web);
}

static bool
read_by_library(struct writer *writer)
{
	struct lb_fetch fetch = { .topic = writer->counting->topic, .offset = writer->end, .max_bytes = FETCH_BYTES };
	struct lb_fetched fetched;
	struct lb_record record;
	struct lb_walk walk;

	if (lb_connection_fetch(writer->connection, &fetch, &fetched, NULL) != LB_OK)
		return false;
	lb_walk_begin(&walk, writer->counting->format, writer->end, fetched.payload, fetched.payload_bytes);
	while (lb_walk_next(&walk, &record) == LB_WALK_RECORD) {
		writer->value = parse_record(record.data, record.bytes).value;
		writer->end = record.offset + 1;
	}
	return true;
}

static bool
read_by_http(struct writer *writer)
{
	const struct wire_bytes *body = &writer->web.body;
	char line[TEXT_BYTES];

	snprintf(line, sizeof(line), "GET /topics/%s/0?framing=lines&offset=%" PRId64, writer->counting->topic, writer->end);
	if (web_ask(&writer->web, line, NULL, NULL) != 200)
		return false;
	if (body->length > RECORD_BYTES)
		writer->value = parse_record(body->data + body->length - RECORD_BYTES - 1, RECORD_BYTES).value;
	writer->end = web_number(&writer->web, "Stream-Next-Offset");
	return true;
}

static void
take_answer(void *context, const struct lb_produced *produced, const struct lb_error *error)
{
	struct answer *answer = context;

	answer->done = true;
	if (error != NULL)
		answer->error = *error;
	else
		answer->produced = *produced;
}

static int
produce_batch(struct writer *writer, const struct attempt *attempt, const struct lb_payload *records, struct answer *answer)
{
	const char *topic = writer->counting->topic;
	size_t count = (size_t)attempt->count;

	if (writer->kind == PLAIN)
		return lb_connection_produce_at(writer->connection, topic, 0, attempt->offset, attempt->ack, records, count,
		    &answer->produced, NULL);
	if (lb_connection_submit_produce_at(writer->connection, topic, 0, attempt->offset, attempt->ack, records, count,
	    take_answer, answer, &answer->error) == LB_OK)
		while (!answer->done)
			lb_source_poll(lb_connection_source(writer->connection), WIRE_DEADLINE_MS);
	return answer->error.code;
}

static enum counting_outcome
append_by_library(struct writer *writer, const struct attempt *attempt, const char *lines)
{
	struct lb_payload records[BATCH_MAX];
	struct answer answer = { 0 };
	int code;

	for (size_t i = 0; i < BATCH_MAX; i++)
		records[i] = (struct lb_payload){ lines + i * (RECORD_BYTES + 1), RECORD_BYTES };
	switch (code = produce_batch(writer, attempt, records, &answer)) {
	case LB_OK:
		return judge_offset(writer, attempt, answer.produced.base_offset);
	case LB_OFFSET_MISMATCH:
		return COUNTING_MISMATCH;
	case LB_STORAGE_FAILURE:
		return COUNTING_FAILED;
	case LB_LOST:
	case LB_TIMED_OUT:
		return COUNTING_NOT_EXECUTED;
	case LB_OUTCOME_UNKNOWN:
		return COUNTING_UNKNOWN;
	default:
		return report_wrong(writer, attempt, "error", code);
	}
}

static enum counting_outcome
append_by_http(struct writer *writer, const struct attempt *attempt, const char *lines)
{
	char line[TEXT_BYTES];

	snprintf(line, sizeof(line), "POST /topics/%s/0?framing=lines&ack=%s&expect=%" PRId64, writer->counting->topic,
	    attempt->ack == LB_ACK_FORCED ? "forced" : "written", attempt->offset);
	switch (web_ask(&writer->web, line, NULL, lines)) {
	case 204:
		return judge_offset(writer, attempt, web_number(&writer->web, "Logbroker-First-Offset"));
	case 409:
		return COUNTING_MISMATCH;
	case 503:
		return strstr((char *)writer->web.body.data, "disk") != NULL ? COUNTING_FAILED : COUNTING_NOT_EXECUTED;
	case 502:
	case WIRE_LOST:
	case WIRE_LATE:
		return COUNTING_UNKNOWN;
	default:
		return report_wrong(writer, attempt, "status", writer->web.status);
	}
}

/* Returns false if the connection may be lost. */
static bool
raise_counter(struct writer *writer)
{
	struct attempt attempt = { .offset = writer->end };
	char lines[BATCH_MAX * (RECORD_BYTES + 1) + 1] = "", text[RECORD_BYTES];

	if (writer->value != writer->end)
		report_wrong(writer, &attempt, "a log whose last value is", writer->value);
	attempt.count = 1 + (int)(wire_random(&writer->seed) % BATCH_MAX);
	attempt.ack = wire_random(&writer->seed) % 4 == 0 ? LB_ACK_FORCED : LB_ACK_WRITTEN;
	for (int i = 0; i < attempt.count; i++) {
		snprintf(text, sizeof(text), "%" PRId64 " %d %" PRId64, writer->value + 1 + i, writer->number,
		    count_attempts(writer));
		snprintf(strchr(lines, '\0'), RECORD_BYTES + 2, "%-*s\n", RECORD_BYTES, text);
	}
	attempt.outcome = (writer->kind == HTTP ? append_by_http : append_by_library)(writer, &attempt, lines);
	wire_put(&writer->attempts, &attempt, sizeof(attempt));
	writer->counting->totals[writer->kind][attempt.outcome]++;
	return attempt.outcome != COUNTING_NOT_EXECUTED && attempt.outcome != COUNTING_UNKNOWN;
}

/* Limits the lead of one kind of writer. Otherwise the library would win nearly every race against HTTP. */
static void
yield_to_slower_kinds(struct writer *writer)
{
	struct counting *counting = writer->counting;
	int64_t until_ms = wire_now_ms() + YIELD_MS;

	while (counting->totals[writer->kind][COUNTING_ACKNOWLEDGED] > find_least(counting, COUNTING_ACKNOWLEDGED) + LEAD_MAX &&
	    wire_now_ms() < until_ms)
		usleep(PAUSE_US);
}

static void *
run_writer(void *context)
{
	struct writer *writer = context;

	while (!writer->counting->stopping) {
		usleep((useconds_t)(wire_random(&writer->seed) % PAUSE_US));
		yield_to_slower_kinds(writer);
		if (connect_writer(writer) && (writer->kind == HTTP ? read_by_http : read_by_library)(writer) &&
		    raise_counter(writer))
			continue;
		disconnect_writer(writer);
		usleep(PAUSE_US);
	}
	disconnect_writer(writer);
	return NULL;
}

/* ---- the test's thread ---- */

static void
expect_nothing_wrong(struct counting *counting)
{
	pthread_mutex_lock(&counting->mutex);
	ck_assert_msg(counting->wrong[0] == '\0', "%s", counting->wrong);
	pthread_mutex_unlock(&counting->mutex);
}

/* Returns a new connection. Sets the record format, and *end to the high watermark. */
static struct lb_connection *
describe_log(struct counting *counting, int64_t *end)
{
	const char *topic = counting->topic;
	struct lb_connection_options options = lb_connection_defaults();
	struct lb_connection *connection;
	struct lb_metadata *metadata;
	struct lb_error error;

	options.timeout_ms = PATIENCE_MS;
	ck_assert_msg(counting->address[0] != '\0', "the broker's address is withdrawn");
	ck_assert_msg(lb_connection_open(&connection, counting->address, &options, &error) == LB_OK, "%s", error.text);
	ck_assert_msg(lb_connection_metadata(connection, &topic, 1, &metadata, &error) == LB_OK, "%s", error.text);
	counting->format = metadata->topics->record_format;
	*end = metadata->topics->partitions->high_watermark;
	lb_metadata_free(metadata);
	return connection;
}

struct counting *
counting_start(const char *address, int http_port, const char *topic, uint64_t seed)
{
	static const enum kind kinds[] = { PLAIN, HTTP, SUBMITTED, HTTP };
	struct counting *counting = calloc(1, sizeof(*counting));
	int64_t end;

	ck_assert_ptr_nonnull(counting);
	snprintf(counting->topic, sizeof(counting->topic), "%s", topic);
	pthread_mutex_init(&counting->mutex, NULL);
	counting_redirect(counting, address, http_port);
	lb_connection_free(describe_log(counting, &end));
	ck_assert_int_eq(end, 0);
	for (int i = 0; i < WRITERS; i++) {
		struct writer *writer = &counting->writers[i];

		*writer = (struct writer){ .counting = counting, .number = i, .kind = kinds[i % 4], .seed = wire_random(&seed),
			.web.fd = -1 };
		ck_assert_int_eq(pthread_create(&writer->thread, NULL, run_writer, writer), 0);
	}
	return counting;
}

void
counting_redirect(struct counting *counting, const char *address, int http_port)
{
	pthread_mutex_lock(&counting->mutex);
	snprintf(counting->address, sizeof(counting->address), "%s", address != NULL ? address : "");
	counting->http_port = http_port;
	pthread_mutex_unlock(&counting->mutex);
}

long
counting_total(struct counting *counting, enum counting_outcome outcome)
{
	expect_nothing_wrong(counting);
	return counting->totals[PLAIN][outcome] + counting->totals[SUBMITTED][outcome] + counting->totals[HTTP][outcome];
}

long
counting_least(struct counting *counting, enum counting_outcome outcome)
{
	expect_nothing_wrong(counting);
	return find_least(counting, outcome);
}

void
counting_await(struct counting *counting, enum counting_outcome outcome, long more)
{
	int64_t until_ms = wire_now_ms() + PATIENCE_MS;
	long goals[KINDS];

	for (int kind = 0; kind < KINDS; kind++)
		goals[kind] = counting->totals[kind][outcome] + more;
	for (int kind = 0; kind < KINDS; kind++)
		while (counting->totals[kind][outcome] < goals[kind]) {
			expect_nothing_wrong(counting);
			ck_assert_msg(wire_now_ms() < until_ms, "too few attempts of the %s writers are %s", kind_names[kind],
			    outcome_names[outcome]);
			usleep(PAUSE_US);
		}
}

void
counting_stop(struct counting *counting)
{
	if (!atomic_exchange(&counting->stopping, true))
		for (int i = 0; i < WRITERS; i++)
			pthread_join(counting->writers[i].thread, NULL);
	expect_nothing_wrong(counting);
}

static void
check_record(struct counting *counting, const struct lb_record *stored)
{
	struct record record = parse_record(stored->data, stored->bytes);
	struct attempt *attempt;

	ck_assert_msg(stored->bytes == RECORD_BYTES && record.writer >= 0 && record.writer < WRITERS && record.attempt >= 0 &&
	    record.attempt < count_attempts(&counting->writers[record.writer]),
	    "no writer sent the record at %" PRId64, stored->offset);
	ck_assert_msg(record.value == stored->offset + 1, "the log counts %" PRId64 " after %" PRId64,
	    record.value, stored->offset);
	attempt = find_attempt(&counting->writers[record.writer], record.attempt);
	ck_assert_msg(attempt->offset + attempt->found == stored->offset,
	    "a batch that named offset %" PRId64 " has record %d at %" PRId64,
	    attempt->offset, attempt->found, stored->offset);
	attempt->found++;
}

/* Returns the number of records. */
static int64_t
check_log(struct counting *counting)
{
	struct lb_fetch fetch =
	    { .topic = counting->topic, .max_bytes = FETCH_BYTES, .max_wait_ms = WIRE_DEADLINE_MS, .min_bytes = 1 };
	int64_t end;
	struct lb_connection *connection = describe_log(counting, &end);

	while (fetch.offset < end) {
		struct lb_fetched fetched;
		struct lb_record record;
		struct lb_error error;
		struct lb_walk walk;

		ck_assert_msg(lb_connection_fetch(connection, &fetch, &fetched, &error) == LB_OK, "%s", error.text);
		lb_walk_begin(&walk, counting->format, fetch.offset, fetched.payload, fetched.payload_bytes);
		while (lb_walk_next(&walk, &record) == LB_WALK_RECORD)
			check_record(counting, &record);
		ck_assert_msg(record.offset > fetch.offset, "cannot read the record at %" PRId64, fetch.offset);
		fetch.offset = record.offset;
	}
	lb_connection_free(connection);
	return fetch.offset;
}

/* A crash in the middle of a write may keep only the first records of a batch whose outcome is unknown. */
static void
check_attempts(const struct writer *writer)
{
	for (int64_t i = 0; i < count_attempts(writer); i++) {
		const struct attempt *attempt = find_attempt(writer, i);
		bool uncertain = attempt->outcome == COUNTING_UNKNOWN ||
		    (attempt->outcome == COUNTING_FAILED && writer->kind != HTTP);
		int expected = attempt->outcome == COUNTING_ACKNOWLEDGED ? attempt->count : 0;

		if (!uncertain && attempt->found != expected)
			ck_abort_msg("a batch of writer %d (%s) for offset %" PRId64
			    " was %s, and %d of its %d records are in the log",
			    writer->number, kind_names[writer->kind], attempt->offset,
			    outcome_names[attempt->outcome], attempt->found, attempt->count);
	}
}

void
counting_finish(struct counting *counting)
{
	counting_stop(counting);
	printf("counted to %" PRId64 "; attempts (plain, submitted, HTTP):", check_log(counting));
	for (int outcome = 0; outcome < COUNTING_OUTCOMES; outcome++)
		printf(" %s %ld %ld %ld;", outcome_names[outcome], (long)counting->totals[PLAIN][outcome],
		    (long)counting->totals[SUBMITTED][outcome], (long)counting->totals[HTTP][outcome]);
	printf("\n");
	fflush(stdout);
	for (int i = 0; i < WRITERS; i++) {
		check_attempts(&counting->writers[i]);
		wire_bytes_free(&counting->writers[i].attempts);
	}
	pthread_mutex_destroy(&counting->mutex);
	free(counting);
}
