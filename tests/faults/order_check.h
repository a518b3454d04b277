/*
 * Order, proven from a trace alone: no answer that promises records leaves before all of the log up to them has been forced,
 * each file by a force that began after its records were written, and each name, of the file and of the directories above it,
 * by a force of the directory that began after the name was there; and of a topic with `visibility = durable` nothing leaves
 * that has not been forced.
 *
 * The manifest counts too. A flushed manifest with a flushed name must list a segment before its records are promised, and
 * must start after a segment before that is unlinked. A conversion unlinks sealed.list only when the manifest is durable.
 *
 * A flushed frame of a journal with a flushed name and header also makes records durable, if it has their bytes and continues
 * the durable ones. The journal must not be overwritten, reset or removed before their segment is flushed.
 *
 * Which answer belongs to which records is found in the bytes: requests and answers of each socket, and what was written into
 * each file where. What is answered must stand in the file.
 */
#ifndef TESTS_ORDER_CHECK_H
#define TESTS_ORDER_CHECK_H

#include <stdbool.h>

#include "tests/faults/order_trace.h"

/* To see that the check bites: forces that are taken for none. */
enum order_blind { ORDER_SEES_ALL, ORDER_BLIND_TO_FILES, ORDER_BLIND_TO_DIRECTORIES, ORDER_BLIND_TO_THE_DATA_DIRECTORY,
	ORDER_BLIND_TO_JOURNALS, ORDER_BLIND_TO_MANIFEST_ENTRIES, ORDER_BLIND_TO_THE_LOG_START };

struct order_config {
	const char *data_dir;
	const char *earlier_copy;	/* a copy of data_dir from before the trace; NULL if it was empty */
	char plain;		/* topics whose name begins so have records without a sum, */
	char durable;		/* and these visibility = durable */
	enum order_blind blind;
};

enum { ORDER_WHY_BYTES = 1536 };

struct order_found {
	long forced_answers;	/* of PRODUCE, with ack FORCED */
	long durable_answers;	/* with ack WRITTEN, where that is as much */
	long durable_slices;	/* FETCH answers with records */
	long forces;
	long stores;		/* into mappings */
	long conversions;	/* of a sealed.list */
	long wrong;
	char why[ORDER_WHY_BYTES];	/* the first wrong one */
};

void order_check(const struct order_trace *trace, const struct order_config *config, struct order_found *found);

#endif
