/* The supervisor's listening sockets, from the service manager or from the settings. Accepts nothing. */
#ifndef SUPERVISOR_SOCKETS_H
#define SUPERVISOR_SOCKETS_H

#include <stdbool.h>
#include <stdio.h>

#include "common/service/endpoint.h"

struct sockets {
	struct endpoints listen, web, control, gateway;
};

/* Returns 0, or the exit status after an error line. With `dev`, errors name the options of --dev instead of keys. */
int sockets_open(struct sockets *sockets, const struct settings *settings, bool dev);
void sockets_close(struct sockets *sockets);

/* Prints one field of the ready line, " control=PATH" or " control=off". */
void sockets_print_control(FILE *to, const struct sockets *sockets);

#endif
