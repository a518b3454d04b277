/*
 * The duties of a container's first process. The kernel gives process 1 all orphans, and drops every signal for which it has no
 * handler. So the work runs in a child, where signals have their usual effect.
 */
#ifndef CLIENT_INIT_H
#define CLIENT_INIT_H

/*
 * Does nothing unless this is process 1. Then it returns only in a child. The parent passes signals on, reaps orphans, and exits
 * with the child's status, or with 128 plus the signal that killed it. Returns 0, or -1 after an error message.
 */
int init_fork_if_first(void);

#endif
