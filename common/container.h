/* Supports running as process 1 of a container. The kernel drops every signal for which that process has no handler. */
#ifndef COMMON_CONTAINER_H
#define COMMON_CONTAINER_H

#include <stdbool.h>

/*
 * True if this is process 1, or the child of an engine's init ("docker run --init"). A program that a script or a shell starts in
 * a container usually has its clients there too, so it does not count.
 */
bool container_is_main_process(void);

/*
 * Does nothing unless this is process 1. There, SIGHUP, SIGINT, SIGQUIT and SIGTERM exit with 128 plus their number until the
 * caller installs other handlers. An ignored signal stays ignored.
 */
void container_allow_termination(void);

#endif
