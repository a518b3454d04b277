/* See silence.h. */
#include "common/silence.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>

enum {
	CHECKS = 8,		/* the number of checks during one timeout */
	LOST_PROBES = 3,	/* window probes are up to two minutes apart, so one loss must not count */
};

void
silence_note_output(struct silence *silence, int64_t now_ns, int64_t timeout_ns)
{
	if (silence->check_ns != 0)
		return;
	silence->heard_ns = now_ns;
	silence->check_ns = now_ns + timeout_ns / CHECKS;
}

bool
silence_has_vanished(struct silence *silence, int fd, int64_t now_ns, int64_t timeout_ns)
{
	struct tcp_info info = { 0 };

	if (silence->check_ns == 0 || now_ns < silence->check_ns)
		return false;
	silence->check_ns = 0;
	if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){ sizeof(info) }) != 0 ||
	    (info.tcpi_unacked == 0 && info.tcpi_notsent_bytes == 0))
		return false;
	if (info.tcpi_segs_in != silence->segments || (info.tcpi_retransmits == 0 && info.tcpi_probes < LOST_PROBES))
		silence->heard_ns = now_ns;
	silence->segments = info.tcpi_segs_in;
	silence->check_ns = now_ns + timeout_ns / CHECKS;
	return now_ns - silence->heard_ns >= timeout_ns;
}
