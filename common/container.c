/* See container.h. */
#include "common/container.h"

#include <signal.h>
#include <unistd.h>

static void
exit_by_signal(int number)
{
	_exit(128 + number);
}

void
container_allow_termination(void)
{
	static const int numbers[] = { SIGHUP, SIGINT, SIGQUIT, SIGTERM };

	if (getpid() != 1)
		return;
	for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++)
		if (signal(numbers[i], exit_by_signal) == SIG_IGN)
			signal(numbers[i], SIG_IGN);
}
