/* The address of a broker, in the forms that a client's user types. Resolves nothing. */
#ifndef COMMON_HOSTPORT_H
#define COMMON_HOSTPORT_H

enum { HOSTPORT_HOST_BYTES = 256 };

struct hostport {
	const char *path;	/* of a Unix socket, in the parsed text; NULL: host and port */
	const char *host, *port;
	char text[HOSTPORT_HOST_BYTES + sizeof("[]:65535/")];	/* holds host and port */
};

/* Returns NULL, or what is wrong. */
const char *hostport_parse(const char *text, struct hostport *parts);

#endif
