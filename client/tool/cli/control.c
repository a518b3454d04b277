/* See control.h. */
#include "client/tool/cli/control.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "client/tool/cli/listeners.h"

enum { FIRST_BYTES = 16 * 1024, ANSWER_MAX_BYTES = 1024 * 1024 * 1024, REQUEST_BYTES = 1024 };

/* ---- connecting ---- */

static int
cannot_connect(const struct options *options, int error, struct tool_reason *reason)
{
	const char *remedy = "";

	if (error == EAGAIN || error == EINPROGRESS || error == ETIMEDOUT) {
		tool_add_reason(reason, "%s: no connection within --timeout; the broker is not responding", options->control);
		return TOOL_TIMEOUT;
	}
	if (error == ENOENT)
		remedy = "; is a broker running? Set --control or LOGBROKER_CONTROL to the control=PATH of its ready line"
		    " (logbroker-kafka serve has no control socket)";
	else if (error == ECONNREFUSED)
		remedy = ": no broker is running there";
	else if (error == ENOTSOCK || error == EPROTOTYPE || error == ENOTDIR)
		remedy = "; set --control to the control=PATH of the broker's ready line";
	else if (error == EACCES || error == EPERM)
		remedy = "; the control socket is for the broker's user and group, so use sudo or join that group";
	tool_add_reason(reason, "cannot connect to %s: %s%s", options->control, strerror(error), remedy);
	return TOOL_UNREACHABLE;
}

/* A broker that does not accept fills its queue, and then connecting waits: as long as a send may. */
static void
limit_connecting(int fd, int timeout_ms)
{
	struct timeval limit = { timeout_ms / 1000, (timeout_ms % 1000) * 1000 };

	setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof(limit));
}

static int
connect_to(const struct options *options, int *fd, struct tool_reason *reason)
{
	struct sockaddr_un name = { .sun_family = AF_UNIX };
	size_t length = strlen(options->control);
	int error;

	if (length >= sizeof(name.sun_path)) {
		tool_add_reason(reason, "%s: the path of a socket has at most %zu bytes", options->control,
		    sizeof(name.sun_path) - 1);
		return TOOL_USAGE;
	}
	memcpy(name.sun_path, options->control, length + 1);
	*fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (*fd < 0) {
		tool_add_reason(reason, "cannot create a socket: %s", tool_explain(errno));
		return TOOL_INTERNAL;
	}
	limit_connecting(*fd, options->timeout_ms);
	if (connect(*fd, (const struct sockaddr *)&name, sizeof(name)) == 0)
		return TOOL_DONE;
	error = errno;
	close(*fd);
	return cannot_connect(options, error, reason);
}

bool
control_is_listening(const struct options *options)
{
	struct sockaddr_un name = { .sun_family = AF_UNIX };
	int length = snprintf(name.sun_path, sizeof(name.sun_path), "%s", options->control);
	int fd = length < (int)sizeof(name.sun_path) ? socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0) : -1;
	int error;

	if (fd < 0)
		return true;
	error = connect(fd, (const struct sockaddr *)&name, sizeof(name)) == 0 ? 0 : errno;
	close(fd);
	return error != ENOENT && error != ECONNREFUSED;
}

/* ---- one request, one answer ---- */

static int
late(const struct options *options, struct tool_reason *reason)
{
	tool_add_reason(reason, "%s: no answer within --timeout; the broker is not responding, "
	    "or is still working on the request", options->control);
	return TOOL_TIMEOUT;
}

static int
lost(const struct options *options, struct tool_reason *reason)
{
	tool_add_reason(reason, "%s: the connection has ended without an answer: %s", options->control,
	    errno == 0 ? "the broker is stopping, is busy with other clients, or has another control socket" : strerror(errno));
	return TOOL_UNREACHABLE;
}

static int
send_request(const struct options *options, int fd, const char *method, const char *path, bool json, struct tool_reason *reason)
{
	char request[REQUEST_BYTES];
	int length = snprintf(request, sizeof(request), "%s %s HTTP/1.1\r\nHost: logbroker\r\nConnection: close\r\n"
	    "Content-Length: 0\r\nAccept: %s\r\n\r\n", method, path, json ? "application/json" : "text/plain");

	if (send(fd, request, (size_t)length, MSG_NOSIGNAL) == length)
		return TOOL_DONE;
	return errno == EAGAIN ? late(options, reason) : lost(options, reason);
}

/* A continuous backup needs answers for its last round. */
static bool
is_cancelled(const struct options *options)
{
	return tool_stopped() && !options->continuous;
}

/* Returns a positive number when there is something to read, 0 when time is over, -1 when we were asked to end. */
static int
wait_for(const struct options *options, int fd)
{
	struct pollfd polled[2] = { { fd, POLLIN, 0 }, { tool_stop_fd(), POLLIN, 0 } };
	int n;

	do
		n = poll(polled, options->continuous ? 1 : 2, options->timeout_ms);
	while (n < 0 && errno == EINTR && !is_cancelled(options));
	return is_cancelled(options) ? -1 : n;
}

/* Room for more bytes and the end. */
static int
make_room(struct control_answer *answer, size_t used, size_t *capacity)
{
	size_t wanted = *capacity == 0 ? FIRST_BYTES : *capacity * 2;
	char *bytes;

	if (used + 1 < *capacity)
		return 0;
	bytes = wanted > ANSWER_MAX_BYTES ? NULL : realloc(answer->bytes, wanted);
	if (bytes == NULL)
		return -1;
	answer->bytes = bytes;
	*capacity = wanted;
	return 0;
}

/* Everything up to the end of the connection. */
static int
receive(const struct options *options, int fd, struct control_answer *answer, size_t *used, struct tool_reason *reason)
{
	size_t capacity = 0;
	ssize_t n;

	*used = 0;
	do {
		int ready;

		if (make_room(answer, *used, &capacity) != 0) {
			tool_add_reason(reason, "out of memory");
			return TOOL_INTERNAL;
		}
		ready = wait_for(options, fd);
		if (ready <= 0)
			return ready < 0 ? TOOL_DONE : late(options, reason);
		n = recv(fd, answer->bytes + *used, capacity - *used - 1, 0);
		if (n > 0)
			*used += (size_t)n;
	} while (n > 0 || (n < 0 && errno == EINTR));
	answer->bytes[*used] = '\0';
	if (n == 0)
		errno = 0;
	return *used > 0 ? TOOL_DONE : lost(options, reason);
}

/* Takes it apart. Returns 0, or -1 when it is no answer of HTTP, or not all of one. */
static int
parse(struct control_answer *answer, size_t used)
{
	const char *end = strstr(answer->bytes, "\r\n\r\n"), *length;
	char *digits_end;

	if (end == NULL || strncmp(answer->bytes, "HTTP/1.", 7) != 0 || strlen(answer->bytes) < 12)
		return -1;
	answer->status = atoi(answer->bytes + strlen("HTTP/1.1 "));
	answer->body = end + 4;
	answer->body_bytes = used - (size_t)(answer->body - answer->bytes);
	length = strcasestr(answer->bytes, "\r\nContent-Length:");
	if (length == NULL || length > end)
		return answer->status < 100 ? -1 : 0;
	length += strlen("\r\nContent-Length:");
	return strtoull(length, &digits_end, 10) == answer->body_bytes && answer->status >= 100 ? 0 : -1;
}

static int
exchange(const struct options *options, const char *method, const char *path, bool json, struct control_answer *answer,
    struct tool_reason *reason)
{
	size_t used = 0;
	int fd, result;

	control_free(answer);
	result = connect_to(options, &fd, reason);
	if (result != TOOL_DONE)
		return result;
	result = send_request(options, fd, method, path, json, reason);
	if (result == TOOL_DONE)
		result = receive(options, fd, answer, &used, reason);
	close(fd);
	if (result == TOOL_DONE && !is_cancelled(options) && parse(answer, used) != 0) {
		tool_add_reason(reason, "%s: the answer is incomplete or not HTTP; is this a broker's control socket?",
		    options->control);
		result = TOOL_INTERNAL;
	} else if (result == TOOL_DONE && !is_cancelled(options) && strstr(answer->bytes, "\r\nLogbroker-Stored:") != NULL) {
		tool_add_reason(reason, "%s: this socket is for records; the key control in broker.ini names the control socket",
		    options->control);
		result = TOOL_UNREACHABLE;
	}
	if (result != TOOL_DONE)
		control_free(answer);
	return result;
}

/*
 * A user who has set LOGBROKER_ADDR may expect every verb to go there. Scripts continue, because an edge host may export the
 * address of a central broker.
 */
static int
compare_brokers(const struct options *options, struct control_answer *answer, struct tool_reason *reason)
{
	int result = exchange(options, "GET", "/paths", false, answer, reason);
	const char *first = answer->status == 200 ? strstr(answer->body, "\nlisten ") : NULL;

	if (first == NULL || listeners_include(answer->body, options->address))
		return result;
	first += strlen("\nlisten ");
	tool_say("this command goes to the broker at %.*s (control socket %s), not to LOGBROKER_ADDR=%s",
	    (int)strcspn(first, "\n"), first, options->control, options->address);
	if (!options->apply || !(isatty(STDIN_FILENO) || isatty(STDERR_FILENO)))
		return TOOL_DONE;
	tool_say("nothing was removed; choose the broker with --control PATH");
	return TOOL_USAGE;
}

int
control_check_broker(const struct options *options, struct tool_reason *reason)
{
	static bool checked;
	struct control_answer answer = {};
	int result;

	if (checked || !options->control_default || !options->address_inherited)
		return TOOL_DONE;
	checked = true;
	result = compare_brokers(options, &answer, reason);
	control_free(&answer);
	return result;
}

int
control_request(const struct options *options, const char *method, const char *path, bool json, struct control_answer *answer,
    struct tool_reason *reason)
{
	int result = exchange(options, method, path, json, answer, reason);

	/* An unknown topic or worker also gives 404, but with another text. */
	if (result == TOOL_DONE && answer->status == 404 && strcmp(answer->body, "no such page\n") == 0) {
		tool_add_reason(reason, "the running broker does not support this command; after an upgrade, restart the service");
		result = TOOL_REFUSED;
	}
	if (result != TOOL_DONE)
		control_free(answer);
	return result;
}

int
control_ask(const struct options *options, const char *method, const char *path, bool json,
    struct control_answer *answer)
{
	int result = control_check_broker(options, nullptr);

	control_free(answer);
	return result == TOOL_DONE ? control_request(options, method, path, json, answer, nullptr) : result;
}

void
control_free(struct control_answer *answer)
{
	free(answer->bytes);
	*answer = (struct control_answer){ 0 };
}
