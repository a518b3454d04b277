/* See writers.h. */
#include "tests/kit/writers.h"

#include "tests/kit/session.h"

enum { MAX_WRITERS = 16, TEXT_BYTES = 256 };

struct goal {
	int count;
	long (*count_acks)(int writer);
	long acks[MAX_WRITERS];
};

static bool
is_reached(void *context)
{
	const struct goal *goal = context;

	for (int i = 0; i < goal->count; i++) {
		long acks = goal->count_acks(i);

		if (acks >= 0 && acks < goal->acks[i])
			return false;
	}
	return true;
}

void
writers_wait_progress(int count, long (*count_acks)(int writer), long more, int deadline_ms)
{
	struct goal goal = { .count = count, .count_acks = count_acks };

	ck_assert_int_le(count, MAX_WRITERS);
	for (int i = 0; i < count; i++)
		goal.acks[i] = count_acks(i) + more;
	ck_assert(broker_wait(is_reached, &goal, deadline_ms));
}

void
writers_visit_log(int fd, int partition, void (*visit)(const char *text))
{
	int64_t end = wire_high_watermark(fd, "t", partition);
	struct wire_bytes log = { 0 };
	struct wire_record record;
	char text[TEXT_BYTES];

	ck_assert_int_eq(wire_read_log(fd, "t", partition, 0, end, 1 << 20, true, &log), end);
	for (size_t position = 0; wire_next_record(log.data, log.length, &position, true, &record, NULL);) {
		snprintf(text, sizeof(text), "%.*s", (int)record.length, (const char *)record.payload);
		visit(text);
	}
	wire_bytes_free(&log);
}
