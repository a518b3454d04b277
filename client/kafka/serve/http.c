#include "client/kafka/serve/http.h"

#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <string.h>
#include <sys/wait.h>

#include "client/kafka/serve/served.h"
#include "common/roster.h"
#include "common/service/gateway.h"

static struct gateway *gateway;		/* NULL if it is off */
static struct endpoints endpoints = { .setting = "listen in [gateway]" };
static struct reserve reserve;
static char program[PATH_MAX];
static int (*take_connection)(int fd);

static void
on_accepted(void *unused, int fd)
{
	(void)unused;
	take_connection(fd);
}

/* Waits only for the gateway, because librdkafka waits for its own children, such as kinit. */
static void
on_child_exit(evutil_socket_t number, short what, void *unused)
{
	pid_t pid = (pid_t)gateway_report(gateway, clock_now_ns()).pid;
	int status;

	(void)number, (void)what, (void)unused;
	if (pid > 0 && waitpid(pid, &status, WNOHANG) == pid)
		gateway_note_exit(gateway, pid, status);
}

/* Opens all addresses or none, because a gateway beside serve needs them all. */
static bool
open_addresses(void)
{
	int i = 0;

	while (i < setup.gateway_listen_count && endpoints_open(&endpoints, &setup.gateway_listen[i], ENDPOINT_LISTEN_MODE) == 0)
		i++;
	if (i < setup.gateway_listen_count)
		log_warning("serve goes on without HTTP; free or correct %s, then restart serve", setup.gateway_listen[i].text);
	else if (endpoints.count > GATEWAY_LISTENERS_MAX)
		log_warning("serve goes on without HTTP: listen in [gateway] gives %d addresses; at most %d are allowed",
		    endpoints.count, GATEWAY_LISTENERS_MAX);
	else
		return true;
	endpoints_close(&endpoints);
	return false;
}

/* Nothing reads the roster, but the gateway expects one. */
static int
start_gateway(void)
{
	if (roster_create(served.partition_count) != 0)
		return -1;
	gateway = gateway_new(&(struct gateway_site){ .base = loop_base, .program = program, .settings = &setup,
	    .endpoints = &endpoints, .reserve = &reserve, .take = on_accepted });
	event_add(loop_check(evsignal_new(loop_base, SIGCHLD, on_child_exit, NULL)), NULL);
	if (gateway == NULL)
		return -1;
	gateway_set_parent_is_serve(gateway);
	return gateway_start(gateway);
}

void
http_open(int (*take)(int fd))
{
	if (setup.gateway_listen_count == 0)
		return;
	if (!served.options->gateway) {
		log_info("[gateway] of %s is not served; HTTP clients need serve --gateway", served.options->config);
		return;
	}
	if (gateway_find_program(program, sizeof(program)) != 0) {
		log_warning("serve goes on without HTTP: no loggateway next to logbroker-kafka or at %s: %s; install it, "
		    "then restart serve", program, strerror(errno));
		return;
	}
	if (!open_addresses())
		return;
	if (!served.options->read_only)
		endpoints_warn_exposed(&endpoints, &setup);
	take_connection = take;
	if (start_gateway() == 0)
		return;
	log_warning("serve goes on without HTTP: cannot start the gateway: %s", strerror(errno));
	gateway_free(gateway);
	gateway = NULL;
	endpoints_close(&endpoints);
}

bool
http_is_starting(void)
{
	struct gateway_report report = gateway_report(gateway, clock_now_ns());

	return report.pid != 0 && report.restarts == 0 && !report.up;
}

const struct endpoints *
http_endpoints(void)
{
	return gateway != NULL ? &endpoints : NULL;
}

void
http_reload(void)
{
	gateway_reload(gateway);
}

void
http_stop(void)
{
	if (endpoints.count == 0)
		return;
	endpoints_close(&endpoints);
	gateway_stop(gateway);
}

bool
http_is_running(void)
{
	return gateway_report(gateway, clock_now_ns()).pid != 0;
}
