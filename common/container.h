/* Supports running as process 1 of a container. The kernel drops every signal for which that process has no handler. */
#ifndef COMMON_CONTAINER_H
#define COMMON_CONTAINER_H

/*
 * Does nothing unless this is process 1. There, SIGHUP, SIGINT, SIGQUIT and SIGTERM exit with 128 plus their number until the
 * caller installs other handlers. An ignored signal stays ignored.
 */
void container_allow_termination(void);

#endif
