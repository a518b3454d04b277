/*
 * What the service manager is told in the course of time, unasked: how things stand, when that has changed; that the
 * supervisor is alive, as its watchdog wants to hear; that a long start or stop advances. Looks at workers and boards, and believes
 * of these that they change.
 */
#ifndef SUPERVISOR_SERVICE_H
#define SUPERVISOR_SERVICE_H

#include "supervisor/workers/boards.h"
#include "supervisor/workers/crew.h"
#include "supervisor/clients/handover.h"
#include "common/service/notify.h"
#include "common/config/pending.h"

struct event_base;
struct service;

enum {
	SERVICE_EXTEND_S = 60,		/* what a start or stop that advances asks for, from then on */
};

/* All borrowed. Nobody to tell: it never looks. NULL with errno. */
struct service *service_new(struct event_base *base, struct notify *notify, const struct crew *crew,
    const struct handover *handover, const struct boards *boards, const struct pending *pending);
void service_free(struct service *service);

/* Tells how things stand now. */
void service_look(struct service *service);

#endif
