/* Readers of a wide topic that all arrive at once cost the gateway no more memory than their positions need. */
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "tests/gateway/topic_kit.h"

enum { FEW = 20, MANY = 10 * FEW, PARTITIONS = 128, PARTITION_BYTES = 320 };

static const char *const kinds[] = { "live=sse", "live=long-poll", "", "until=now" };

static long
read_heap_bytes(pid_t pid)
{
	char status[4096] = "";
	FILE *file = fopen(format_text("/proc/%d/status", (int)pid), "re");

	ck_assert(file != NULL && fread(status, 1, sizeof(status) - 1, file) > 0);
	fclose(file);
	return KIB * strtol(strstr(status, "RssAnon:") + strlen("RssAnon:"), NULL, 10);
}

static void
expect_record(struct web *reader, bool is_stream)
{
	web_require_input(reader);
	web_expect(reader, 200, NULL);
	if (is_stream) {
		await_event(reader, "data", "new");
		return;
	}
	ck_assert(!reader->chunked || web_receive_chunks(reader) == 0);
	ck_assert_str_eq((char *)reader->body.data, "new\n");
}

/* The requests arrive while the gateway is stopped. Returns the size of its heap after the last answer. */
static long
resume_at_once(int count, int kind)
{
	static struct web readers[MANY];
	pid_t gateway = broker_gateway(&broker);
	long bytes;

	read_topic("offset=now", 200);
	web_close(&web);
	append_text(PARTITIONS - 1, "new");
	for (int i = 0; i < count; i++)
		readers[i] = web_open();
	session_settle("logbroker_gateway_connections", NULL, count);
	ck_assert_int_eq(kill(gateway, SIGSTOP), 0);
	for (int i = 0; i < count; i++)
		web_send(&readers[i], format_text("GET /topics/t/records?offset=%s&%s", position, kinds[kind]), NULL, NULL, 0);
	ck_assert_int_eq(kill(gateway, SIGCONT), 0);
	for (int i = 0; i < count; i++)
		expect_record(&readers[i], kind == 0);
	bytes = read_heap_bytes(gateway);
	for (int i = 0; i < count; i++)
		web_close(&readers[i]);
	return bytes;
}

START_TEST(ten_times_the_readers_add_only_their_positions)
{
	long few, many;

	clockhold_stop();
	start_empty(&(struct broker_config){ .gateway = "", .topics = "t = 128\n", .in_memory = true });
	few = resume_at_once(FEW, _i);
	many = resume_at_once(MANY, _i);
	printf("'%s': %ld bytes for each reader and partition\n", kinds[_i], (many - few) / (MANY - FEW) / PARTITIONS);
	if (broker_is_asan())
		unit_skip("AddressSanitizer keeps freed memory");
	else
		ck_assert_int_le(many - few, (long)(MANY - FEW) * PARTITIONS * PARTITION_BYTES);
	end_test();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_crowds");
	TCase *tests = unit_add_case(suite, "crowds", 120);

	tcase_add_loop_test(tests, ten_times_the_readers_add_only_their_positions, 0, sizeof(kinds) / sizeof(kinds[0]));
	return broker_main(suite);
}
