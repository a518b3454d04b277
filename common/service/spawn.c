/* fork and exec of a worker or the gateway; see spawn.h. */
#include "common/service/spawn.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/log.h"
#include "common/message.h"
#include "common/roster.h"

enum { EXIT_NO_EXEC = 127 };

_Static_assert((int)MESSAGE_CHANNEL_FD == SPAWN_FIRST_FD && MESSAGE_BOARD_FD == 4 && MESSAGE_LOCK_FD == 5 && MESSAGE_DATA_FD == 6 &&
    MESSAGE_ROSTER_FD == 7, "the order in spawn_worker");

void
spawn_reset_signals(void)
{
	sigset_t none;

	for (int number = 1; number < NSIG; number++)
		signal(number, SIG_DFL);	/* refused for SIGKILL, SIGSTOP and libc's own, which is right */
	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL);
}

int
spawn_find_program(const char *name, const char *directory, char *path, size_t size)
{
	ssize_t n = readlink("/proc/self/exe", path, size);
	char *slash;

	if (n > 0 && (size_t)n < size) {
		path[n] = '\0';
		slash = strrchr(path, '/');
		if (slash != NULL && (size_t)(slash + 1 - path) + strlen(name) < size) {
			memcpy(slash + 1, name, strlen(name) + 1);
			if (access(path, X_OK) == 0)
				return 0;
		}
	}
	snprintf(path, size, "%s/%s", directory, name);
	return access(path, X_OK);
}

static bool
is_among(int fd, const int *descriptors, int count)
{
	for (int i = 0; i < count; i++)
		if (descriptors[i] == fd)
			return true;
	return false;
}

/* Frees `count` descriptors from `first` on, because the supervisor may have used up all that the limit allows. */
static void
make_room(int first, const int *kept, int count)
{
	for (int fd = first; fd < first + 2 * count; fd++)
		if (!is_among(fd, kept, count))
			close(fd);
}

static int
arrange_descriptors(const int *handed, int count)
{
	int first_free = SPAWN_FIRST_FD + count;
	int moved[SPAWN_DESCRIPTORS_MAX];
	int null;

	make_room(first_free, handed, count);
	for (int i = 0; i < count; i++) {
		moved[i] = fcntl(handed[i], F_DUPFD, first_free);
		if (moved[i] < 0)
			return -1;
	}
	for (int i = 0; i < count; i++)
		if (dup2(moved[i], SPAWN_FIRST_FD + i) < 0)
			return -1;
	closefrom(first_free);
	null = open("/dev/null", O_RDWR);
	if (null < 0 || dup2(null, STDIN_FILENO) < 0)
		return -1;
	closefrom(first_free);
	return 0;
}

static _Noreturn void
become_program(const char *program, char *const *arguments, const int *handed, int count, _Atomic int *failure)
{
	if (arrange_descriptors(handed, count) == 0) {
		/* Signals have been blocked up to here: none of them may run a handler of the supervisor's. */
		spawn_reset_signals();
		execv(program, arguments);
	}
	if (failure != NULL)
		*failure = errno;
	else
		log_error("cannot start %s: %s", program, strerror(errno));
	_exit(EXIT_NO_EXEC);
}

pid_t
spawn_program(const char *program, char *const *arguments, const int *descriptors, int count, _Atomic int *failure)
{
	sigset_t all, before;
	pid_t pid;
	int error;

	sigfillset(&all);
	sigprocmask(SIG_SETMASK, &all, &before);
	pid = fork();
	if (pid == 0)
		become_program(program, arguments, descriptors, count, failure);
	error = errno;
	sigprocmask(SIG_SETMASK, &before, NULL);
	errno = error;
	return pid;
}

pid_t
spawn_worker(const char *program, int channel, int board, int lock, int data)
{
	char name[] = "logworker";

	return spawn_program(program, (char *const[]){ name, NULL },
	    (const int[]){ channel, board, lock, data, roster_descriptor() }, 5, NULL);
}
