/* The order in which a worker takes up clients that had to wait, and who frees their replies. */
#include "tests/kit/unit.h"
#include "worker/requests/client.h"

enum { CLIENTS = 3, REPLIES = 3 };

/* The first client is ready already. */
START_TEST(waiting_clients_resume_once_and_in_order)
{
	static struct worker worker;
	static struct client clients[CLIENTS];
	const struct client *ready;

	TAILQ_INIT(&worker.ready);
	for (int i = 0; i < CLIENTS; i++) {
		clients[i].worker = &worker;
		client_put_off(&clients[i], &worker.later);
	}
	client_schedule(&clients[0]);
	client_resume_all(&worker);
	ready = TAILQ_FIRST(&worker.ready);
	for (int i = 0; i < CLIENTS; i++) {
		ck_assert(ready == &clients[i] && clients[i].put_off_in == NULL);
		ready = TAILQ_NEXT(&clients[i], ready);
	}
	ck_assert(ready == NULL && TAILQ_EMPTY(&worker.later));
}
END_TEST

/* One reply has left the list, from any place. The lane still has the others when the connection ends. */
START_TEST(unordered_replies_outlive_their_connection)
{
	static struct board_worker counters;
	static struct worker worker = { .counters = &counters };
	static struct client client = { .worker = &worker, .gone = true };
	struct reply *replies[REPLIES];

	TAILQ_INIT(&worker.ready);
	for (int i = 0; i < REPLIES; i++) {
		replies[i] = client_add_reply(&client, &(struct codec_request){ .unordered = true }, BOARD_PRODUCE);
		replies[i]->queued = i != _i;
	}
	client_answer(&worker, replies[_i], CODEC_NONE);
	ck_assert_int_eq(client.reply_count, REPLIES - 1);
	client_clear(&client);
	for (int i = 0; i < REPLIES; i++) {
		if (i == _i)
			continue;
		ck_assert_ptr_null(replies[i]->client);
		client_answer(&worker, replies[i], CODEC_NONE);
	}
	ck_assert(client.reply_count == 0 && client.first_reply == NULL && client.last_reply == NULL);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("client");
	TCase *tests = unit_add_case(suite, "client", UNIT_TIMEOUT_S);

	tcase_add_test(tests, waiting_clients_resume_once_and_in_order);
	tcase_add_loop_test(tests, unordered_replies_outlive_their_connection, 0, REPLIES);
	return unit_run(suite);
}
