/* See witness.h. */
#include "client/tool/consume/delivery/witness.h"

#include <sys/prctl.h>
#include <sys/wait.h>

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

[[noreturn]] static void
await_dismissal(const int ends[2])
{
	prctl(PR_SET_NAME, "lb-witness");	/* so that pkill logbroker signals only the tool */
	signal(SIGINT, SIG_DFL);
	signal(SIGTERM, SIG_DFL);
	close(ends[1]);
	_exit(read(ends[0], &(char){}, 1) != 0);
}

int
witness_start(struct witness *witness)
{
	int ends[2];
	pid_t pid;

	if (pipe2(ends, O_CLOEXEC) != 0)
		return -1;
	pid = fork();
	if (pid == 0)
		await_dismissal(ends);
	close(ends[0]);
	if (pid < 0) {
		close(ends[1]);
		return -1;
	}
	*witness = (struct witness){ pid, ends[1] };
	return 0;
}

/* A pending signal acts before the end of the pipe does, so this need not sleep. */
bool
witness_dismiss(struct witness *witness)
{
	int status = -1;

	if (witness->pid == 0)
		return false;
	close(witness->fd);
	while (waitpid(witness->pid, &status, 0) < 0 && errno == EINTR)
		continue;
	witness->pid = 0;
	return status == 0;
}
