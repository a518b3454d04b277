/*
 * Starts, watches, restarts and stops loggateway, and accepts its connections on the private socket. common/gateway.h has the
 * contract between the gateway and its parent. Knows no HTTP, and no failure in here stops the parent.
 */
#ifndef COMMON_SERVICE_GATEWAY_H
#define COMMON_SERVICE_GATEWAY_H

#include <stdbool.h>

#include "common/gateway.h"
#include "common/service/endpoint.h"
#include "common/service/reserve.h"

struct event_base;
struct gateway;

/* The gateway borrows all these pointers. */
struct gateway_site {
	struct event_base *base;
	const char *program;
	const struct settings *settings;
	const struct endpoints *endpoints;	/* 1 to GATEWAY_LISTENERS_MAX */
	struct reserve *reserve;
	void (*take)(void *context, int fd);	/* owns a connection of the gateway, which bypasses the access rules */
	void (*stopped)(void *context);		/* called once after gateway_stop, when the process is gone; may be NULL */
	void *context;
};

struct gateway_report {
	const struct gateway_board *board;	/* NULL if the gateway is off */
	const struct endpoints *endpoints;
	const char *state;	/* "starting", "serving", "not responding", "down" or "stopping" */
	bool up;		/* the state is "serving" */
	bool unhealthy;		/* it has not served for HEARTBEAT_SILENT_S, or is down after repeated deaths */
	int64_t pid;		/* 0: no process */
	int64_t restarts;
	int64_t accept_pauses;	/* of the private socket */
};

/* Looks beside this program, then in sbindir. Returns 0, or -1 with errno; `path` is then the second place. */
int gateway_find_program(char *path, size_t size);

/* Starts no process. Returns NULL with errno. */
struct gateway *gateway_new(const struct gateway_site *site);

/* Reports to the gateway that its parent is logbroker-kafka serve. Call it before gateway_start. */
void gateway_set_parent_is_serve(struct gateway *gateway);

/* The other functions accept NULL for a gateway that is off. */
void gateway_free(struct gateway *gateway);

/* Returns 0, or -1 with errno if the private socket cannot be watched. A failed start of the process is retried. */
int gateway_start(struct gateway *gateway);

/* Sends the settings in force. If that fails, it restarts the process, so that old access rules cannot stay in force. */
void gateway_reload(struct gateway *gateway);

/* Call it for each child that waitpid reports. */
void gateway_note_exit(struct gateway *gateway, pid_t pid, int wait_status);

/* Sends SIGTERM, and SIGKILL after drain_timeout. Returns false if no process runs; `stopped` is then not called. */
bool gateway_stop(struct gateway *gateway);

struct gateway_report gateway_report(const struct gateway *gateway, int64_t now_ns);

#endif
