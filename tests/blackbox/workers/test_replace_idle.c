/* A replacement with many idle connections: they move after the busy ones, and none is lost. */
#include <signal.h>

#include "tests/kit/session.h"

enum { CLIENTS = 200, WAIT_MS = 30000 };
enum { SILENT, SPEAKING, BEHAVIOURS };	/* what the clients do while the old worker exits */

static int clients[CLIENTS];

static void
produce_on_all(void)
{
	int64_t offset;

	for (int i = CLIENTS - 1; i >= 0; i--)
		ck_assert_int_eq(wire_produce_one(clients[i], "t", 0, WIRE_WRITTEN, "x", 1, &offset), 0);
}

START_TEST(idle_connections_reach_the_replacement)
{
	broker_start(&broker, &(struct broker_config){ .workers = 1, .broker = "drain_timeout = 1h\n" });
	broker.workers_may_die = true;
	for (int i = 0; i < CLIENTS; i++)
		clients[i] = session_connect();
	produce_on_all();
	ck_assert_int_eq(kill(broker.workers[0], SIGTERM), 0);
	ck_assert(broker_wait_log(&broker, "serves after a pause", WAIT_MS));
	if (_i == SPEAKING)
		produce_on_all();
	ck_assert(broker_wait_gone(broker.workers[0], WAIT_MS));
	produce_on_all();
	ck_assert_int_eq(wire_high_watermark(clients[0], "t", 0), _i == SPEAKING ? 3 * CLIENTS : 2 * CLIENTS);
	session_disconnect(clients, CLIENTS);
	session_end();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("replace_idle");

	tcase_add_loop_test(unit_add_case(suite, "idle", 120), idle_connections_reach_the_replacement, 0, BEHAVIOURS);
	return broker_main(suite);
}
