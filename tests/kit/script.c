/*
 * Shell command lines as tests: see script.h.
 */
#include "tests/kit/script.h"

#include <sys/socket.h>

#include <libgen.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/kit/clockhold.h"
#include "tests/kit/runtool.h"
#include "tests/kit/session.h"

/* The shell's standard input is a socket, on which `broker` sends its order and waits for the answer. */
static const char functions[] =
    "await() { n=0; until \"$@\" 2>/dev/null; do\n"
    "  [ $((n += 1)) -lt 1500 ] || { echo \"timed out: $*\"; return 1; }; sleep 0.02; done; }\n"
    "paced() { LD_PRELOAD='$ORIGIN/tests/faults/wallclock.so' "	/* see run_start_held */
    "ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 \"$@\"; }\n"
    "positions() { sed -n 's/^partition [0-9]* //p' cp; }\n"
    "broker() { printf %s \"$1\" >&0; read -r answer; }\n";

static const struct script *all_scripts;

static void
write_script(const char *path, const char *text)
{
	char tool[BROKER_PATH_BYTES], absolute[PATH_MAX];
	FILE *file = fopen(path, "we");

	ck_assert_ptr_nonnull(file);
	broker_build_path("logbroker", tool, sizeof(tool));
	ck_assert_ptr_nonnull(realpath(tool, absolute));
	fprintf(file, "build='%s'; PATH=$build:$PATH; export LOGBROKER_ADDR='unix:%s'; cd '%s' || exit\n%s%s\n",
	    dirname(absolute), broker.unix_path, broker.directory, functions, text);
	ck_assert_int_eq(fclose(file), 0);
}

static ssize_t
read_order(int fd, bool paced, char *order, size_t size)
{
	while (paced && poll(&(struct pollfd){ .fd = fd, .events = POLLIN }, 1, RUN_PACE_MS) == 0)
		clockhold_advance(RUN_PACE_MS);
	return read(fd, order, size);
}

static void
serve_orders(int fd, bool paced)
{
	char order[8];
	ssize_t n;

	while ((n = read_order(fd, paced, order, sizeof(order) - 1)) > 0) {
		order[n] = '\0';
		if (strcmp(order, "stop") == 0)
			broker_stop(&broker);
		else if (strcmp(order, "reloads") == 0)
			broker.workers_may_die = true;
		else
			broker_restart(&broker, NULL);
		ck_assert_int_eq(write(fd, "\n", 1), 1);
	}
}

START_TEST(script_prints_what_is_expected)
{
	const struct script *script = &all_scripts[_i];
	bool paced = strstr(script->text, "paced ") != NULL;
	char path[BROKER_PATH_BYTES + 16];
	struct run run = { 0 };
	int ends[2];

	broker_start(&broker, &(struct broker_config){ .topics = "t = 1\nt2 = 2\n", .workers = 1 });
	snprintf(path, sizeof(path), "%s/script", broker.directory);
	write_script(path, script->text);
	ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends), 0);
	if (paced)
		clockhold_stop();
	run_start_program(&run, "/bin/sh", path, ends[1], -1);
	close(ends[1]);
	unsetenv("CLOCKHOLD_FILE");	/* a restarted broker keeps the real clock */
	serve_orders(ends[0], paced);
	close(ends[0]);
	run_end(&run);
	ck_assert_msg(strcmp(run.out, script->output) == 0 && (script->message == NULL || strstr(run.err, script->message) != NULL),
	    "stdout:\n%.500s\nstderr:\n%.1500s", run.out, run.err);
	run_free(&run);
	session_end();
}
END_TEST

int
script_main(const char *suite_name, const struct script *scripts, size_t count)
{
	Suite *suite = suite_create(suite_name);

	all_scripts = scripts;
	for (int i = 0; i < (int)count; i++) {
		TCase *tcase = unit_add_case(suite, scripts[i].name, 2 * UNIT_TIMEOUT_S);

		tcase_add_loop_test(tcase, script_prints_what_is_expected, i, i + 1);
	}
	return broker_main(suite);
}
