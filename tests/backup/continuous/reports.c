/*
 * Preloaded into the writer of a continuous backup. Appends the first line of each report for the broker to the file that
 * REPORTS_FILE names. Each round ends with a report, so a test can wait for rounds that send no piece.
 */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static void
note_report(const char *request, size_t size)
{
	const char *path = getenv("REPORTS_FILE");
	const char *end = memchr(request, '\n', size);
	int fd;

	if (path == NULL || end == NULL)
		return;
	fd = open(path, O_WRONLY | O_APPEND | O_CLOEXEC);
	if (fd < 0 || write(fd, request, (size_t)(end + 1 - request)) < 0)
		abort();
	close(fd);
}

ssize_t
send(int fd, const void *bytes, size_t size, int flags)
{
	static const char report[] = "POST /backup";

	if (size > strlen(report) && memcmp(bytes, report, strlen(report)) == 0)
		note_report(bytes, size);
	return sendto(fd, bytes, size, flags, NULL, 0);
}
