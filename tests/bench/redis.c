/* Loads for Redis Streams. The stream "tN" takes the place of partition N. */
#include "tests/bench/probe.h"

#include <err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { PIPELINE_COMMANDS = 500, RANGE_ENTRIES = 1000 };
enum { ID_LINES = 2, STREAM_LINES = 4, ENTRY_LINES = 8 };	/* in an answer */

/* `words` ends with NULL. */
static void
put_command(struct wire_bytes *to, const char *const *words)
{
	char line[32];
	int count = 0;

	while (words[count] != NULL)
		count++;
	wire_put(to, line, (size_t)snprintf(line, sizeof(line), "*%d\r\n", count));
	for (int i = 0; i < count; i++) {
		wire_put(to, line, (size_t)snprintf(line, sizeof(line), "$%zu\r\n", strlen(words[i])));
		wire_put(to, words[i], strlen(words[i]));
		wire_put(to, "\r\n", 2);
	}
}

static void
put_append(struct wire_bytes *to, long partition, size_t bytes)
{
	char key[32], value[EVENT_BYTES + 1] = { 0 };

	snprintf(key, sizeof(key), "t%ld", partition);
	memset(value, 'x', bytes);
	put_command(to, (const char *[]){ "XADD", key, "*", "v", value, NULL });
}

/* No value contains a newline, so counting lines finds the end of an answer. A line that starts with '-' is an error. */
static void
receive_lines(int fd, int lines)
{
	static char text[256 * 1024];
	bool at_line_start = true;

	while (lines > 0) {
		ssize_t bytes = read(fd, text, sizeof(text) - 1);

		if (bytes <= 0)
			errx(1, "the connection was lost");
		text[bytes] = '\0';
		for (const char *at = text; at != NULL && *at != '\0';) {
			if (at_line_start && *at == '-')
				errx(1, "Redis answered %.200s", at);
			at = strchr(at, '\n');
			at_line_start = at != NULL;
			if (at_line_start) {
				at++;
				lines--;
			}
		}
	}
}

static void
put_forced(struct wire_bytes *to, long partition)
{
	put_append(to, partition, FORCED_RECORD_BYTES);
}

static void
receive_id(int fd)
{
	receive_lines(fd, ID_LINES);
}

void
redis_forced(const long *arguments)
{
	load_run(&(struct load){ 1, put_forced, receive_id }, arguments);
}

static void
put_single(struct wire_bytes *to, long partition)
{
	put_append(to, partition, RECORD_BYTES);
}

void
redis_singles(const long *arguments)
{
	load_run(&(struct load){ 1, put_single, receive_id }, arguments);
}

static void
put_event(struct wire_bytes *to, long partition)
{
	put_append(to, partition, EVENT_BYTES);
}

void
redis_events(const long *arguments)
{
	load_run_events(&(struct load){ 1, put_event, receive_id }, arguments);
}

static void
put_pipeline(struct wire_bytes *to, long partition)
{
	for (int i = 0; i < PIPELINE_COMMANDS; i++)
		put_append(to, partition, RECORD_BYTES);
}

static void
receive_ids(int fd)
{
	receive_lines(fd, PIPELINE_COMMANDS * ID_LINES);
}

void
redis_produce(const long *arguments)
{
	load_run(&(struct load){ PIPELINE_COMMANDS, put_pipeline, receive_ids }, arguments);
}

static void
put_range(struct wire_bytes *to, long partition)
{
	char key[32], count[16];

	snprintf(key, sizeof(key), "t%ld", partition);
	snprintf(count, sizeof(count), "%d", RANGE_ENTRIES);
	put_command(to, (const char *[]){ "XRANGE", key, "-", "+", "COUNT", count, NULL });
}

static void
receive_range(int fd)
{
	receive_lines(fd, 1 + RANGE_ENTRIES * ENTRY_LINES);
}

/* Reads the first entries repeatedly. The stream must have that many. */
void
redis_read(const long *arguments)
{
	load_run(&(struct load){ RANGE_ENTRIES, put_range, receive_range }, arguments);
}

static struct stream {
	char key[32], last_id[32];
	long entries;
} streams[POLLS_PARTITIONS_MAX];

/* The producer chooses the IDs, so the followers need not parse them. */
static void
append_record(int fd, long partition)
{
	struct stream *stream = &streams[partition];
	struct wire_bytes request = { 0 };
	char value[RECORD_BYTES + 1] = { 0 };

	stream->entries++;
	snprintf(stream->key, sizeof(stream->key), "t%ld", partition);
	snprintf(stream->last_id, sizeof(stream->last_id), "%ld-0", stream->entries);
	memset(value, 'x', RECORD_BYTES);
	put_command(&request, (const char *[]){ "XADD", stream->key, stream->last_id, "v", value, NULL });
	io_send(fd, request.data, request.length);
	receive_id(fd);
	wire_bytes_free(&request);
}

static void
put_poll(struct wire_bytes *to, long count)
{
	enum { FIRST_KEY = 6 };
	const char *words[FIRST_KEY + 2 * POLLS_PARTITIONS_MAX + 1] = { "XREAD", "COUNT", "500", "BLOCK", "10000", "STREAMS" };

	for (long i = 0; i < count; i++) {
		words[FIRST_KEY + i] = streams[i].key;
		words[FIRST_KEY + count + i] = streams[i].last_id;
	}
	put_command(to, words);
}

static void
receive_record(int fd)
{
	receive_lines(fd, 1 + STREAM_LINES + ENTRY_LINES);
}

void
redis_poll(const long *arguments)
{
	polls_run(&(struct polls){ append_record, NULL, put_poll, receive_record }, arguments);
}

static int delivery_fd;
static FILE *answers;	/* of the follower */

static void
open_producer(long port)
{
	delivery_fd = io_connect(port);
}

static void
open_follower(long port)
{
	delivery_fd = io_connect(port);
	answers = fdopen(delivery_fd, "r");
	if (answers == NULL)
		err(1, "buffer the connection");
}

static void
send_command(const char *const *words)
{
	static struct wire_bytes request;

	request.length = 0;
	put_command(&request, words);
	io_send(delivery_fd, request.data, request.length);
}

static void
append_stamped(const char *record)
{
	send_command((const char *[]){ "XADD", "t0", "*", "v", record, NULL });
	receive_id(delivery_fd);
}

/* Returns the last of the next lines, without its line end. It is valid until the next call. */
static const char *
read_lines(int count)
{
	static char line[2 * RECORD_BYTES];

	while (count-- > 0) {
		if (fgets(line, sizeof(line), answers) == NULL)
			errx(1, "the connection was lost");
		if (line[0] == '-' || strncmp(line, "*-1", 3) == 0)
			errx(1, "Redis answered %s", line);
	}
	line[strcspn(line, "\r")] = '\0';
	return line;
}

static void
receive_stamped(void)
{
	static char last_id[2 * RECORD_BYTES] = "0";

	send_command((const char *[]){ "XREAD", "BLOCK", "30000", "STREAMS", "t0", last_id, NULL });
	for (long entries = strtol(read_lines(1 + STREAM_LINES) + 1, NULL, 10); entries > 0; entries--) {
		snprintf(last_id, sizeof(last_id), "%s", read_lines(1 + ID_LINES));
		delivery_note_record(read_lines(ENTRY_LINES - 1 - ID_LINES));
	}
}

void
redis_delivery(const long *arguments)
{
	delivery_run(&(struct delivery){ open_producer, append_stamped, open_follower, receive_stamped }, arguments);
}
