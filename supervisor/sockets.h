/* The supervisor's listening sockets, from the service manager or from the settings. Accepts nothing. */
#ifndef SUPERVISOR_SOCKETS_H
#define SUPERVISOR_SOCKETS_H

#include <stdbool.h>
#include <stdio.h>

#include "common/service/endpoint.h"
#include "common/service/notify.h"

struct sockets {
	struct endpoints listen, web, control, gateway;
	struct store store;	/* The caller fills it with store_collect. It is empty after sockets_store. */
};

/* Returns 0, or the exit status after an error line. With `dev`, errors name the options of --dev instead of keys. */
int sockets_open(struct sockets *sockets, const struct settings *settings, bool dev);

/* Gives the new TCP sockets of the broker and the gateway to the service manager. Call it when the start has succeeded. */
void sockets_store(struct sockets *sockets, struct notify *notify);

/*
 * A start that has `failed` also shuts down the stored sockets. systemd keeps them while it repeats the start, so clients would
 * otherwise wait without end.
 */
void sockets_close(struct sockets *sockets, bool failed);

/* Prints one field of the ready line, " control=PATH" or " control=off". */
void sockets_print_control(FILE *to, const struct sockets *sockets);

#endif
