/* Sends the request ACCESS on a connection of its own, because the library has no call for it. */
#include "client/shipper/privacy.h"

#include <sys/socket.h>
#include <sys/un.h>

#include <err.h>
#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/codec.h"
#include "common/hostport.h"

enum { PRIVACY_TIMEOUT_S = 5 * 60 };

/* Returns a socket, or -1 with errno. */
static int
connect_socket(const struct sockaddr *address, socklen_t size)
{
	const struct timeval timeout = { .tv_sec = PRIVACY_TIMEOUT_S };
	int fd = socket(address->sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);

	if (fd == -1)
		return -1;
	setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout));
	setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout));
	if (connect(fd, address, size) == 0)
		return fd;
	close(fd);
	return -1;
}

/* Returns a socket, or -1 with errno. */
static int
connect_broker(const char *address)
{
	struct sockaddr_un local = { .sun_family = AF_UNIX };
	struct addrinfo *found;
	struct hostport parts;
	int fd = -1;

	errno = EINVAL;
	if (hostport_parse(address, &parts) != NULL)
		return -1;
	if (parts.path != NULL) {
		snprintf(local.sun_path, sizeof(local.sun_path), "%s", parts.path);
		return connect_socket((const struct sockaddr *)&local, sizeof(local));
	}
	if (getaddrinfo(parts.host, parts.port, &(struct addrinfo){ .ai_socktype = SOCK_STREAM }, &found) != 0) {
		errno = EHOSTUNREACH;
		return -1;
	}
	for (const struct addrinfo *next = found; next != NULL && fd == -1; next = next->ai_next)
		fd = connect_socket(next->ai_addr, next->ai_addrlen);
	freeaddrinfo(found);
	return fd;
}

static bool
send_request(int fd, const struct target *target)
{
	uint8_t frame[CODEC_ROUTE_MAX_BYTES], *end = frame + CODEC_LENGTH_BYTES;
	size_t name_bytes = strlen(target->topic);

	end = bytes_put_i16(end, CODEC_ACCESS);
	end = bytes_put_i16(end, 1);	/* version */
	end = bytes_put_i32(end, 1);	/* correlation ID */
	end = bytes_put_u16(end, (uint16_t)name_bytes);
	end = mempcpy(end, target->topic, name_bytes);
	end = bytes_put_i32(end, target->partition);
	bytes_put_i32(frame, (int32_t)(end - frame - CODEC_LENGTH_BYTES));
	return send(fd, frame, (size_t)(end - frame), MSG_NOSIGNAL) == end - frame;
}

/* Returns false with errno. */
static bool
receive_bytes(int fd, uint8_t *to, size_t bytes)
{
	errno = ECONNRESET;	/* for an early end of the stream */
	return recv(fd, to, bytes, MSG_WAITALL) == (ssize_t)bytes;
}

static bool
ask_if_restricted(const struct target *target)
{
	uint8_t head[CODEC_ERROR_ANSWER_BYTES], restricted;
	int fd = connect_broker(target->address);
	int code;

	if (fd == -1 || !send_request(fd, target) || !receive_bytes(fd, head, sizeof(head)))
		err(EXIT_FAILURE, "cannot ask %s for the access rules", target->address);
	code = bytes_get_u16(head + sizeof(head) - 2);
	if (code == CODEC_UNSUPPORTED_VERSION)
		errx(EXIT_FAILURE, "%s cannot report its access rules; upgrade that broker", target->address);
	if (code != CODEC_NONE)
		errx(EXIT_FAILURE, "%s: cannot read topic %s; check its allow_read in broker.ini", codec_error_name(code),
		    target->topic);
	if (!receive_bytes(fd, &restricted, 1))
		err(EXIT_FAILURE, "cannot ask %s for the access rules", target->address);
	close(fd);
	return restricted != 0;
}

void
privacy_require_rule(const struct target *target)
{
	if (ask_if_restricted(target))
		return;
	errx(EXIT_FAILURE, "topic %s has no access rules, so every client could read the journal. Add to broker.ini:\n"
	    "    [topic %s]\n"
	    "    allow_read = user:logbroker-journal, group:adm\n"
	    "    allow_write = user:logbroker-journal, user:root\n"
	    "These rules need a Unix socket: add unix:/run/logbroker/sock to listen, restart the broker, and set LOGBROKER_ADDR "
	    "to that address in 'systemctl edit logbroker-journal'. On TCP, list IP addresses instead",
	    target->topic, target->topic);
}
