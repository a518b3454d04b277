#include "supervisor/sockets.h"

#include <stdlib.h>
#include <string.h>

#include "common/container.h"
#include "common/log.h"
#include "common/service/systemd.h"

static const char unix_prefix[] = "unix:";

/* The control socket must be a Unix socket, because the mode of its file controls access. */
static int
adopt_control(struct sockets *sockets, int descriptor)
{
	const struct endpoint *adopted;

	if (endpoints_adopt(&sockets->control, descriptor) != 0)
		return -1;
	adopted = &sockets->control.list[sockets->control.count - 1];
	if (strncmp(adopted->text, unix_prefix, strlen(unix_prefix)) == 0)
		return 0;
	log_error("descriptor %d, passed by the service manager as 'control', is %s: it must be a Unix socket", descriptor,
	    adopted->text);
	return -1;
}

/* A socket from the service manager replaces the configured addresses for the same purpose. */
static int
adopt_sockets(struct sockets *sockets)
{
	int count = systemd_socket_count();

	for (int i = 0; i < count; i++) {
		int descriptor = SYSTEMD_FIRST_FD + i;
		int result;

		if (systemd_socket_named(i, STORE_SOCKET_NAME))
			continue;
		if (systemd_socket_named(i, "control"))
			result = adopt_control(sockets, descriptor);
		else if (systemd_socket_named(i, "gateway"))
			result = endpoints_adopt(&sockets->gateway, descriptor);
		else
			result = endpoints_adopt(systemd_socket_named(i, "http") ? &sockets->web : &sockets->listen, descriptor);
		if (result != 0)
			return EXIT_FAILURE;
	}
	systemd_forget();
	return 0;
}

/* Does nothing if the service manager has passed sockets for this purpose. */
static int
open_list(const struct settings *settings, struct endpoints *endpoints, const struct settings_address *list, int count)
{
	if (endpoints->count == 0)
		for (int i = 0; i < count; i++)
			if (endpoints_open(endpoints, &list[i], ENDPOINT_LISTEN_MODE) != 0)
				return -1;
	endpoints_warn_exposed(endpoints, settings);
	return 0;
}

/* Such a container passes its health check. A broker with only Unix sockets, or with a reachable gateway, is meant to be so. */
static void
warn_unreachable(const struct sockets *sockets)
{
	bool is_unreachable = endpoints_count_loopback(&sockets->listen) > 0 && endpoints_count_loopback(&sockets->gateway) >= 0;

	if (is_unreachable && container_is_main_process())
		log_warning("the broker listens only on loopback in a container, where published ports and other containers "
		    "cannot reach it; unless its clients share its network, set %s to 0.0.0.0:9092", sockets->listen.setting);
}

int
sockets_open(struct sockets *sockets, const struct settings *settings, bool dev)
{
	struct settings_address control = { .text = settings->control, .path = settings->control };

	sockets->listen.setting = dev ? "--listen" : "listen in [broker]";
	sockets->gateway.setting = dev ? "--gateway" : "listen in [gateway]";
	sockets->web.setting = dev ? "--http" : "http in [broker]";
	sockets->control.setting = dev ? "TMPDIR" : "control in [broker]";
	sockets->listen.store = sockets->gateway.store = &sockets->store;
	if (adopt_sockets(sockets) != 0 || open_list(settings, &sockets->listen, settings->listen, settings->listen_count) != 0 ||
	    open_list(settings, &sockets->gateway, settings->gateway_listen, settings->gateway_listen_count) != 0)
		return EXIT_FAILURE;
	warn_unreachable(sockets);
	store_drop_untaken(&sockets->store, NULL);
	if (sockets->web.count == 0 && settings->http.text != NULL &&
	    endpoints_open(&sockets->web, &settings->http, ENDPOINT_LISTEN_MODE) != 0)
		return EXIT_FAILURE;
	if (sockets->control.count == 0 && settings->control != NULL &&
	    endpoints_open(&sockets->control, &control, ENDPOINT_CONTROL_MODE) != 0)
		return EXIT_FAILURE;
	return 0;
}

static void
store_new_sockets(const struct endpoints *endpoints, struct notify *notify)
{
	for (int i = 0; i < endpoints->count; i++)
		if (endpoints->list[i].storable)
			notify_store(notify, STORE_SOCKET_NAME, endpoints->list[i].descriptor);
}

void
sockets_store(struct sockets *sockets, struct notify *notify)
{
	store_new_sockets(&sockets->listen, notify);
	store_new_sockets(&sockets->gateway, notify);
	store_close(&sockets->store, false);
}

void
sockets_close(struct sockets *sockets, bool failed)
{
	store_close(&sockets->store, failed);
	endpoints_close(&sockets->listen);
	endpoints_close(&sockets->gateway);
	endpoints_close(&sockets->web);
	endpoints_close(&sockets->control);
}

void
sockets_print_control(FILE *to, const struct sockets *sockets)
{
	fprintf(to, " control=%s", sockets->control.count == 0 ? "off" : sockets->control.list[0].text + strlen(unix_prefix));
}
