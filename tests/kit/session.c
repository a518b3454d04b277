/* See session.h. */
#include "tests/kit/session.h"

#include <errno.h>
#include <string.h>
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
