/* See listeners.h. */
#include "client/tool/cli/listeners.h"

#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>

#include <netdb.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/hostport.h"

static bool
has_path(const char *paths, const char *name)
{
	char path[sizeof(struct sockaddr_un)];
	struct stat wanted, found;

	for (const char *line = paths; (line = strstr(line, "\nlisten unix:")) != NULL; line++) {
		if (sscanf(line, "\nlisten unix:%108[^\n]", path) != 1)
			continue;
		if (path[0] == '@' && strcmp(path, name) == 0)
			return true;
		if (stat(name, &wanted) == 0 && stat(path, &found) == 0 && wanted.st_dev == found.st_dev &&
		    wanted.st_ino == found.st_ino)
			return true;
	}
	return false;
}

static bool
has_host(const char *paths, const char *host, const char *port)
{
	char line[NI_MAXHOST + NI_MAXSERV + 16];

	snprintf(line, sizeof(line), strchr(host, ':') != NULL ? "\nlisten [%s]:%s\n" : "\nlisten %s:%s\n", host, port);
	return strstr(paths, line) != NULL;
}

/* Connecting a UDP socket sends nothing. It shows the real destination, which is local if it equals the source. */
static bool
has_port(const char *paths, const struct sockaddr *address, socklen_t length)
{
	struct sockaddr_storage to, from;
	char peer[NI_MAXHOST], source[NI_MAXHOST], port[NI_MAXSERV];
	const char *host = peer;
	int fd = socket(address->sa_family, SOCK_DGRAM, 0);
	bool routed = connect(fd, address, length) == 0 &&
	    getpeername(fd, (struct sockaddr *)&to, &length) == 0 && getsockname(fd, (struct sockaddr *)&from, &length) == 0 &&
	    getnameinfo((struct sockaddr *)&to, length, peer, sizeof(peer), port, sizeof(port),
	    NI_NUMERICHOST | NI_NUMERICSERV) == 0 &&
	    getnameinfo((struct sockaddr *)&from, length, source, sizeof(source), NULL, 0, NI_NUMERICHOST) == 0;

	close(fd);
	if (!routed)
		return false;
	if (strncmp(peer, "::ffff:", strlen("::ffff:")) == 0)
		host += strlen("::ffff:");
	return has_host(paths, host, port) || ((strcmp(peer, source) == 0 || strncmp(host, "127.", strlen("127.")) == 0) &&
	    has_host(paths, strchr(host, ':') != NULL ? "::" : "0.0.0.0", port));
}

static bool
has_address(const char *paths, const char *address)
{
	struct hostport parts;
	struct addrinfo *list;
	bool found = false;

	if (hostport_parse(address, &parts) != NULL)
		return false;
	if (parts.path != NULL)
		return has_path(paths, parts.path);
	if (getaddrinfo(parts.host, parts.port, &(struct addrinfo){ .ai_socktype = SOCK_STREAM }, &list) != 0)
		return false;
	for (const struct addrinfo *entry = list; entry != NULL && !found; entry = entry->ai_next)
		found = has_port(paths, entry->ai_addr, entry->ai_addrlen);
	freeaddrinfo(list);
	return found;
}

/* A lookup cannot be interrupted, so a child does it. A dead name service must not stop a health check. */
bool
listeners_include(const char *paths, const char *address)
{
	int status;
	pid_t child;

	signal(SIGCHLD, SIG_DFL);	/* an inherited SIG_IGN would discard the exit status */
	child = fork();
	if (child == 0) {
		alarm(1);
		_exit(has_address(paths, address) ? 0 : 1);
	}
	return child > 0 && waitpid(child, &status, 0) == child && status == 0;
}
