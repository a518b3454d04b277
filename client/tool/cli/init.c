/* See init.h. */
#include "client/tool/cli/init.h"

#include <sys/wait.h>

#include <errno.h>
#include <signal.h>
#include <unistd.h>

#include "client/shared/tool.h"

enum { SIGNALLED_STATUS = 128 };

static void
reap_children(pid_t child)
{
	int status;

	for (pid_t ended; (ended = waitpid(-1, &status, WNOHANG)) > 0;)
		if (ended == child)
			_exit(WIFEXITED(status) ? WEXITSTATUS(status) : SIGNALLED_STATUS + WTERMSIG(status));
}

static _Noreturn void
serve_child(pid_t child, const sigset_t *blocked)
{
	for (;;) {
		int number = sigwaitinfo(blocked, NULL);

		if (number == SIGCHLD)
			reap_children(child);
		else if (number > 0)
			kill(child, number);
	}
}

int
init_fork_if_first(void)
{
	sigset_t all, before;
	pid_t child;

	if (getpid() != 1)
		return 0;
	signal(SIGCHLD, SIG_DFL);	/* an inherited SIG_IGN would discard the exit status */
	sigfillset(&all);
	sigprocmask(SIG_BLOCK, &all, &before);
	child = fork();
	if (child > 0)
		serve_child(child, &all);
	if (child < 0)
		tool_say("cannot start a child process: %s", tool_explain(errno));
	sigprocmask(SIG_SETMASK, &before, NULL);
	return child < 0 ? -1 : 0;
}
