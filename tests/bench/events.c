/* The load of backup.sh: JSON events with one UUID in each. zstd -1 shrinks a log of them about fivefold. */
#include "tests/bench/probe.h"

#include <err.h>
#include <fcntl.h>
#include <glob.h>
#include <libgen.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <unistd.h>

enum { ROUND_RECORDS = 1000, ROUND_PARTITIONS = 16, GROUP_PIECES = 1000, POLL_MS = 100, PIECE_TIMEOUT_MS = 300000 };

/* Each X becomes a random hexadecimal digit, and each N a decimal one. The Ts become a rising time. */
static const char pattern[] =
    "{\"time\":1798TTTTTTTTT,\"id\":\"XXXXXXXX-XXXX-4XXX-aXXX-XXXXXXXXXXXX\",\"type\":\"order.created\",\"user\":1NNNN,"
    "\"item\":\"a-NNNN\",\"cents\":1NNN,\"currency\":\"EUR\",\"source\":\"checkout-service\",\"region\":\"eu-central-1\"}";
_Static_assert(sizeof(pattern) == EVENT_BYTES + 1, "the pattern has the size of an event");

static uint32_t
draw_number(void)
{
	static uint64_t state;

	if (state == 0)
		state = (uint64_t)wire_now_us();
	state = state * 6364136223846793005U + 1442695040888963407U;
	return (uint32_t)(state >> 40);
}

static void
make_event(char *to)
{
	static uint32_t clock_ms;
	uint32_t digits;

	clock_ms += draw_number() % 320;
	digits = clock_ms;
	memcpy(to, pattern, EVENT_BYTES);
	for (ptrdiff_t i = strrchr(pattern, 'N') - pattern; i >= 0; i--) {
		if (pattern[i] == 'X') {
			to[i] = "0123456789abcdef"[draw_number() % 16];
		} else if (pattern[i] == 'N') {
			to[i] = (char)('0' + draw_number() % 10);
		} else if (pattern[i] == 'T') {
			to[i] = (char)('0' + digits % 10);
			digits /= 10;
		}
	}
}

static void
put_events(struct wire_bytes *to, long partition, long count)
{
	static char texts[ROUND_RECORDS][EVENT_BYTES];
	static struct wire_record records[ROUND_RECORDS];

	for (long i = 0; i < count; i++) {
		make_event(texts[i]);
		records[i] = (struct wire_record){ texts[i], EVENT_BYTES };
	}
	wire_put_produce(to, 1, "t", (int32_t)partition, WIRE_WRITTEN, records, (size_t)count);
}

/* Sends and empties `requests`, and waits for `count` answers. */
static void
exchange_requests(int fd, struct wire_bytes *requests, int count)
{
	io_send(fd, requests->data, requests->length);
	requests->length = 0;
	for (; count > 0; count--)
		raw_check_answer(io_receive_frame(fd, count));
}

void
events_fill(const long *arguments)
{
	struct wire_bytes request = { 0 };
	int fd = io_connect(arguments[0]);

	for (long partition = 0; partition < arguments[1]; partition++) {
		for (long left = arguments[2]; left > 0; left -= ROUND_RECORDS) {
			put_events(&request, partition, MIN(left, ROUND_RECORDS));
			exchange_requests(fd, &request, 1);
		}
	}
	wire_bytes_free(&request);
}

/* Sends single events to random partitions at a fixed rate, until it is killed. */
void
events_trickle(const long *arguments)
{
	struct wire_bytes request = { 0 };
	int fd = io_connect(arguments[0]);
	int64_t start_us = wire_now_us();

	if (arguments[1] == 0 || arguments[2] == 0)
		errx(1, "use at least 1 partition and 1 record a second");
	puts("ready");
	for (int64_t sent = 0;; sent++) {
		io_sleep_until(start_us + sent * 1000000 / arguments[2]);
		put_events(&request, random() % arguments[1], 1);
		exchange_requests(fd, &request, 1);
	}
}

static void
signal_writer(pid_t writer, int number)
{
	if (writer <= 0 || kill(writer, number) != 0)
		errx(1, "the backup does not run");
}

/* inotify watches the directory of the previous piece. Only the first piece of a directory waits for POLL_MS. */
static void
await_piece(int inotify_fd, pid_t writer, long number)
{
	int64_t deadline_ms = wire_now_ms() + PIECE_TIMEOUT_MS;
	char name[80], events[4096];
	glob_t found;

	snprintf(name, sizeof(name), "pieces/*/%06ld/%09ld-*.point", number / GROUP_PIECES, number);
	for (;;) {
		if (poll(&(struct pollfd){ inotify_fd, POLLIN, 0 }, 1, POLL_MS) == 1 &&
		    read(inotify_fd, events, sizeof(events)) < 0)
			err(1, "watch the pieces");
		if (glob(name, 0, NULL, &found) == 0)
			break;
		signal_writer(writer, 0);
		if (wire_now_ms() > deadline_ms)
			errx(1, "the backup wrote no %s", name);
	}
	if (inotify_add_watch(inotify_fd, dirname(found.gl_pathv[0]), IN_MOVED_TO) == -1)
		err(1, "watch the pieces");
	globfree(&found);
}

/* The text never shrinks, so it overwrites the previous one. */
static void
save_position(const char *path, const long *ends)
{
	FILE *file = fdopen(open(path, O_WRONLY | O_CREAT, 0644), "w");

	if (file == NULL)
		err(1, "open %s", path);
	fputs("logbroker checkpoint 1\ntopic t\n", file);
	for (int i = 0; i < ROUND_PARTITIONS; i++)
		fprintf(file, "partition %d %ld\n", i, ends[i]);
	fputs("end\n", file);
	if (fclose(file) != 0)
		err(1, "write %s", path);
}

/*
 * After each piece in the directory "pieces", sends ten seconds of the ordinary load and saves two positions.
 * The backup is stopped meanwhile, so that its next round finds all of that.
 */
void
events_feed_backup(const long *arguments)
{
	struct wire_bytes requests = { 0 };
	long ends[ROUND_PARTITIONS] = { 0 };
	int fd = io_connect(arguments[0]), inotify_fd = inotify_init();
	pid_t writer = (pid_t)arguments[1];

	for (long number = 1; number <= arguments[2]; number++) {
		for (int i = 0; i < ROUND_PARTITIONS; i++) {
			long count = (ROUND_RECORDS + i) / ROUND_PARTITIONS;

			put_events(&requests, i, count);
			ends[i] += count;
		}
		await_piece(inotify_fd, writer, number);
		signal_writer(writer, SIGSTOP);
		exchange_requests(fd, &requests, ROUND_PARTITIONS);
		save_position("first/position", ends);
		save_position("second/position", ends);
		signal_writer(writer, SIGCONT);
	}
	wire_bytes_free(&requests);
}
