/* See container.h. */
#include "common/container.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

bool
container_is_main_process(void)
{
	char name[32];
	bool is_init;
	FILE *file;

	if (getpid() == 1)
		return true;
	if (getppid() != 1 || (file = fopen("/proc/1/comm", "re")) == NULL)
		return false;
	is_init = fscanf(file, "%31s", name) == 1 && (strcmp(name, "docker-init") == 0 || strcmp(name, "podman-init") == 0);
	fclose(file);
	return is_init;
}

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
