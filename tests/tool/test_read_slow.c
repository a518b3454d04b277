/*
 * The tool on a slow link: an answer takes longer than --timeout, but its bytes keep arriving.
 */
#include <string.h>

#include "tests/kit/clockhold.h"
#include "tests/kit/peer.h"
#include "tests/kit/runtool.h"
#include "tests/kit/unit.h"

enum { STEP_MS = 100 };

static struct peer peer;

/* The clock moves only after the tool has read the previous byte. */
static void
send_slowly(const struct wire_bytes *answer)
{
	for (size_t i = 0; i < answer->length; i++) {
		clockhold_advance(STEP_MS);
		peer_send(&peer, answer->data + i, 1);
	}
}

static void
put_answer(struct wire_bytes *answer, struct peer_request request)
{
	static const char record[] = "\0\0\0\5hello";

	if (request.api == WIRE_FETCH)
		peer_put_fetched(answer, request.id, 9, record, sizeof(record) - 1);
	else if (request.version > 2)
		peer_put_error(answer, request.id, WIRE_UNSUPPORTED_VERSION);
	else
		peer_put_metadata(answer, request.id, request.version);
}

static const struct {
	const char *command;
	int last_api;
	const char *output;
} readers[] = {
	{ "consume --timeout 1500ms --from 8 t", WIRE_FETCH, "hello\n" },
	{ "topics --timeout 1500ms -o json", WIRE_METADATA, "\"t\"" },
};

START_TEST(an_arriving_answer_does_not_time_out)
{
	struct peer_request request;
	struct run run = { 0 };

	peer_listen(&peer);
	run_start_held(&run, peer.address, readers[_i].command, -1);
	peer_accept(&peer, NULL);
	do {
		struct wire_bytes answer = { 0 };

		request = peer_take(&peer);
		put_answer(&answer, request);
		send_slowly(&answer);
		wire_bytes_free(&answer);
	} while (request.api != readers[_i].last_api || request.version > 2);
	run_end(&run);
	ck_assert_msg(run.code == 0 && strstr(run.out, readers[_i].output) != NULL, "exit %d: %s%s", run.code, run.out, run.err);
	run_free(&run);
	peer_stop(&peer);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("read_slow");
	TCase *tcase = unit_add_case(suite, "read_slow", UNIT_TIMEOUT_S);

	tcase_add_loop_test(tcase, an_arriving_answer_does_not_time_out, 0, 2);
	return unit_run(suite);
}
