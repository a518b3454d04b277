/*
 * Follows a topic from where it stopped the last time: writes a batch out, then saves its position in a file. A crash between the two
 * brings that batch again: at least once, never less. Where positions are kept is the application's decision; here it is
 * a file per partition, replaced as a whole so that it always holds a position: write aside, force, rename, force the
 * directory. Its second line identifies the last record, so that the next run stops if the log was restored or replaced.
 * It also stops if unread records are gone, and says how to skip them. With --on-gap earliest, it reports them and goes on.
 *
 *   cc follow.c $(pkg-config --cflags --libs liblogbroker) -o follow
 *   mkdir positions
 *   ./follow 127.0.0.1:9092 orders positions           until it is killed, which may happen at any time
 *   ./follow 127.0.0.1:9092 orders positions end       only up to what is there now
 *
 * (A program that keeps its results in a database writes the position with them, in one transaction in its handler, and has
 * a load and no save: exactly once.)
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <logbroker.h>

/* At the end of a log, records gather for up to this time. With 0, each record of a trickle costs a save, which wears out the disk. */
enum { LINGER_MS = 2000 };

struct follower {
	struct lb_subscription *subscription;
	struct lb_fingerprint last;	/* of the batch whose position is saved next; bytes 0: none */
	const char *directory;
	int positions_fd;	/* the directory */
	bool is_first_start;
	enum lb_gap on_gap;
	size_t waiting;		/* partitions that could not be read at the last check */
	int stopped;
	int failed;
};

static void
position_name(char *name, size_t size, const char *topic, int32_t partition, const char *suffix)
{
	snprintf(name, size, "%s-%d%s", topic, (int)partition, suffix);
}

/* Returns the next offset to read, -1 for the log start, or -2 if the file cannot be read. */
static int64_t
load(void *context, const char *topic, int32_t partition)
{
	struct follower *follower = context;
	char name[LB_TOPIC_NAME_MAX + 32], text[96] = "";
	struct lb_fingerprint last;
	int64_t next_offset;
	int fd, fields;

	position_name(name, sizeof(name), topic, partition, "");
	fd = openat(follower->positions_fd, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
	/* An added partition begins at offset 0, because the log start would hide what retention has removed. */
	if (fd < 0 && errno == ENOENT)
		return follower->is_first_start ? -1 : 0;
	if (fd < 0 && errno == ELOOP)
		fprintf(stderr, "%s is a symbolic link, which a save would replace; link its directory instead\n", name);
	else if (fd < 0 || read(fd, text, sizeof(text) - 1) < 0)
		perror(name);
	if (fd >= 0)
		close(fd);
	fields = sscanf(text, "%" SCNd64 " %" SCNd64 " %" SCNu32 " %" SCNx32, &next_offset, &last.offset, &last.bytes, &last.crc);
	if ((fields != 1 && fields != 4) || next_offset < 0)
		return -2;
	if (fields == 4 && lb_subscription_expect(follower->subscription, partition, &last, NULL) != LB_OK)
		return -2;
	return next_offset;
}

static int
write_forced(int directory_fd, const char *name, const char *text)
{
	int fd = openat(directory_fd, name, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0640);
	int good;

	if (fd < 0)
		return -1;
	good = write(fd, text, strlen(text)) == (ssize_t)strlen(text) && fsync(fd) == 0;
	return close(fd) == 0 && good ? 0 : -1;
}

static int
save(void *context, const char *topic, int32_t partition, int64_t next_offset)
{
	struct follower *follower = context;
	char name[LB_TOPIC_NAME_MAX + 32], aside[LB_TOPIC_NAME_MAX + 32], text[96];

	position_name(name, sizeof(name), topic, partition, "");
	position_name(aside, sizeof(aside), topic, partition, ".new");
	if (follower->last.bytes == 0)
		snprintf(text, sizeof(text), "%" PRId64 "\n", next_offset);
	else
		snprintf(text, sizeof(text), "%" PRId64 "\n%" PRId64 " %" PRIu32 " %" PRIx32 "\n", next_offset,
		    follower->last.offset, follower->last.bytes, follower->last.crc);
	follower->last = (struct lb_fingerprint){ 0 };
	if (write_forced(follower->positions_fd, aside, text) == 0 &&
	    renameat(follower->positions_fd, aside, follower->positions_fd, name) == 0 && fsync(follower->positions_fd) == 0)
		return 0;
	perror(name);
	return -1;
}

/* What has been written must be as safe as its position is about to be. A pipe or a terminal cannot be forced: EINVAL. */
static int
force_output(void)
{
	if (fflush(stdout) != 0 || ferror(stdout))
		return -1;
	return fsync(STDOUT_FILENO) == 0 || errno == EINVAL ? 0 : -1;
}

static int
on_batch(void *context, const struct lb_batch *batch)
{
	struct follower *follower = context;
	struct lb_record record = { 0 };

	if (batch->skipped > 0)
		fprintf(stderr, "%s/%d: skipped %" PRId64 " records that are gone\n", batch->topic, (int)batch->partition,
		    batch->skipped);
	while (lb_batch_next(batch, &record)) {
		printf("%s/%d %" PRId64 ": ", batch->topic, (int)batch->partition, record.offset);
		fwrite(record.data, 1, record.bytes, stdout);	/* bytes, no string */
		putchar('\n');
		if (record.offset == batch->next_offset - 1)
			follower->last = lb_record_fingerprint(&record);
	}
	if (force_output() == 0)
		return 0;
	perror("standard output");
	return -1;
}

static void
advise_on_gap(const struct follower *follower, const struct lb_error *gap)
{
	char name[LB_TOPIC_NAME_MAX + 32];

	position_name(name, sizeof(name), gap->topic, gap->partition, "");
	fprintf(stderr, "to skip such records always, add --on-gap earliest; to skip only these, replace the content of %s/%s "
	    "with %" PRId64 "\n", follower->directory, name, gap->offset + gap->skipped);
}

static void
on_stopped(void *context, const struct lb_error *error)
{
	struct follower *follower = context;

	if (error != NULL)
		fprintf(stderr, "%s\n", error->text);
	if (error != NULL && error->code == LB_GAP)
		advise_on_gap(follower, error);
	follower->stopped = 1;
	follower->failed = error != NULL;
}

/* The library retries silently. Without this report, a closed partition or an absent broker looks like an idle topic. */
static void
report_waiting(struct follower *follower, const struct lb_subscription *subscription)
{
	struct lb_error cause;
	bool more = lb_subscription_waiting(subscription, follower->waiting, &cause) != LB_OK;

	for (follower->waiting = 0; lb_subscription_waiting(subscription, follower->waiting, &cause) != LB_OK; follower->waiting++)
		if (more)
			fprintf(stderr, "retrying: %s\n", cause.text);
}

static int
follow(struct follower *follower, const char *address, const char *topic, enum lb_stop stop)
{
	struct lb_subscription_options options = lb_subscription_defaults();
	char name[LB_TOPIC_NAME_MAX + 32];
	struct lb_error error;

	position_name(name, sizeof(name), topic, 0, "");
	follower->is_first_start = faccessat(follower->positions_fd, name, F_OK, 0) != 0;
	options.stop = stop;
	options.on_gap = follower->on_gap;
	options.give_up_ms = 10000;	/* time for a broker to start again; without it a wrong address is waited for for ever */
	options.checkpoints = (struct lb_checkpoints){ .load = load, .save = save, .context = follower };
	options.handler = on_batch;
	options.stopped = on_stopped;
	options.context = follower;
	if (lb_subscription_open(&follower->subscription, address, topic, &options, &error) != LB_OK ||
	    lb_subscription_set_linger(follower->subscription, LINGER_MS, &error) != LB_OK) {
		fprintf(stderr, "%s\n", error.text);
		lb_subscription_free(follower->subscription);
		return 1;
	}
	lb_subscription_deliver_skips(follower->subscription);
	while (!follower->stopped) {
		report_waiting(follower, follower->subscription);
		lb_source_poll(lb_subscription_source(follower->subscription), 60000);
	}
	lb_subscription_free(follower->subscription);
	return follower->failed;
}

static void
exit_by_signal(int number)
{
	_exit(128 + number);
}

int
main(int argc, char **argv)
{
	struct follower follower = { .on_gap = LB_GAP_FAIL };
	int failed;

	if (argc > 2 && strcmp(argv[argc - 2], "--on-gap") == 0 && strcmp(argv[argc - 1], "earliest") == 0) {
		follower.on_gap = LB_GAP_EARLIEST;
		argc -= 2;
	}
	if (argc < 4 || argc > 5 || (argc == 5 && strcmp(argv[4], "end") != 0)) {
		fprintf(stderr, "usage: follow ADDRESS TOPIC DIRECTORY [end] [--on-gap earliest]\n");
		return 2;
	}
	if (getpid() == 1) {	/* the first process of a container gets only the signals that it handles */
		signal(SIGINT, exit_by_signal);
		signal(SIGTERM, exit_by_signal);
	}
	follower.directory = argv[3];
	follower.positions_fd = open(argv[3], O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (follower.positions_fd < 0) {
		perror(argv[3]);
		return 1;
	}
	failed = follow(&follower, argv[1], argv[2], argc == 5 ? LB_STOP_AT_WATERMARK : LB_STOP_NEVER);
	close(follower.positions_fd);
	return failed;
}
