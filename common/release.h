/*
 * A supervisor runs only programs of its own release, so each release may change the messages and the shared memory between them.
 * The supervisor checks the worker's HELLO. The gateway checks its rules. Neither child writes shared memory before that check.
 */
#ifndef COMMON_RELEASE_H
#define COMMON_RELEASE_H

#include <stdbool.h>

/* Every release must find this in the same place and size, to refuse the other with a clear message. */
struct release {
	char version[8];	/* filled with zeros; unterminated if it is full */
};

extern const struct release release_own;

bool release_is_own(const struct release *release);

#endif
