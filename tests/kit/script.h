/*
 * Runs shell command lines as a user types them, in a fresh directory, against a real broker with the topics t (one
 * partition) and t2 (two). Scripts find the built logbroker in PATH and have these functions:
 *
 *   await COMMAND...   repeats the command until it succeeds
 *   paced COMMAND...   runs it on a clock that moves only while all programs sleep, so that a stall causes no timeout
 *   positions          prints the offsets in the checkpoint file "cp", one per line
 *   broker stop|start  stops or starts the broker, whose logs are in "data"
 *   broker reloads     announces that the script will replace the worker
 */
#ifndef TESTS_SCRIPT_H
#define TESTS_SCRIPT_H

#include <stddef.h>

struct script {
	const char *name;	/* a sentence; CK_RUN_CASE selects by it */
	const char *text;
	const char *output;	/* all of standard output */
	const char *message;	/* a part of standard error; NULL: not checked */
};

/* Runs each script as a test. Returns main's value. */
int script_main(const char *suite_name, const struct script *scripts, size_t count);

#endif
