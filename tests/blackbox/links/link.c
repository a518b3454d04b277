/*
 * A long, thin or broken link between two network namespaces. It relays IP packets between two tun devices, so unlike a TCP
 * proxy it leaves retransmission and keepalive to the kernel. link.sh starts it and sets the addresses.
 *
 *     link MBIT_PER_S ROUND_TRIP_MS PERCENT_LOST NAT_SECONDS
 *
 * It creates the device link0 in its namespace, moves to a new namespace, creates link0 there too, and prints "ready".
 * A router on the link passes only TCP connections whose SYN it saw. It forgets those that are idle for NAT_SECONDS, unless
 * that is 0. SIGHUP makes it forget all. SIGUSR1 drops every packet until SIGUSR2.
 */
#include <err.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <netinet/in.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/queue.h>
#include <time.h>
#include <unistd.h>

#define QUEUE_SECONDS	0.2	/* a packet that would wait longer for its turn is dropped */
#define PACKET_BYTES	1500
#define PORTS		65536
#define FLAG_SYN	0x02

enum { NEAR, FAR, SIDES };

struct packet {
	STAILQ_ENTRY(packet) entry;
	double due;
	size_t size;
	uint8_t bytes[PACKET_BYTES];
};

/* One end of the link, with the packets that it has sent and that are still on their way. */
struct side {
	int device;
	double busy_until;
	STAILQ_HEAD(, packet) packets;
};

static struct side sides[SIDES];
static double bytes_per_s, delay_s, share_lost, nat_s;
static double last_seen[PORTS];	/* by the port on the far side; 0 if unknown */
static volatile sig_atomic_t is_dead, must_forget;

static void
note_signal(int number)
{
	if (number == SIGHUP)
		must_forget = 1;
	else
		is_dead = number == SIGUSR1;
}

static double
read_clock(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void
open_side(struct side *side)
{
	struct ifreq request = { .ifr_name = "link0", .ifr_flags = IFF_TUN | IFF_NO_PI };

	side->device = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
	if (side->device == -1 || ioctl(side->device, TUNSETIFF, &request) == -1)
		err(1, "/dev/net/tun");
	STAILQ_INIT(&side->packets);
}

/* Only TCP over IPv4 passes. Clients are on the far side, so the port there identifies a connection. */
static bool
route_packet(const struct packet *packet, int from, double now)
{
	size_t header = (size_t)(packet->bytes[0] & 15) * 4;
	const uint8_t *tcp = packet->bytes + header, *port = from == FAR ? tcp : tcp + 2;
	double *seen;

	if (packet->size < header + 20 || packet->bytes[0] >> 4 != 4 || packet->bytes[9] != IPPROTO_TCP)
		return false;
	seen = &last_seen[port[0] << 8 | port[1]];
	if (!(tcp[13] & FLAG_SYN) && (*seen == 0 || (nat_s > 0 && now - *seen > nat_s)))
		return false;
	*seen = now;
	return true;
}

static void
receive_packets(int from)
{
	struct side *side = &sides[from];
	struct packet packet, *copy;
	ssize_t size;

	while ((size = read(side->device, packet.bytes, sizeof(packet.bytes))) > 0) {
		double now = read_clock(), start = side->busy_until > now ? side->busy_until : now;

		packet.size = (size_t)size;
		if (is_dead || drand48() < share_lost || start > now + QUEUE_SECONDS || !route_packet(&packet, from, now))
			continue;
		side->busy_until = start + (double)size / bytes_per_s;
		packet.due = side->busy_until + delay_s;
		if ((copy = malloc(sizeof(*copy))) == NULL)
			err(1, "malloc");
		*copy = packet;
		STAILQ_INSERT_TAIL(&side->packets, copy, entry);
	}
}

/* Returns the seconds until the next packet is due, at most `limit`. */
static double
deliver_packets(int from, double limit)
{
	struct packet *packet;
	double now = read_clock();

	while ((packet = STAILQ_FIRST(&sides[from].packets)) != NULL) {
		if (packet->due > now)
			return packet->due - now < limit ? packet->due - now : limit;
		if (write(sides[!from].device, packet->bytes, packet->size) == -1)
			warn("write");
		STAILQ_REMOVE_HEAD(&sides[from].packets, entry);
		free(packet);
	}
	return limit;
}

static void
relay_packets(void)
{
	struct pollfd devices[SIDES] = { { sides[NEAR].device, POLLIN, 0 }, { sides[FAR].device, POLLIN, 0 } };
	double wait_s = deliver_packets(FAR, deliver_packets(NEAR, 0.5));

	/* The wait is rounded up to a millisecond, so that a fast link costs few wake-ups. */
	poll(devices, SIDES, (int)(wait_s * 1000) + 1);
	if (must_forget) {
		must_forget = 0;
		memset(last_seen, 0, sizeof(last_seen));
	}
	receive_packets(NEAR);
	receive_packets(FAR);
}

static double
parse_number(const char *text)
{
	char *end;
	double number = strtod(text, &end);

	if (end == text || *end != '\0' || number < 0)
		errx(64, "'%s' is not a number of at least 0", text);
	return number;
}

int
main(int argc, char **argv)
{
	const struct sigaction action = { .sa_handler = note_signal };
	pid_t parent = getppid();

	if (argc != 5)
		errx(64, "usage: link MBIT_PER_S ROUND_TRIP_MS PERCENT_LOST NAT_SECONDS");
	bytes_per_s = parse_number(argv[1]) * 1e6 / 8;
	delay_s = parse_number(argv[2]) / 2000;
	share_lost = parse_number(argv[3]) / 100;
	nat_s = parse_number(argv[4]);
	sigaction(SIGHUP, &action, NULL);
	sigaction(SIGUSR1, &action, NULL);
	sigaction(SIGUSR2, &action, NULL);
	open_side(&sides[NEAR]);
	if (unshare(CLONE_NEWNET) == -1)
		err(1, "unshare");
	open_side(&sides[FAR]);
	if (puts("ready") == EOF || fflush(stdout) == EOF)
		err(1, "stdout");
	while (getppid() == parent)
		relay_packets();
	return 0;
}
