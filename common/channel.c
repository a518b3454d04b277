/* Messages over a SEQPACKET socket, in order, with descriptors; see channel.h. Knows no event loop and no meaning. */
#include "common/channel.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

struct header {
	uint32_t type;
	uint32_t size;		/* of the payload; a packet of any other size is malformed */
	uint32_t descriptor_count;
	uint32_t reserved;
};

struct entry {
	struct entry *next;
	int descriptors[CHANNEL_DESCRIPTORS_MAX];
	struct header header;
	_Alignas(8) uint8_t payload[];
};

struct channel {
	int fd;
	size_t queued;
	struct entry *first, *last;
	struct entry *unqueued;		/* what channel_unqueue has lent out */
	_Alignas(8) uint8_t buffer[sizeof(struct header) + CHANNEL_PAYLOAD_MAX];
};

union control {
	struct cmsghdr header;		/* for its alignment */
	char bytes[CMSG_SPACE(CHANNEL_DESCRIPTORS_MAX * sizeof(int))];
};

int
channel_pair(int fds[2])
{
	return socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, fds);
}

struct channel *
channel_new(int fd)
{
	struct channel *channel = calloc(1, sizeof(*channel));

	if (channel != NULL)
		channel->fd = fd;
	return channel;
}

static void
close_all(const int *descriptors, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++)
		close(descriptors[i]);
}

static struct entry *
pop(struct channel *channel)
{
	struct entry *entry = channel->first;

	channel->first = entry->next;
	if (channel->first == NULL)
		channel->last = NULL;
	channel->queued--;
	return entry;
}

void
channel_free(struct channel *channel)
{
	if (channel == NULL)
		return;
	while (channel->first != NULL) {
		struct entry *entry = pop(channel);

		close_all(entry->descriptors, entry->header.descriptor_count);
		free(entry);
	}
	free(channel->unqueued);
	close(channel->fd);
	free(channel);
}

int
channel_fd(const struct channel *channel)
{
	return channel->fd;
}

size_t
channel_queued(const struct channel *channel)
{
	return channel->queued;
}

int
channel_queue(struct channel *channel, const struct channel_message *message)
{
	struct entry *entry;

	if (message->size > CHANNEL_PAYLOAD_MAX) {
		errno = EMSGSIZE;
		return -1;
	}
	entry = malloc(sizeof(*entry) + message->size);
	if (entry == NULL)
		return -1;
	entry->next = NULL;
	entry->header = (struct header){ message->type, (uint32_t)message->size,
		(uint32_t)message->descriptor_count, 0 };
	memcpy(entry->descriptors, message->descriptors, sizeof(entry->descriptors));
	if (message->size > 0)
		memcpy(entry->payload, message->payload, message->size);
	if (channel->last == NULL)
		channel->first = entry;
	else
		channel->last->next = entry;
	channel->last = entry;
	channel->queued++;
	return 0;
}

bool
channel_unqueue(struct channel *channel, struct channel_message *message)
{
	struct entry *entry;

	if (channel->first == NULL)
		return false;
	entry = pop(channel);
	free(channel->unqueued);
	channel->unqueued = entry;
	message->type = entry->header.type;
	message->size = entry->header.size;
	message->payload = entry->payload;
	message->descriptor_count = (int)entry->header.descriptor_count;
	memcpy(message->descriptors, entry->descriptors, sizeof(message->descriptors));
	return true;
}

static ssize_t
send_entry(int fd, struct entry *entry)
{
	struct iovec parts[2] = {
		{ &entry->header, sizeof(entry->header) },
		{ entry->payload, entry->header.size },
	};
	union control control;
	struct msghdr packet = { .msg_iov = parts, .msg_iovlen = 2 };
	size_t descriptor_bytes = entry->header.descriptor_count * sizeof(int);

	if (descriptor_bytes > 0) {
		memset(&control, 0, sizeof(control));
		control.header.cmsg_level = SOL_SOCKET;
		control.header.cmsg_type = SCM_RIGHTS;
		control.header.cmsg_len = CMSG_LEN(descriptor_bytes);
		memcpy(CMSG_DATA(&control.header), entry->descriptors, descriptor_bytes);
		packet.msg_control = &control;
		packet.msg_controllen = CMSG_SPACE(descriptor_bytes);
	}
	return sendmsg(fd, &packet, MSG_NOSIGNAL | MSG_DONTWAIT);
}

static enum channel_state
state_for(int error)
{
	switch (error) {
	case EAGAIN:
		return CHANNEL_BLOCKED;
	case ETOOMANYREFS:	/* too many descriptors of this user are in flight */
	case ENOMEM:
	case ENOBUFS:
		return CHANNEL_LATER;
	default:
		return CHANNEL_BROKEN;
	}
}

enum channel_state
channel_flush(struct channel *channel)
{
	while (channel->first != NULL) {
		struct entry *entry = channel->first;

		if (send_entry(channel->fd, entry) < 0) {
			if (errno == EINTR)
				continue;
			return state_for(errno);
		}
		pop(channel);
		close_all(entry->descriptors, entry->header.descriptor_count);
		free(entry);
	}
	return CHANNEL_IDLE;
}

static bool
room_for_descriptors(int fd)
{
	int first = fcntl(fd, F_DUPFD_CLOEXEC, 0);
	int second = first < 0 ? -1 : fcntl(fd, F_DUPFD_CLOEXEC, 0);

	if (first >= 0)
		close(first);
	if (second >= 0)
		close(second);
	return second >= 0;
}

/* Takes every descriptor that came, also more than a message may have; returns their number. */
static int
take_descriptors(struct msghdr *packet, int *descriptors)
{
	int count = 0;

	for (struct cmsghdr *c = CMSG_FIRSTHDR(packet); c != NULL; c = CMSG_NXTHDR(packet, c)) {
		size_t n;

		if (c->cmsg_level != SOL_SOCKET || c->cmsg_type != SCM_RIGHTS)
			continue;
		n = (c->cmsg_len - CMSG_LEN(0)) / sizeof(int);
		for (size_t i = 0; i < n && count < CHANNEL_DESCRIPTORS_MAX; i++, count++)
			memcpy(&descriptors[count], CMSG_DATA(c) + i * sizeof(int), sizeof(int));
	}
	return count;
}

/* The kernel drops descriptors that find no room. With MSG_PEEK it installs copies, so the packet can be read again. */
static ssize_t
peek_packet(struct channel *channel, struct msghdr *packet, union control *control)
{
	struct iovec part = { channel->buffer, sizeof(channel->buffer) };
	ssize_t n;

	do {
		*packet = (struct msghdr){ .msg_iov = &part, .msg_iovlen = 1, .msg_control = control,
			.msg_controllen = sizeof(*control) };
		n = recvmsg(channel->fd, packet, MSG_PEEK | MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
		/* ECONNRESET is reported once, ahead of packets that are still there. */
	} while (n < 0 && (errno == EINTR || errno == ECONNRESET));
	packet->msg_iov = NULL;
	return n;
}

static bool
remove_packet(int fd)
{
	struct msghdr nothing = { .msg_iov = NULL };

	while (recvmsg(fd, &nothing, MSG_DONTWAIT) < 0)
		if (errno != EINTR && errno != ECONNRESET)
			return false;
	return true;
}

/* Completes `message`, which has its descriptors, from the packet in the buffer. `flags` are those of recvmsg. */
static enum channel_received
parse_packet(const struct channel *channel, size_t bytes, int flags, struct channel_message *message)
{
	uint32_t count = (uint32_t)message->descriptor_count;
	struct header header;

	/* An empty packet looks like the end. */
	if (bytes < sizeof(header))
		return bytes == 0 && count == 0 ? CHANNEL_END : CHANNEL_MALFORMED;
	memcpy(&header, channel->buffer, sizeof(header));
	if ((flags & MSG_TRUNC) != 0 || bytes - sizeof(header) != header.size || header.descriptor_count > CHANNEL_DESCRIPTORS_MAX)
		return CHANNEL_MALFORMED;
	if ((flags & MSG_CTRUNC) != 0 && count < header.descriptor_count)
		return room_for_descriptors(channel->fd) ? CHANNEL_LOST : CHANNEL_NO_ROOM;
	if ((flags & MSG_CTRUNC) != 0 || count != header.descriptor_count)
		return CHANNEL_MALFORMED;
	message->type = header.type;
	message->size = header.size;
	message->payload = channel->buffer + sizeof(header);
	return CHANNEL_MESSAGE;
}

enum channel_received
channel_receive(struct channel *channel, struct channel_message *message)
{
	enum channel_received received;
	union control control;
	struct msghdr packet;
	ssize_t n = peek_packet(channel, &packet, &control);

	if (n < 0 && (errno == ENOMEM || errno == ENOBUFS))
		return CHANNEL_NO_ROOM;
	if (n < 0)
		return errno == EAGAIN ? CHANNEL_NOTHING : CHANNEL_END;
	message->descriptor_count = take_descriptors(&packet, message->descriptors);
	received = parse_packet(channel, (size_t)n, packet.msg_flags, message);
	if (received != CHANNEL_NO_ROOM && !remove_packet(channel->fd))
		received = CHANNEL_NO_ROOM;
	if (received != CHANNEL_MESSAGE)
		close_all(message->descriptors, (uint32_t)message->descriptor_count);
	return received;
}
