/* See admin.h. */
#include "tests/kit/admin.h"

#include <libgen.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "tests/kit/procs.h"
#include "tests/kit/wire.h"

void
admin_run(const struct broker *broker, const char *command)
{
	static const char script[] = "PATH=$1:$PATH; export LOGBROKER_CONTROL=$2/control.sock; cd \"$2\"; eval \"$3\"";
	char tool[BROKER_PATH_BYTES], *output;
	int status;

	broker_build_path("logbroker", tool, sizeof(tool));
	status = procs_run((const char *[]){ "sh", "-ec", script, "sh", dirname(tool), broker->directory, command, NULL },
	    &output, ADMIN_WAIT_MS);
	ck_assert_msg(status == 0, "'%s' exited with %d: %.2000s", command, status, output);
	free(output);
}

void
admin_wait_page(const struct broker *broker, const char *path, const char *text)
{
	int64_t until_ms = wire_now_ms() + ADMIN_WAIT_MS;
	char *page;

	while ((page = broker_http_poll(broker, path, NULL)) == NULL || strstr(page, text) == NULL) {
		ck_assert_msg(wire_now_ms() < until_ms, "no '%s' in %s: %.2000s", text, path, page != NULL ? page : "");
		free(page);
		usleep(50000);
	}
	free(page);
}

int
admin_start_unit(struct broker *broker)
{
	static char variable[BROKER_PATH_BYTES];
	static const char *environment[] = { variable, NULL, NULL };
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	int manager = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);

	ck_assert_int_ge(manager, 0);
	snprintf(address.sun_path, sizeof(address.sun_path), "%.100s/notify", broker->directory);
	ck_assert_int_eq(bind(manager, (struct sockaddr *)&address, sizeof(address)), 0);
	snprintf(variable, sizeof(variable), "NOTIFY_SOCKET=%s", address.sun_path);
	if (broker->config.environment != environment)
		environment[1] = broker->config.environment != NULL ? broker->config.environment[0] : NULL;
	broker->config.environment = environment;
	broker_restart(broker, NULL);
	return manager;
}

void
admin_wait_unit(int manager, const char *text)
{
	struct pollfd readable = { .fd = manager, .events = POLLIN };
	char line[1024] = "";

	while (strstr(line, text) == NULL) {
		ck_assert_msg(poll(&readable, 1, ADMIN_WAIT_MS) == 1, "no notification with '%s' after: %s", text, line);
		memset(line, 0, sizeof(line));
		ck_assert_int_gt(read(manager, line, sizeof(line) - 1), 0);
	}
}

const char *const *
admin_stall_environment(void)
{
	static char preload[BROKER_PATH_BYTES + 32];
	static const char *const environment[] = { preload, NULL };

	snprintf(preload, sizeof(preload), "LD_PRELOAD=%s/stall.so", procs_faults_folder());
	return environment;
}
