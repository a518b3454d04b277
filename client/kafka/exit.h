/* The exit codes of logbroker-kafka. */
#ifndef CLIENT_KAFKA_EXIT_H
#define CLIENT_KAFKA_EXIT_H

/* The numbers are those of logbroker(1). The units do not restart after USAGE, REFUSED, CORRUPTION and RANGE. */
enum kafka_exit {
	KAFKA_EXIT_DONE = 0,
	KAFKA_EXIT_INTERNAL = 1,
	KAFKA_EXIT_USAGE = 2,
	KAFKA_EXIT_REFUSED = 3,
	KAFKA_EXIT_UNREACHABLE = 4,
	KAFKA_EXIT_CORRUPTION = 6,
	KAFKA_EXIT_PARTLY = 7,
	KAFKA_EXIT_RANGE = 8,
};

#endif
