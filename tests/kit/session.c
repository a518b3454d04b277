/* See session.h. */
#include "tests/kit/session.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

struct broker broker;

int
session_open(const struct broker_config *config)
{
	broker_start(&broker, config);
	return session_connect();
}

int
session_reopen(const struct broker_config *config)
{
	broker_restart(&broker, config);
	return session_connect();
}

void
session_launch(void)
{
	broker_launch(&broker);
	broker_wait_ready(&broker);
}

void
session_restart(void)
{
	broker_stop(&broker);
	broker_restart(&broker, NULL);
}

void
session_end(void)
{
	broker_stop(&broker);
	broker_end(&broker);
}

void
session_close(int fd)
{
	close(fd);
	session_end();
}

int
session_connect(void)
{
	int fd = wire_connect_tcp(broker.port);

	ck_assert_msg(fd >= 0, "connect: %s", strerror(errno));
	return fd;
}

int
session_connect_gateway(void)
{
	int fd = wire_connect_tcp(broker.gateway_port);

	ck_assert_msg(fd >= 0, "connect to the gateway: %s", strerror(errno));
	return fd;
}

bool
session_need_gateway(void)
{
	char path[BROKER_PATH_BYTES];

	broker_build_path("logsupervisor", path, sizeof(path));
	memcpy(strrchr(path, '/'), "/loggateway", sizeof("/loggateway"));
	if (access(path, X_OK) == 0)
		return true;
	unit_skip("built without loggateway");
	return false;
}

void
session_disconnect(const int *fds, int count)
{
	for (int i = 0; i < count; i++)
		close(fds[i]);
}

void
session_send(int fd, struct wire_bytes *bytes)
{
	ck_assert_int_eq(wire_send(fd, bytes->data, bytes->length), 0);
	wire_bytes_free(bytes);
}

static void
await_loop_turns(void)
{
	struct wire_bytes request = { 0 };
	int fd = session_connect();

	wire_put_metadata(&request, 1, 1, "absent");
	/* At max_connections the server closes the connection instead. */
	for (int turn = 0; turn < 3; turn++)
		ck_assert_int_ne(wire_ask(fd, &request, NULL), WIRE_LATE);
	shutdown(fd, SHUT_WR);
	ck_assert(wire_ended(fd, WIRE_DEADLINE_MS));
	close(fd);
	wire_bytes_free(&request);
}

void
session_settle(const char *metric, const char *labels, double value)
{
	if (broker_is_serve())
		await_loop_turns();
	else
		ck_assert(broker_wait_metric(&broker, metric, labels, value, WIRE_DEADLINE_MS));
}

long
session_read_peak_kib(pid_t pid)
{
	char path[64], status[4096] = "";
	FILE *file;

	snprintf(path, sizeof(path), "/proc/%d/status", (int)pid);
	file = fopen(path, "re");
	ck_assert(file != NULL && fread(status, 1, sizeof(status) - 1, file) > 0);
	fclose(file);
	ck_assert_ptr_nonnull(strstr(status, "VmHWM:"));
	return strtol(strstr(status, "VmHWM:") + strlen("VmHWM:"), NULL, 10);
}
