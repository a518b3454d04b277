/* See tunnel.h. */
#include "tests/gateway/tunnel.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "tests/kit/rest.h"

void
tunnel_open(struct tunnel *tunnel, int round_trip_ms, bool is_unix)
{
	struct sockaddr_in tcp = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	struct sockaddr_un local = { .sun_family = AF_UNIX };

	*tunnel = (struct tunnel){ .delay_steps = round_trip_ms / 2 / TUNNEL_STEP_MS };
	tunnel->listener = socket(is_unix ? AF_UNIX : AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (is_unix) {
		ck_assert_int_lt(snprintf(local.sun_path, sizeof(local.sun_path), "%s/tunnel", broker.directory),
		    sizeof(local.sun_path));
		unlink(local.sun_path);
		ck_assert_int_eq(bind(tunnel->listener, (struct sockaddr *)&local, sizeof(local)), 0);
		snprintf(tunnel->address, sizeof(tunnel->address), "unix:%s", local.sun_path);
	} else {
		ck_assert_int_eq(bind(tunnel->listener, (struct sockaddr *)&tcp, sizeof(tcp)), 0);
		ck_assert_int_eq(getsockname(tunnel->listener, (struct sockaddr *)&tcp, &(socklen_t){ sizeof(tcp) }), 0);
		snprintf(tunnel->address, sizeof(tunnel->address), "127.0.0.1:%d", ntohs(tcp.sin_port));
	}
	ck_assert_int_eq(listen(tunnel->listener, TUNNEL_CONNECTIONS_MAX), 0);
}

static void
end_connection(struct tunnel_connection *connection)
{
	for (int side = 0; side < 2 && connection->fds[side] != -1; side++) {
		close(connection->fds[side]);
		connection->fds[side] = -1;
		for (int slot = 0; slot < TUNNEL_SLOTS; slot++)
			wire_bytes_free(&connection->slots[side][slot]);
	}
}

static void
deliver_bytes(const struct tunnel *tunnel, struct tunnel_connection *connection, int from)
{
	struct wire_bytes *due = &connection->slots[from][tunnel->step % TUNNEL_SLOTS];

	if (connection->fds[from] == -1 || due->length == 0)
		return;
	if (!connection->is_stuck && wire_send(connection->fds[1 - from], due->data, due->length) == 0 && from == 1)
		connection->is_unanswered = false;
	due->length = 0;
}

static void
collect_bytes(struct tunnel *tunnel, struct tunnel_connection *connection, int from)
{
	char bytes[4096];
	ssize_t count;

	if (connection->fds[from] == -1 || tunnel->step < connection->first_step)
		return;
	while ((count = recv(connection->fds[from], bytes, sizeof(bytes), MSG_DONTWAIT)) > 0) {
		wire_put(&connection->slots[from][(tunnel->step + tunnel->delay_steps) % TUNNEL_SLOTS], bytes, (size_t)count);
		connection->is_unanswered |= from == 0;
		/* A delayed acknowledgement would follow the real clock. */
		setsockopt(connection->fds[from], IPPROTO_TCP, TCP_QUICKACK, &(int){ 1 }, sizeof(int));
	}
	if (count != 0)
		return;
	if (connection->is_unanswered)
		tunnel->dropped++;
	end_connection(connection);
}

static int
measure_nothing(pid_t pid)
{
	(void)pid;
	return 0;
}

/* The jobs on a worker's threads must also finish before the held clock moves. */
static void
await_broker(void)
{
	rest_await_programs();
	for (int i = 0; i < broker.worker_count; i++)
		rest_measure(broker.workers[i], measure_nothing);
	rest_await_programs();
}

void
tunnel_step(struct tunnel *tunnel)
{
	tunnel->step++;
	for (int i = 0; i < 2 * tunnel->count; i++)
		deliver_bytes(tunnel, &tunnel->connections[i / 2], i % 2);
	await_broker();
	for (int fd; (fd = accept4(tunnel->listener, NULL, NULL, SOCK_CLOEXEC)) != -1;) {
		ck_assert_int_lt(tunnel->count, TUNNEL_CONNECTIONS_MAX);
		setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int));
		tunnel->connections[tunnel->count++] = (struct tunnel_connection){
			.fds = { fd, wire_connect_unix(broker.unix_path) },
			.first_step = tunnel->step + 4 * tunnel->delay_steps };
	}
	for (int i = 0; i < 2 * tunnel->count; i++)
		collect_bytes(tunnel, &tunnel->connections[i / 2], i % 2);
}

void
tunnel_close(struct tunnel *tunnel)
{
	for (int i = 0; i < tunnel->count; i++)
		end_connection(&tunnel->connections[i]);
	close(tunnel->listener);
}
