/* The temporary directory and the generated broker.ini of --dev. The broker itself runs as it does with -f. */
#ifndef SUPERVISOR_DEV_H
#define SUPERVISOR_DEV_H

#include <limits.h>

#include "supervisor/options.h"

struct event_base;

struct dev {
	char directory[PATH_MAX];	/* absolute; empty without --dev */
	bool is_attached;
};

/*
 * Checks the arguments, creates the directory, makes it the working directory and sets options->config. Returns 0, or the exit
 * status after an error message. Call dev_end in both cases.
 */
int dev_begin(struct dev *dev, struct options *options, bool with_gateway);

/* With --attached, sends this process SIGTERM when standard input ends. Returns 0 or -1. */
int dev_watch_input(const struct dev *dev, struct event_base *base);

/* Removes the directory, if there is one. Returns 0, or -1 after an error message. */
int dev_end(const struct dev *dev);

#endif
