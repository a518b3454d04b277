/* logbroker-kafka: copies logs to Apache Kafka, and serves them from there. */
#include <signal.h>
#include <stdio.h>

#include "client/kafka/options.h"
#include "common/container.h"
#include "common/log.h"

int
main(int argc, char **argv)
{
	struct kafka_options options;
	int status;

	signal(SIGPIPE, SIG_IGN);
	container_allow_termination();
	kafka_options_parse(&options, argc, argv);
	status = options.verb(&options);
	if (status == KAFKA_EXIT_DONE && (fflush(stdout) != 0 || ferror(stdout)))
		log_fatal(KAFKA_EXIT_INTERNAL, "cannot write to standard output");
	return status;
}
