/*
 * An idle child that shows whether a signal went to the whole process group or service, as from timeout(1), systemd or Ctrl-C.
 * Such a signal also reaches the command, whose trap may exit with 0 before the work is done.
 */
#ifndef CLIENT_WITNESS_H
#define CLIENT_WITNESS_H

#include <sys/types.h>

struct witness {
	pid_t pid;	/* 0: none */
	int fd;		/* the child waits for the end of this pipe */
};

/* The child shares all open files, so call it before taking a lock. Returns 0, or -1 with errno. */
int witness_start(struct witness *witness);

/* Ends the child. Returns true if it was running, and no signal has reached it. */
bool witness_dismiss(struct witness *witness);

#endif
