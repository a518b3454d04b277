/* logbroker-kafka: copies logs to Apache Kafka, and serves them from there. */
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "client/kafka/options.h"
#include "common/log.h"

static void
exit_by_signal(int number)
{
	_exit(128 + number);
}

/* The kernel does not apply the default action of a signal to the first process of a container. */
static void
imitate_default_actions(void)
{
	static const int numbers[] = { SIGHUP, SIGINT, SIGQUIT, SIGTERM };

	for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++)
		if (signal(numbers[i], exit_by_signal) == SIG_IGN)
			signal(numbers[i], SIG_IGN);
}

int
main(int argc, char **argv)
{
	struct kafka_options options;
	int status;

	signal(SIGPIPE, SIG_IGN);
	if (getpid() == 1)
		imitate_default_actions();
	kafka_options_parse(&options, argc, argv);
	status = options.verb(&options);
	if (status == KAFKA_EXIT_DONE && (fflush(stdout) != 0 || ferror(stdout)))
		log_fatal(KAFKA_EXIT_INTERNAL, "cannot write to standard output");
	return status;
}
