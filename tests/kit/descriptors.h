/* Compares the open descriptors of a process with a baseline, and prints both lists when they differ. */
#ifndef TESTS_KIT_DESCRIPTORS_H
#define TESTS_KIT_DESCRIPTORS_H

#include <stdbool.h>
#include <sys/types.h>

struct descriptors {
	int count;		/* as broker_fd_count(), without serve's connections to Kafka */
	char list[8192];	/* a line for each, with its target */
};

/* Lists the descriptors once the process sleeps; see rest.h. */
struct descriptors descriptors_take(pid_t pid);
/* Prints the baseline and the present descriptors to stderr. Returns false, so that it can end a failed condition. */
bool descriptors_report(pid_t pid, const struct descriptors *baseline);
/* These wait for exactly, or at most, `extra` more descriptors than the baseline. On a timeout they report and return false. */
bool descriptors_await(pid_t pid, const struct descriptors *baseline, int extra);
bool descriptors_await_at_most(pid_t pid, const struct descriptors *baseline, int extra);
/* The same as descriptors_await() for the calling process, without waiting. */
bool descriptors_are_unchanged(const struct descriptors *baseline);

#endif
