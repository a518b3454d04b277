/* See manager.h. */
#include "tests/gateway/manager.h"

#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/kit/admin.h"
#include "tests/kit/session.h"

enum { STORED_MAX = 16, NAME_BYTES = 32, FIRST_FD = 3, HIGH_FD = 500, TEXT_BYTES = 4096 };

static struct stored {
	int fd;
	char name[NAME_BYTES];
} store[STORED_MAX];
static int stored_count, notifications;
static struct sockaddr_un address = { .sun_family = AF_UNIX };
static char ini_path[2 * BROKER_PATH_BYTES];

bool
manager_begin(void)
{
	if (!procs_may_mount() || unshare(CLONE_NEWNET) != 0 ||
	    procs_run((const char *[]){ "sh", "-c", "PATH=$PATH:/sbin ip link set lo up", NULL }, NULL, ADMIN_WAIT_MS) != 0) {
		unit_skip("no network namespace");
		return false;
	}
	broker_prepare(&broker, &(struct broker_config){ .in_memory = true });
	snprintf(ini_path, sizeof(ini_path), "%s/broker.ini", broker.directory);
	snprintf(address.sun_path, sizeof(address.sun_path), "%.100s/notify", broker.directory);
	notifications = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	ck_assert_int_eq(bind(notifications, (struct sockaddr *)&address, sizeof(address)), 0);
	return true;
}

void
manager_configure(const char *listen, const char *gateway, const char *rest)
{
	char text[TEXT_BYTES];

	procs_write_file(ini_path, text, (size_t)snprintf(text, sizeof(text), "[broker]\nlisten = %s\nhttp = off\ncontrol = off\n"
	    "data_dir = %s\nworkers = 2\n[gateway]\nlisten = %s\n[log]\nvisibility = written\n[topics]\nt = 2\n%s",
	    listen, broker.data_dir, gateway, rest));
}

/* Takes the notifications that have arrived. Returns true if READY=1 is among them. */
static bool
take_notifications(void)
{
	bool ready = false;

	for (;;) {
		_Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(int))];
		char text[TEXT_BYTES] = "";
		struct msghdr message = { .msg_iov = &(struct iovec){ text, sizeof(text) - 1 }, .msg_iovlen = 1,
			.msg_control = control, .msg_controllen = sizeof(control) };

		if (recvmsg(notifications, &message, MSG_CMSG_CLOEXEC) < 0)
			return ready;
		ready |= strstr(text, "READY=1") != NULL;
		if (CMSG_FIRSTHDR(&message) == NULL)
			continue;
		ck_assert_int_lt(stored_count, STORED_MAX);
		ck_assert_int_eq(sscanf(text, "FDSTORE=1\nFDNAME=%31[^:\n]\n", store[stored_count].name), 1);
		memcpy(&store[stored_count++].fd, CMSG_DATA(CMSG_FIRSTHDR(&message)), sizeof(int));
	}
}

/* Runs in the child. The test has threads, so the shell sets the variables. */
static void
execute_supervisor(const char *program, const char *names, const char *count, const char *option)
{
	static const char script[] =
	    "export SYSTEMD_EXEC_PID=$$ LISTEN_PID=$$ LISTEN_FDS=$1 LISTEN_FDNAMES=$2 NOTIFY_SOCKET=$3; exec \"$0\" -f \"$4\" $5";

	prctl(PR_SET_PDEATHSIG, SIGKILL);
	dup2(broker.log_fd, STDERR_FILENO);
	for (int i = 0; i < stored_count; i++)
		dup3(store[i].fd, HIGH_FD + i, O_CLOEXEC);
	for (int i = 0; i < stored_count; i++)
		dup2(HIGH_FD + i, FIRST_FD + i);
	execl("/bin/sh", "sh", "-c", script, program, count, names, address.sun_path, ini_path, option, (char *)NULL);
	_exit(127);
}

int
manager_start(const char *option)
{
	char program[BROKER_PATH_BYTES], names[STORED_MAX * NAME_BYTES] = "", count[16];
	int status;

	broker_build_path("logsupervisor", program, sizeof(program));
	snprintf(count, sizeof(count), "%d", stored_count);
	for (int i = 0, at = 0; i < stored_count; i++)
		at += snprintf(names + at, sizeof(names) - (size_t)at, "%s%s", i > 0 ? ":" : "", store[i].name);
	broker.pid = fork();
	if (broker.pid == 0)
		execute_supervisor(program, names, count, option);
	while (!take_notifications()) {
		if (waitpid(broker.pid, &status, WNOHANG) == broker.pid)
			return WIFEXITED(status) && WEXITSTATUS(status) != 0 ? WEXITSTATUS(status) : -1;
		poll(&(struct pollfd){ .fd = notifications, .events = POLLIN }, 1, 10);
	}
	return 0;
}

void
manager_stop(void)
{
	pid_t children[BROKER_WORKERS_MAX + 1];
	int count = broker_workers(&broker, children, BROKER_WORKERS_MAX), status;

	children[count] = broker_gateway(&broker);
	count += children[count] > 0;
	kill(broker.pid, SIGTERM);
	for (int i = 0; i < count; i++)
		kill(children[i], SIGTERM);
	ck_assert_int_eq(waitpid(broker.pid, &status, 0), broker.pid);
	ck_assert_msg(status == 0, "the stop ended with %#x: %.2000s", status, procs_read_file(broker.log_path, &(size_t){ 0 }));
	take_notifications();
}

int
manager_count_stored(void)
{
	int kept = 0;

	for (int i = 0; i < stored_count; i++) {
		if (poll(&(struct pollfd){ .fd = store[i].fd }, 1, 0) == 0)
			store[kept++] = store[i];
		else
			close(store[i].fd);
	}
	return stored_count = kept;
}

void
manager_release(void)
{
	while (stored_count > 0)
		close(store[--stored_count].fd);
}
