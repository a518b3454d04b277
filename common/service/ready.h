/* Prints the ready line of a server. Scripts read it, so its form is fixed and no log level hides it. */
#ifndef COMMON_READY_H
#define COMMON_READY_H

#include "common/service/endpoint.h"

struct ready_line {
	const struct endpoints *listen;
	void (*put_fields)(FILE *to, const void *context);	/* prints the fields between listen and pid, each after a blank */
	const void *context;
	const struct endpoints *gateway;			/* for a second line, "gateway: address=..."; NULL: none */
};

/* Prints to stderr, in one write unless memory is out. */
void ready_print(const struct ready_line *line);

#endif
