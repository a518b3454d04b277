/* The locks of each kind of reader; see logbroker-libraries(3). Creates and removes no file, and prints nothing. */
#ifndef CLIENT_SEEK_HOLDERS_H
#define CLIENT_SEEK_HOLDERS_H

#include <stdbool.h>

/* Takes the flock of Python and Go, and the fcntl lock of Java. Returns 0, EWOULDBLOCK if a reader has one, or another errno. */
int holders_lock(int fd);

/* Node.js listens on a socket in a folder. Returns 0, EWOULDBLOCK if a socket there answers, or another errno. */
int holders_probe(const char *folder);

/* Root must not write through such a path. A link of root's is allowed, because systemd makes one for DynamicUser. */
bool holders_has_link_of_user(const char *path);

#endif
