/* Supervises loggateway; see gateway.h. */
#include "common/service/gateway.h"

#include <errno.h>
#include <event2/event.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/channel.h"
#include "common/clock.h"
#include "common/config/gateway_rules.h"
#include "common/log.h"
#include "common/roster.h"
#include "common/service/backoff.h"
#include "common/service/heartbeat.h"
#include "common/service/listener.h"
#include "common/service/spawn.h"

enum { OWN_DESCRIPTORS = GATEWAY_FIRST_LISTENER_FD - SPAWN_FIRST_FD };

_Static_assert((int)GATEWAY_CHANNEL_FD == SPAWN_FIRST_FD && GATEWAY_BOARD_FD == GATEWAY_CHANNEL_FD + 1 &&
    GATEWAY_ROSTER_FD == GATEWAY_BOARD_FD + 1, "the order in spawn_process");
_Static_assert(OWN_DESCRIPTORS + GATEWAY_LISTENERS_MAX <= SPAWN_DESCRIPTORS_MAX, "every listener can be passed");

struct gateway {
	struct gateway_site site;
	struct endpoints private;
	struct listener *listener;	/* of `private` */
	int board_fd;
	struct gateway_board *board;
	struct event *watch;		/* once a second */
	struct event *timer;		/* for the next start, or the end of drain_timeout */
	struct heartbeat_watcher watcher;
	struct log_limit stranger_limit;
	pid_t pid;			/* 0: no process */
	struct channel *channel;	/* NULL without a process, and after SIGKILL */
	int64_t started_ns;		/* of this process */
	int64_t served_ns;		/* the last heartbeat of earlier processes, else the first start; 0 before that */
	int64_t restarts;
	int failures;			/* consecutive processes that ended soon after their start */
	bool stopping;
};

static void
set_timer(struct gateway *gateway, int64_t ms)
{
	event_add(gateway->timer, &(struct timeval){ ms / 1000, ms % 1000 * 1000 });
}

static void
close_channel(struct gateway *gateway)
{
	channel_free(gateway->channel);
	gateway->channel = NULL;
}

static void
kill_process(struct gateway *gateway)
{
	kill(gateway->pid, SIGKILL);
	close_channel(gateway);
}

/* Returns 0 when the rules are in the socket, or -1 with errno. */
static int
send_rules(struct gateway *gateway)
{
	struct gateway_rules *rules = gateway_rules_build(gateway->site.settings);
	size_t size = gateway_rules_bytes(gateway->site.settings->topic_count);
	int fd = rules != NULL ? memfd_create("logbroker-rules", MFD_CLOEXEC) : -1;
	struct channel_message message = { .type = GATEWAY_RULES, .payload = "", .descriptor_count = 1, .descriptors = { fd } };
	bool queued = fd >= 0 && pwrite(fd, rules, size, 0) == (ssize_t)size && channel_queue(gateway->channel, &message) == 0;

	free(rules);
	if (!queued && fd >= 0)
		close(fd);
	return queued && channel_flush(gateway->channel) == CHANNEL_IDLE ? 0 : -1;
}

static pid_t
spawn_process(const struct gateway *gateway, int channel_fd)
{
	const struct endpoints *endpoints = gateway->site.endpoints;
	int descriptors[SPAWN_DESCRIPTORS_MAX] = { channel_fd, gateway->board_fd, roster_descriptor() };
	char name[] = "loggateway", supervised[] = "--supervised", count[16], broker[] = "-b";
	char *const arguments[] = { name, supervised, count, broker, gateway->private.list[0].text, NULL };

	snprintf(count, sizeof(count), "%d", endpoints->count);
	for (int i = 0; i < endpoints->count; i++)
		descriptors[OWN_DESCRIPTORS + i] = endpoints->list[i].descriptor;
	return spawn_program(gateway->site.program, arguments, descriptors, OWN_DESCRIPTORS + endpoints->count,
	    &gateway->board->start_error);
}

/* Returns the pid, or -1 with errno. */
static pid_t
open_channel_and_spawn(struct gateway *gateway)
{
	pid_t pid = -1;
	int ends[2];

	reserve_release(gateway->site.reserve);
	if (channel_pair(ends) != 0)
		return -1;
	gateway->channel = channel_new(ends[0]);
	if (gateway->channel == NULL)
		close(ends[0]);
	else if (send_rules(gateway) == 0)
		pid = spawn_process(gateway, ends[1]);
	close(ends[1]);
	return pid;
}

static void
schedule_restart(struct gateway *gateway, const char *what, const char *detail)
{
	int wait_ms;

	if (clock_now_ns() - gateway->started_ns >= RESTART_BURST_MS * (int64_t)CLOCK_NS_PER_MS)
		gateway->failures = 0;
	wait_ms = MIN(RESTART_FIRST_WAIT_MS << MIN(gateway->failures, 10), RESTART_LAST_WAIT_MS);
	gateway->failures++;
	gateway->restarts++;
	log_error("the gateway %s%s; restarting it in %d ms", what, detail, wait_ms);
	close_channel(gateway);
	set_timer(gateway, wait_ms);
}

static void
start_process(struct gateway *gateway)
{
	pid_t pid = open_channel_and_spawn(gateway);

	gateway->started_ns = clock_now_ns();
	if (pid < 0)
		schedule_restart(gateway, "cannot be started: ", strerror(errno));
	else
		gateway->pid = pid;
}

static void
on_timer(evutil_socket_t fd, short what, void *context)
{
	struct gateway *gateway = context;

	(void)fd;
	(void)what;
	if (!gateway->stopping) {
		start_process(gateway);
	} else if (gateway->pid > 0) {
		log_warning("the gateway did not stop within drain_timeout: killing it; its open requests get no answer");
		kill_process(gateway);
	}
}

static void
on_watch(evutil_socket_t fd, short what, void *context)
{
	struct gateway *gateway = context;
	int64_t now_ns = clock_now_ns(), beat_ns = gateway->board->heartbeat_ns;

	(void)fd;
	(void)what;
	if (heartbeat_note_check(&gateway->watcher, now_ns) != HEARTBEAT_MAY_KILL || gateway->channel == NULL ||
	    gateway->stopping || heartbeat_judge(MAX(beat_ns, gateway->started_ns), now_ns) != HEARTBEAT_HUNG)
		return;
	log_error("the gateway is not responding (%d s): killing it", HEARTBEAT_HUNG_S);
	kill_process(gateway);
}

/* The servers exempt these connections from the access rules. A peer in another PID namespace has the pid 0. */
static void
on_accepted(void *context, int descriptor)
{
	struct gateway *gateway = context;
	struct ucred peer = { 0 };
	socklen_t size = sizeof(peer);
	char more[LOG_MORE_BYTES];

	if (getsockopt(descriptor, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 && peer.pid > 0 && peer.pid == gateway->pid) {
		gateway->site.take(gateway->site.context, descriptor);
		return;
	}
	if (log_limit_pass(&gateway->stranger_limit, 60 * (int64_t)CLOCK_NS_PER_S, more))
		log_info("refused process %d on the gateway's private socket; clients must use an address in listen%s",
		    (int)peer.pid, more);
	close(descriptor);
}

/* The seals keep a faulty gateway from shrinking the board, which would crash its parent. */
static int
create_board(struct gateway *gateway)
{
	int fd = gateway->board_fd = memfd_create("logbroker-gateway", MFD_CLOEXEC | MFD_ALLOW_SEALING);
	void *map;

	if (fd < 0 || ftruncate(fd, sizeof(*gateway->board)) != 0 ||
	    fcntl(fd, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL) != 0)
		return -1;
	map = mmap(NULL, sizeof(*gateway->board), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	if (map == MAP_FAILED)
		return -1;
	gateway->board = map;
	return 0;
}

int
gateway_find_program(char *path, size_t size)
{
	return spawn_find_program("loggateway", SBINDIR, path, size);
}

struct gateway *
gateway_new(const struct gateway_site *site)
{
	struct gateway *gateway = calloc(1, sizeof(*gateway));

	if (gateway == NULL)
		return NULL;
	gateway->site = *site;
	if (create_board(gateway) == 0 && endpoints_open_private(&gateway->private) == 0) {
		gateway->listener = listener_new(site->base, &gateway->private, site->reserve, on_accepted, gateway);
		gateway->watch = event_new(site->base, -1, EV_PERSIST, on_watch, gateway);
		gateway->timer = evtimer_new(site->base, on_timer, gateway);
	}
	if (gateway->listener != NULL && gateway->watch != NULL && gateway->timer != NULL)
		return gateway;
	gateway_free(gateway);
	return NULL;
}

void
gateway_set_parent_is_serve(struct gateway *gateway)
{
	gateway->board->parent_is_serve = true;
}

void
gateway_free(struct gateway *gateway)
{
	if (gateway == NULL)
		return;
	close_channel(gateway);
	listener_free(gateway->listener);
	endpoints_close(&gateway->private);
	if (gateway->watch != NULL)
		event_free(gateway->watch);
	if (gateway->timer != NULL)
		event_free(gateway->timer);
	if (gateway->board != NULL)
		munmap(gateway->board, sizeof(*gateway->board));
	if (gateway->board_fd >= 0)
		close(gateway->board_fd);
	free(gateway);
}

int
gateway_start(struct gateway *gateway)
{
	if (gateway == NULL)
		return 0;
	if (listener_start(gateway->listener) != 0 || event_add(gateway->watch, &(struct timeval){ .tv_sec = 1 }) != 0)
		return -1;
	gateway->served_ns = gateway->watcher.checked_ns = clock_now_ns();
	start_process(gateway);
	return 0;
}

void
gateway_reload(struct gateway *gateway)
{
	if (gateway == NULL || gateway->channel == NULL)
		return;
	reserve_release(gateway->site.reserve);
	if (send_rules(gateway) == 0)
		return;
	log_error("cannot send the new settings to the gateway: %s; killing it", strerror(errno));
	kill_process(gateway);
}

void
gateway_note_exit(struct gateway *gateway, pid_t pid, int wait_status)
{
	char detail[PATH_MAX + 128];
	int error;

	if (gateway == NULL || pid != gateway->pid)
		return;
	gateway->pid = 0;
	roster_remove_holder(pid);
	gateway->served_ns = MAX(gateway->served_ns, gateway->board->heartbeat_ns);
	gateway->board->heartbeat_ns = gateway->board->connections = gateway->board->followers = gateway->board->buffer_bytes = 0;
	error = atomic_exchange(&gateway->board->start_error, 0);
	if (error != 0)
		snprintf(detail, sizeof(detail), "a failed start of %s: %s", gateway->site.program, strerror(error));
	else if (WIFSIGNALED(wait_status))
		snprintf(detail, sizeof(detail), "signal %d (%s)", WTERMSIG(wait_status), strsignal(WTERMSIG(wait_status)));
	else
		snprintf(detail, sizeof(detail), "status %d", WEXITSTATUS(wait_status));
	if (!gateway->stopping) {
		schedule_restart(gateway, "ended with ", detail);
		return;
	}
	log_at(wait_status == 0 || wait_status == SIGTERM ? LOG_DEBUG : LOG_WARNING, "the gateway ended with %s", detail);
	close_channel(gateway);
	if (gateway->site.stopped != NULL)
		gateway->site.stopped(gateway->site.context);
}

bool
gateway_stop(struct gateway *gateway)
{
	if (gateway == NULL)
		return false;
	gateway->stopping = true;
	if (gateway->pid == 0)
		return false;
	kill(gateway->pid, SIGTERM);
	set_timer(gateway, gateway->site.settings->drain_timeout_ms);
	return true;
}

static const char *
name_state(const struct gateway *gateway, enum heartbeat_verdict verdict)
{
	if (gateway->stopping)
		return "stopping";
	if (gateway->pid == 0 && gateway->served_ns != 0)
		return "down";
	return verdict == HEARTBEAT_NONE ? "starting" : verdict >= HEARTBEAT_SILENT ? "not responding" : "serving";
}

struct gateway_report
gateway_report(const struct gateway *gateway, int64_t now_ns)
{
	struct gateway_report report = { 0 };
	int64_t beat_ns;

	if (gateway == NULL)
		return report;
	beat_ns = gateway->board->heartbeat_ns;
	report = (struct gateway_report){ .board = gateway->board, .endpoints = gateway->site.endpoints, .pid = gateway->pid,
		.state = name_state(gateway, heartbeat_judge(beat_ns, now_ns)), .restarts = gateway->restarts };
	report.accept_pauses = listener_pauses(gateway->listener);
	report.up = strcmp(report.state, "serving") == 0;
	report.unhealthy = !report.up && !gateway->stopping && (gateway->failures >= RESTART_FAILING_AFTER ||
	    heartbeat_judge(MAX(beat_ns, gateway->served_ns), now_ns) >= HEARTBEAT_SILENT);
	return report;
}
