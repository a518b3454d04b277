/*
 * A connection makes progress when a byte arrives, or when the peer's TCP acknowledges more bytes. The kernel is queried only
 * when a time limit is reached or a few times per second, so this does not slow down a fast link.
 */
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/socket.h>

#include <linux/tcp.h>
#include <netinet/in.h>

#include "client/lib/connection/connection_state.h"
#include "common/clock.h"

/* After MUTE_MS of silence, three keepalive probes are unanswered; see connecting.c. */
enum { MUTE_MS = 15000, MUTE_PROBES = 3, MUTE_RETRANSMISSIONS = 2 };
/*
 * A connection that others have starved of bandwidth may not retransmit for minutes. Once they are idle, reconnecting is faster
 * than waiting.
 */
enum { STARVED_MS = 5000 };

/* Returns all zeros for a Unix socket. */
static struct tcp_info
read_tcp_info(const struct lb_connection *connection)
{
	struct tcp_info info = { 0 };

	getsockopt(connection->fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){ sizeof(info) });
	return info;
}

void
lb_connection_limit_silence(struct lb_connection *connection)
{
	if (connection != NULL)
		connection->limits_silence = true;
}

void
lb_connection_end_when_mute(struct lb_connection *connection)
{
	if (connection != NULL)
		connection->ends_when_mute = true;
}

void
lb_connection_share_link(struct lb_connection *connection, lb_siblings_cb *siblings, void *context)
{
	lb_connection_limit_silence(connection);
	connection->siblings = siblings;
	connection->siblings_context = context;
}

int64_t
lb_connection_progress_ns(struct lb_connection *connection)
{
	struct tcp_info info;
	int64_t age_ms;

	if (!connection->produced || (info = read_tcp_info(connection)).tcpi_bytes_acked == connection->acked_bytes)
		return connection->progress_ns;
	/*
	 * Take the older of the two times: the last acknowledgement may be for a probe, and the last data may be a retransmission.
	 */
	age_ms = MAX(info.tcpi_last_ack_recv, info.tcpi_last_data_sent);
	connection->acked_bytes = info.tcpi_bytes_acked;
	connection->progress_ns = MAX(connection->progress_ns, clock_now_ns() - age_ms * CLOCK_NS_PER_MS);
	return connection->progress_ns;
}

static int64_t
postpone(int64_t progress_ns, int by_ms)
{
	return progress_ns > 0 ? progress_ns + by_ms * (int64_t)CLOCK_NS_PER_MS : 0;
}

int64_t
lb_progress_deadline_ns(struct lb_connection *connection)
{
	int64_t own_ns = connection->limits_silence ? lb_connection_progress_ns(connection) : 0;
	int64_t others_ns = connection->siblings != NULL ? connection->siblings(connection->siblings_context) : 0;

	return MAX(postpone(own_ns, connection->timeout_ms), postpone(others_ns, MIN(connection->timeout_ms, STARVED_MS)));
}

size_t
lb_connection_bytes_to_go(const struct lb_connection *connection)
{
	const struct operation *queues[] = { connection->unanswered.first, connection->unsent.first };
	int64_t bytes = -(int64_t)connection->sent_bytes;
	int in_kernel = 0;
	bool found = false;

	for (int unsent = 0; unsent <= 1; unsent++)
		for (const struct operation *o = queues[unsent]; o != NULL; o = o->next) {
			/* Add every unsent frame, and subtract every frame after the oldest PRODUCE or QUESTION. */
			bytes += (int64_t)o->frame_bytes * (unsent - found);
			found |= o->kind == LB_FRAME_PRODUCE || o->kind == LB_FRAME_QUESTION;
		}
	ioctl(connection->fd, TIOCOUTQ, &in_kernel);
	return bytes + in_kernel > 0 ? (size_t)(bytes + in_kernel) : 0;
}

bool
lb_connection_is_mute(const struct lb_connection *connection, int64_t now_ns)
{
	struct tcp_info info;

	if (connection->state != CONNECTION_OPEN || (now_ns - connection->progress_ns) / CLOCK_NS_PER_MS < MUTE_MS)
		return false;
	info = read_tcp_info(connection);
	return MIN(info.tcpi_last_ack_recv, info.tcpi_last_data_recv) >= MUTE_MS &&
	    (info.tcpi_probes >= MUTE_PROBES || info.tcpi_retransmits >= MUTE_RETRANSMISSIONS);
}

void
lb_connection_discard_unsent(struct lb_connection *connection)
{
	setsockopt(connection->fd, SOL_SOCKET, SO_LINGER, &(struct linger){ .l_onoff = 1 }, sizeof(struct linger));
}

int64_t
lb_connection_round_trip_ns(const struct lb_connection *connection)
{
	uint32_t shortest_us = read_tcp_info(connection).tcpi_min_rtt;

	return shortest_us == UINT32_MAX ? 0 : shortest_us * (int64_t)CLOCK_NS_PER_US;
}
