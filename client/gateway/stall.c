/* See stall.h. */
#include "client/gateway/stall.h"

#include <linux/sockios.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/ioctl.h>
#include <sys/param.h>

#include "client/gateway/site.h"

enum {
	TIMEOUT_MIN_MS = 30000,
	DISTANT_PATIENCE_MS = 2500,	/* A request gets 503 after 3 s, so this leaves time to try another worker. */
};

static int64_t round_trip_ms = DISTANT_PATIENCE_MS;	/* of the last METADATA; long until it is known */

static bool
read_tcp_info(const struct uplink *link, struct tcp_info *info)
{
	*info = (struct tcp_info){ 0 };
	return getsockopt(uplink_get_socket(link), IPPROTO_TCP, TCP_INFO, info, &(socklen_t){ sizeof(*info) }) == 0;
}

int
stall_find_timeout_ms(void)
{
	return (int)MAX(site.rules->request_timeout_ms, TIMEOUT_MIN_MS);
}

int64_t
stall_get_round_trip_ms(void)
{
	return round_trip_ms;
}

/* The near end of a tunnel acknowledges at once. So only the time of earlier answers shows how long a healthy worker needs. */
int
stall_find_patience_ms(const struct uplink *link)
{
	int distance_ms = site.runs_alone ? (int)MIN(2 * round_trip_ms * STALL_OPENING_TRIPS, DISTANT_PATIENCE_MS) : 0;

	return MAX(link->patience_ms, distance_ms);
}

void
stall_note_answer(struct uplink *link)
{
	link->greeted = true;
	link->progress_ns = clock_now_ns();
	if (link->use == UPLINK_DESCRIBE && link->timed_trips > 0)
		round_trip_ms = (link->progress_ns - link->asked_ns) / SITE_MS(link->timed_trips);
	link->timed_trips = 0;
}

/*
 * Returns true if the worker has not taken the request. A Unix socket reports unread bytes. TCP reports only that the peer's
 * machine has received them, which is enough for METADATA.
 */
static bool
is_worker_stalled(const struct uplink *link)
{
	struct tcp_info info;
	int unread = 0;

	if (link->confirmed || link->greeted)
		return false;
	if (read_tcp_info(link, &info))
		return link->use == UPLINK_DESCRIBE && uplink_has_calls(link) &&
		    info.tcpi_bytes_acked > 1 && info.tcpi_unacked == 0;
	return ioctl(uplink_get_socket(link), SIOCOUTQ, &unread) == 0 && unread > 0;
}

bool
stall_judge_worker(struct uplink *link)
{
	bool is_stalled = is_worker_stalled(link);

	link->patience_ms = is_stalled ? MIN(2 * stall_find_patience_ms(link), TIMEOUT_MIN_MS) :
	    MAX(link->patience_ms / 2, STALL_PATIENCE_MIN_MS);
	return is_stalled;
}

/* The kernel of a stalled broker still takes new requests, so sent bytes count only if they had to queue. */
int64_t
stall_find_progress(struct uplink *link)
{
	struct tcp_info info;
	uint64_t bytes;

	if (!read_tcp_info(link, &info))
		return link->progress_ns;
	bytes = uplink_writes(link) ? info.tcpi_bytes_acked : info.tcpi_bytes_received;
	if ((link->had_backlog || !uplink_writes(link)) && silence_note_input(&link->silence, bytes - link->moved_bytes))
		link->progress_ns = clock_now_ns();
	link->moved_bytes = bytes;
	link->had_backlog = info.tcpi_notsent_bytes > 0;
	return link->progress_ns;
}
