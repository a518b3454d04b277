/* The order in which a worker takes up clients that had to wait. */
#include "tests/kit/unit.h"
#include "worker/requests/client.h"

enum { CLIENTS = 3 };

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

int
main(void)
{
	Suite *suite = suite_create("client");

	tcase_add_test(unit_add_case(suite, "client", UNIT_TIMEOUT_S), waiting_clients_resume_once_and_in_order);
	return unit_run(suite);
}
