/*
 * usage: producer ADDRESS TOPIC
 *
 * Sends each line with the defaults of liblogbroker, waits for its receipt, and prints its partition and offset.
 */
#include <err.h>
#include <stdio.h>
#include <stdlib.h>

#include <logbroker.h>

static void
print_receipt(void *context, const struct lb_receipt *receipt, const struct lb_error *error)
{
	(void)context;
	if (error != NULL)
		errx(1, "%s", error->text);
	printf("%d\t%lld\n", (int)receipt->partition, (long long)receipt->base_offset);
	fflush(stdout);
}

int
main(int argc, char **argv)
{
	struct lb_producer_options options = lb_producer_defaults();
	struct lb_producer *producer;
	struct lb_topic *topic;
	struct lb_error error;
	char *line = NULL;
	size_t capacity = 0;
	ssize_t bytes;

	if (argc != 3)
		errx(64, "usage: producer ADDRESS TOPIC");
	if (lb_producer_open(&producer, argv[1], &options, &error) != LB_OK ||
	    lb_topic_open(&topic, producer, argv[2], &error) != LB_OK)
		errx(1, "%s", error.text);
	while ((bytes = getline(&line, &capacity, stdin)) > 0)
		if (lb_topic_send(topic, NULL, 0, line, (size_t)bytes - 1, print_receipt, NULL, &error) != LB_OK ||
		    lb_producer_flush(producer, options.delivery_timeout_ms, &error) != LB_OK)
			errx(1, "%s", error.text);
	free(line);
	lb_producer_free(producer);
	return 0;
}
