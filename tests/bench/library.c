/* The clients of delivery.c with liblogbroker. This is not a part of the probe, whose load must be the same for every build. */
#include "tests/bench/probe.h"

#include <err.h>
#include <stdio.h>
#include <stdlib.h>
#include <sysexits.h>

#include "client/lib/logbroker.h"

static struct lb_connection *connection;
static struct lb_subscription *subscription;
static struct lb_error error;
static long handler_us;

static void
check_code(enum lb_code code)
{
	if (code != LB_OK)
		errx(1, "%s", error.text);
}

static const char *
format_address(long port)
{
	static char address[32];

	snprintf(address, sizeof(address), "127.0.0.1:%ld", port);
	return address;
}

static void
open_producer(long port)
{
	check_code(lb_connection_open(&connection, format_address(port), NULL, &error));
}

static void
append_record(const char *record)
{
	struct lb_payload payload = { record, RECORD_BYTES };

	check_code(lb_connection_produce(connection, "t", 0, LB_ACK_WRITTEN, &payload, 1, NULL, &error));
}

static void
open_follower(long port)
{
	check_code(lb_subscription_open(&subscription, format_address(port), "t", NULL, &error));
}

static void
receive_records(void)
{
	const struct lb_batch *batch;

	check_code(lb_subscription_next(subscription, WIRE_DEADLINE_MS, &batch, &error));
	for (struct lb_record record = { 0 }; lb_batch_next(batch, &record);)
		delivery_note_record(record.data);
	if (handler_us > 0)
		io_sleep_until(wire_now_us() + handler_us);
}

int
main(int argc, char **argv)
{
	if (argc != 5)
		errx(EX_USAGE, "usage: library MS PORT RATE HANDLER_US");
	handler_us = io_parse_number(argv[4]);
	delivery_run(&(struct delivery){ open_producer, append_record, open_follower, receive_records },
	    (long[]){ io_parse_number(argv[1]), io_parse_number(argv[2]), io_parse_number(argv[3]) });
	return 0;
}
