/*
 * Small appends share one link to their worker. A tap between the gateway and a real broker counts links, versions of PRODUCE and
 * declines. The gateway's clock is held, and t/0 is the slow partition. Each test ends by comparing all answers with the logs.
 */
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "tests/gateway/topic_kit.h"
#include "tests/kit/admin.h"
#include "tests/kit/rest.h"

#define COUNT(rows) ((int)(sizeof(rows) / sizeof((rows)[0])))

enum { OWN = 1, CONDITIONAL = 2, SHARED = 3 };	/* versions of PRODUCE */
enum { DECLINED = 9, LINKS_MAX = 256, SHARED_LINK = 1 };	/* Link 0 carries METADATA. */
enum { SMALL = 8, LARGEST = 16 * KIB, FEW = 20, CROWD = 4500 };	/* A worker stops reading a link at 4,096 owed answers. */

/* ---- the tap ---- */

static struct {
	int listener;
	pthread_t thread;
	char broker_path[BROKER_PATH_BYTES];
	struct flow { pthread_t thread; int from, to; } flows[2 * LINKS_MAX];	/* the requests and the answers of each link */
	atomic_int links, sent[SHARED + 1], declines;
	atomic_bool is_old;	/* the broker does not know version 3 */
	atomic_bool delays;	/* the answers of SHARED_LINK wait */
} tap;

static bool
read_more(int fd, struct wire_bytes *frame, size_t size)
{
	wire_put_zeros(frame, size);
	for (ssize_t got; size > 0; size -= (size_t)got)
		if ((got = read(fd, frame->data + frame->length - size, size)) <= 0)
			return false;
	return true;
}

static void *
relay_frames(void *context)
{
	const struct flow *flow = context;
	struct wire_bytes frame = { 0 };

	while (read_more(flow->from, &frame, 4) && read_more(flow->from, &frame, (size_t)wire_get_i32(frame.data))) {
		if ((flow - tap.flows) % 2 == 1) {
			tap.declines += wire_get_i16(frame.data + 8) == DECLINED;
			while (tap.delays && (flow - tap.flows) / 2 == SHARED_LINK)
				usleep(5000);
		} else if (wire_get_i16(frame.data + 4) == WIRE_PRODUCE) {
			tap.sent[wire_get_i16(frame.data + 6)]++;
			if (tap.is_old && wire_get_i16(frame.data + 6) == SHARED)
				wire_set_i16(frame.data + 6, 99);
		}
		wire_send(flow->to, frame.data, frame.length);
		frame.length = 0;
	}
	shutdown(flow->to, SHUT_WR);
	wire_bytes_free(&frame);
	return NULL;
}

static void *
accept_links(void *unused)
{
	struct flow *flow = tap.flows;

	for (int fds[2]; tap.links < LINKS_MAX && (fds[0] = accept4(tap.listener, NULL, NULL, SOCK_CLOEXEC)) >= 0;) {
		if ((fds[1] = wire_connect_unix(tap.broker_path)) < 0) {
			close(fds[0]);
			continue;
		}
		tap.links++;
		for (int i = 0; i < 2; i++, flow++) {
			*flow = (struct flow){ .from = fds[i], .to = fds[1 - i] };
			pthread_create(&flow->thread, NULL, relay_frames, flow);
		}
	}
	while (flow > tap.flows)
		pthread_join((--flow)->thread, NULL);
	return unused;
}

static void
await_count(const atomic_int *counter, int count)
{
	for (int64_t until_ms = wire_now_ms() + WIRE_DEADLINE_MS; *counter < count && wire_now_ms() < until_ms;)
		usleep(1000);
	ck_assert_int_eq(*counter, count);
}

/* ---- appends and their records ---- */

static struct run gateway;
/* The record of a post is its index. */
static struct post { int fd, partition, status, copies; int64_t offset; } posts[CROWD + 4 * FEW];
static int post_count;
static int64_t first_offsets[2];	/* The records before these are not from `posts`. */

static void
start_tapped(const char *log)
{
	static char preload[BROKER_PATH_BYTES + 16] = "LD_PRELOAD=";
	static const char *const environment[] = { preload, NULL };
	struct sockaddr_un address = { .sun_family = AF_UNIX };

	broker_build_path("tests/gateway/slowlog.so", strchr(preload, '=') + 1, BROKER_PATH_BYTES);
	broker_start(&broker, &(struct broker_config){ .topics = "t = 16\n", .workers = 1, .log = log, .in_memory = true,
	    .environment = environment });
	memcpy(tap.broker_path, broker.unix_path, BROKER_PATH_BYTES);
	memcpy(strrchr(broker.unix_path, '/'), "/tap", sizeof("/tap"));	/* for start_alone */
	memcpy(address.sun_path, broker.unix_path, sizeof(address.sun_path) - 1);
	tap.listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	ck_assert(bind(tap.listener, (struct sockaddr *)&address, sizeof(address)) == 0 && listen(tap.listener, LINKS_MAX) == 0);
	clockhold_stop();
	clockhold_preload();
	start_alone(&gateway, "");
	close(accept4(tap.listener, NULL, NULL, SOCK_CLOEXEC));	/* The gateway tries the address when it starts. */
	ck_assert_int_eq(pthread_create(&tap.thread, NULL, accept_links, NULL), 0);
	memcpy(broker.unix_path, tap.broker_path, BROKER_PATH_BYTES);
	unsetenv("CLOCKHOLD_FILE");	/* A restarted broker and the tool get the real clock. */
}

/* Sends each append on a connection of its own. Returns the first. */
static struct post *
send_posts(int count, int partition, const char *query, int bytes)
{
	static char body[LARGEST + 2];

	for (int i = 0; i < count; i++) {
		struct web client = web_open();

		snprintf(body, sizeof(body), "%0*d", bytes, post_count);
		web_send(&client, format_text("POST /topics/t/%d?%s", partition, query), NULL, body, (size_t)bytes);
		posts[post_count++] = (struct post){ .fd = client.fd, .partition = partition };
	}
	return &posts[post_count - count];
}

static int
receive_status(struct post *post)
{
	struct web client = { .fd = post->fd };

	if (post->status != 0)
		return post->status;
	post->status = web_receive(&client);
	post->offset = web_number(&client, "Logbroker-First-Offset");
	ck_assert_msg((strstr(client.head, "Logbroker-Stored: no") == NULL) == (post->status == 204 || post->status == 502),
	    "append %d got %d: %s", (int)(post - posts), post->status, client.head);
	web_close(&client);
	return post->status;
}

static void
expect_status(struct post *first, int count, int status)
{
	for (int i = 0; i < count; i++)
		ck_assert_int_eq(receive_status(&first[i]), status);
}

/* Appends a record, and checks the way that it takes. */
static void
expect_way(int partition, int version)
{
	int shared = tap.sent[SHARED];

	expect_status(send_posts(1, partition, "", SMALL), 1, 204);
	ck_assert_int_eq(tap.sent[SHARED] > shared ? SHARED : OWN, version);
}

/* After two round trips, the gateway has read earlier requests and has run the timers that were due. */
static void
pass_turn(void)
{
	for (int i = 0; i < 2; i++)
		web_expect_answer("OPTIONS /topics", NULL, NULL, 204, NULL);
}

static void
pass_time(int ms)
{
	pass_turn();
	clockhold_advance(ms);
	pass_turn();
}

static void
count_copies(int fd, int partition)
{
	int64_t offset = first_offsets[partition];
	struct wire_bytes log = { 0 };
	struct wire_record record;

	ck_assert_int_ge(wire_read_log(fd, "t", partition, offset, wire_high_watermark(fd, "t", partition), MIB, true, &log), 0);
	for (size_t at = 0; wire_next_record(log.data, log.length, &at, true, &record, NULL); offset++) {
		struct post *post = &posts[atoi(format_text("%.*s", SMALL, (const char *)record.payload + record.length - SMALL))];

		ck_assert(post->partition == partition && (post->status != 204 || post->offset == offset));
		post->copies++;
	}
	wire_bytes_free(&log);
}

/* Waits of t/0. The last two come from a bulk producer, and make the worker decline. */
enum wait { FLUSH, ROLL, FULL_ROLL, PACING };

/* A roll needs segment_bytes = 1MiB. With its checksums, the bulk batch is more than a worker stages for one partition. */
static void
hold_partition(enum wait wait)
{
	static struct wire_record bulk[8000];
	size_t count = wait == FLUSH ? 1 : wait == ROLL ? 1100 : COUNT(bulk);
	struct wire_bytes request = { 0 };
	int fd = session_connect();

	bulk[0] = (struct wire_record){ make_record('x', 1044), 1044 };
	for (size_t i = 1; i < count; i++)
		bulk[i] = bulk[0];
	ck_assert_int_eq(wire_produce(fd, "t", 0, WIRE_WRITTEN, bulk, 1, NULL, NULL), WIRE_OK);
	procs_write_file(format_text("%s/hold", broker.directory), "", 0);
	wire_put_produce(&request, 1, "t", 0, WIRE_FORCED, bulk, count);
	session_send(fd, &request);
	ck_assert(procs_wait_read(fd, WIRE_DEADLINE_MS));
	procs_wait_held(&broker);
	close(fd);
	first_offsets[0] = 1 + (int64_t)count;
}

static void
release_partition(void)
{
	unlink(format_text("%s/hold", broker.directory));
}

/* The appends without an answer must get 204. */
static void
check_logs(void)
{
	int fd = session_connect();

	release_partition();
	for (struct post *post = posts; post < posts + post_count; post++)
		if (post->status == 0)
			expect_status(post, 1, 204);
	count_copies(fd, 0);
	count_copies(fd, 1);
	for (const struct post *post = posts; post < posts + post_count; post++)
		ck_assert_msg(post->status == 502 ? post->copies <= 1 : post->copies == (post->status == 204),
		    "append %d got %d, and is stored %d times", (int)(post - posts), post->status, post->copies);
	close(fd);
}

static void
end_tapped(void)
{
	if (post_count > 0)
		check_logs();
	clockhold_resume();
	stop_alone(&gateway);
	session_end();
	shutdown(tap.listener, SHUT_RDWR);
	pthread_join(tap.thread, NULL);
}

/* ---- the choice of the link ---- */

static const struct { const char *query; int bytes, version; } choices[] = {
	{ "ack=written", SMALL, SHARED }, { "ack=forced", LARGEST, SHARED }, { "", LARGEST + 1, OWN },
	{ "expect=0", SMALL, CONDITIONAL },
};

START_TEST(only_a_small_append_without_a_condition_shares)
{
	start_tapped(NULL);
	expect_status(send_posts(1, 0, choices[_i].query, choices[_i].bytes), 1, 204);
	ck_assert_int_eq(tap.links, 2);
	ck_assert_int_eq(tap.sent[choices[_i].version], 1);
	end_tapped();
}
END_TEST

/* The first POST is late, so the parts of the second take their partitions' own links. */
START_TEST(the_parts_of_a_keyed_post_do_not_share)
{
	static const char line[] = "POST /topics/t?key_delim=:", body[] = "a:1\nb:2\nc:3\nd:4\ne:5\nf:6\n";

	start_tapped(NULL);
	tap.delays = true;
	web = web_open();
	web_send(&web, line, NULL, body, strlen(body));
	await_count(&tap.links, 2);
	pass_time(2100);
	tap.delays = false;
	web_expect(&web, 204, NULL);
	web_close(&web);
	ck_assert_int_eq(tap.links, 2);
	web_expect_answer(line, NULL, body, 204, NULL);
	ck_assert_int_eq(tap.sent[SHARED], 0);
	end_tapped();
}
END_TEST

START_TEST(both_acks_of_all_partitions_need_one_link)
{
	start_tapped(NULL);
	for (int i = 0; i < FEW; i++)
		send_posts(1, i % 2, i % 4 < 2 ? "ack=forced" : "", SMALL);
	expect_status(posts, FEW, 204);
	ck_assert_int_eq(tap.links, 2);
	end_tapped();
}
END_TEST

START_TEST(a_paced_partition_is_declined_once_and_shares_again_later)
{
	start_tapped(NULL);
	hold_partition(PACING);
	for (int i = 1; i <= FEW; i++) {
		send_posts(1, 0, "", SMALL);
		await_count(&tap.sent[OWN], i);
	}
	ck_assert(tap.sent[SHARED] == 1 && tap.declines == 1);
	ck_assert_int_eq(tap.links, 3);
	release_partition();
	expect_status(posts, FEW, 204);
	expect_way(0, SHARED);
	end_tapped();
}
END_TEST

static bool
allow_crowd(void)
{
	struct rlimit files;

	ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &files), 0);
	files.rlim_cur = files.rlim_max;
	if (files.rlim_max >= (rlim_t)2 * CROWD && setrlimit(RLIMIT_NOFILE, &files) == 0)
		return true;
	unit_skip("the limit of open files is too low");
	return false;
}

/* The limits are 2 MiB and 1,024 appends. In the last row, all appends queue for the link's confirmation. */
static const struct { int bytes, limit; bool queues; } limits[] = { { LARGEST, 128, false }, { SMALL, 1024, false },
	{ LARGEST, 128, true } };

START_TEST(a_full_shared_link_takes_no_more)
{
	if (!allow_crowd())
		return;
	start_tapped(NULL);
	hold_partition(FLUSH);
	if (!limits[_i].queues)
		expect_way(1, SHARED);
	tap.sent[SHARED] = 0;
	tap.delays = true;
	send_posts(limits[_i].limit + FEW, 0, "ack=forced", limits[_i].bytes);
	pass_time(0);
	tap.delays = !limits[_i].queues;
	await_count(&tap.sent[SHARED], limits[_i].limit);
	if (tap.delays) {
		await_count(&tap.sent[OWN], FEW);
		expect_way(1, OWN);
	}
	tap.delays = false;
	release_partition();
	expect_status(posts, post_count, 204);
	ck_assert_int_eq(tap.sent[SHARED], limits[_i].limit);
	expect_way(1, SHARED);
	end_tapped();
}
END_TEST

START_TEST(a_busy_link_needs_an_answer_in_the_last_100_ms)
{
	start_tapped(NULL);
	hold_partition(FLUSH);
	send_posts(1, 0, "ack=forced", SMALL);
	await_count(&tap.sent[SHARED], 1);
	for (int i = 0; i < 3; i++) {
		pass_time(i < 2 ? 99 : 100);
		expect_way(1, i < 2 ? SHARED : OWN);
	}
	release_partition();
	expect_status(posts, 1, 204);
	pass_time(150);
	expect_way(1, SHARED);
	end_tapped();
}
END_TEST

START_TEST(an_append_waits_100_ms_for_the_links_confirmation)
{
	start_tapped(NULL);
	tap.delays = true;
	send_posts(1, 0, "", SMALL);
	await_count(&tap.links, 2);
	pass_time(99);
	ck_assert_int_eq(tap.links, 2);
	pass_time(2);
	expect_status(posts, 1, 204);
	expect_way(1, OWN);
	ck_assert_int_eq(tap.sent[SHARED], 0);
	tap.delays = false;
	end_tapped();
}
END_TEST

/* In row 1, the broker is upgraded meanwhile. */
START_TEST(an_old_broker_is_asked_again_after_ten_minutes)
{
	start_tapped(NULL);
	tap.is_old = true;
	expect_status(send_posts(FEW, 0, "", SMALL), FEW, 204);
	ck_assert(tap.sent[SHARED] > 0 && tap.sent[OWN] == FEW);
	tap.is_old = _i == 0;
	pass_time(599999);
	expect_way(1, OWN);
	pass_time(1);
	expect_way(1, SHARED);
	expect_way(1, tap.is_old ? OWN : SHARED);
	end_tapped();
}
END_TEST

/* The first METADATA counts as three round trips. */
START_TEST(a_distant_broker_gets_no_shared_link)
{
	start_tapped(NULL);
	broker_freeze_worker(&broker, broker.workers[0]);
	send_posts(1, 0, "", SMALL);
	await_count(&tap.links, 1);
	pass_time(3 * (25 + _i));
	broker_thaw_worker(&broker, broker.workers[0]);
	expect_status(posts, 1, 204);
	ck_assert_int_eq(tap.sent[_i == 0 ? SHARED : OWN], 1);
	end_tapped();
}
END_TEST

/* To the gateway, this looks like a slow link: an answer after 20 s, and the next after 31 s. */
START_TEST(an_append_that_nothing_has_overtaken_waits_while_the_link_makes_progress)
{
	start_tapped(NULL);
	hold_partition(FLUSH);
	expect_way(1, SHARED);
	tap.delays = true;
	send_posts(1, 1, "", SMALL);
	send_posts(1, 0, "ack=forced", SMALL);
	await_count(&tap.sent[SHARED], 3);
	pass_time(20000);
	tap.delays = false;
	expect_status(&posts[1], 1, 204);
	pass_time(11000);
	end_tapped();
}
END_TEST

/* ---- one slow partition ---- */

/* A written append does not wait for a mere flush, unless visibility is durable. */
static void
check_isolation(enum wait wait, bool is_durable, int clients)
{
	static const char *const logs[] = { "visibility = written\n", "visibility = durable\n",
		"segment_bytes = 1MiB\nvisibility = written\n", "segment_bytes = 1MiB\nvisibility = durable\n" };
	bool mixes = clients == FEW && (wait != FLUSH || is_durable);

	start_tapped(logs[(wait == ROLL || wait == FULL_ROLL ? 2 : 0) + is_durable]);
	hold_partition(wait);
	for (int i = 0; i < FEW; i++) {
		send_posts(clients / FEW, 0, mixes && i % 2 == 0 ? "ack=written" : "ack=forced", SMALL);
		send_posts(1, 1, "ack=written", SMALL);
		send_posts(1, 1, "ack=forced", SMALL);
	}
	for (struct post *post = posts; post < posts + post_count; post++)
		if (post->partition == 1)
			expect_status(post, 1, 204);
	for (const struct post *post = posts; post < posts + post_count; post++)
		ck_assert(post->partition == 1 || wire_silent(post->fd, 0));
	ck_assert_int_eq(tap.declines > 0, wait >= FULL_ROLL);
	ck_assert_int_ge(tap.sent[SHARED], 2L * FEW);
	/* Without sharing, the gateway opens a link for METADATA, and one for each partition and ack. */
	ck_assert_int_le(tap.links, clients == FEW ? 4 : 5);
	end_tapped();
}

START_TEST(a_slow_partition_delays_no_other)
{
	check_isolation((enum wait)(_i / 2), _i % 2 == 1, FEW);
}
END_TEST

START_TEST(thousands_of_clients_of_a_slow_partition_delay_no_other)
{
	if (allow_crowd())
		check_isolation((enum wait)_i, _i % 2 == 1, CROWD);
}
END_TEST

START_TEST(an_endless_flush_gives_502_while_the_link_serves_others)
{
	start_tapped(NULL);
	hold_partition(FLUSH);
	send_posts(1, 0, "ack=forced", SMALL);
	await_count(&tap.sent[SHARED], 1);
	for (int ms = 0; ms < 30000; ms += 99) {
		ck_assert(wire_silent(posts->fd, 0));
		clockhold_advance(99);
		expect_way(1, SHARED);
	}
	expect_status(posts, 1, 502);
	expect_way(1, SHARED);
	release_partition();
	expect_status(send_posts(1, 0, "ack=forced", SMALL), 1, 204);
	ck_assert_int_eq(tap.links, 2);
	end_tapped();
}
END_TEST

/* ---- mishaps ---- */

START_TEST(a_stopped_worker_gets_only_the_appends_of_100_ms)
{
	struct post *late;

	start_tapped(NULL);
	expect_way(0, SHARED);
	broker_freeze_worker(&broker, broker.workers[0]);
	for (int i = 0; i < 2; i++) {
		send_posts(1, i, "", SMALL);
		await_count(&tap.sent[SHARED], 2 + i);
		pass_time(i == 0 ? 99 : 1);
	}
	late = send_posts(2, 0, "", SMALL);
	send_posts(2, 1, "ack=forced", SMALL);
	await_count(&tap.links, 4);
	pass_time(3100);
	expect_status(late, 4, 503);
	ck_assert(tap.sent[SHARED] == 3 && tap.sent[OWN] == 0);
	broker_thaw_worker(&broker, broker.workers[0]);
	end_tapped();
}
END_TEST

enum mishap { RESTART_WORKER, RELOAD, RESTART, KILL, MISHAP_COUNT };

/* Appends of t/0 wait on the shared link (even rows), or were declined (odd rows). Others arrive during the mishap. */
START_TEST(only_a_kill_fails_waiting_appends)
{
	enum mishap mishap = (enum mishap)(_i / 2);
	struct run tool = { 0 };

	start_tapped(NULL);
	hold_partition(_i % 2 == 0 ? FLUSH : PACING);
	send_posts(FEW, 0, "ack=forced", SMALL);
	await_count(&tap.sent[_i % 2 == 0 ? SHARED : OWN], FEW);
	broker.workers_may_die = true;
	setenv("LOGBROKER_CONTROL", broker.control_path, 1);
	if (mishap == RELOAD)
		admin_run(&broker, "printf '[log]\\nsegment_bytes = 64MiB\\n' >>broker.ini");
	if (mishap <= RELOAD)
		run_start(&tool, NULL, mishap == RELOAD ? "reload" : "restart-worker --all", -1);
	else
		kill(mishap == KILL ? broker.workers[0] : broker.pid, mishap == KILL ? SIGKILL : SIGTERM);
	if (mishap == KILL) {
		ck_assert(procs_wait_dead(broker.workers[0], WIRE_DEADLINE_MS));
		expect_status(posts, FEW, 502);
	}
	for (int i = 0; i < FEW; i++) {
		rest_await_programs();
		send_posts(1, i % 2, i % 4 < 2 ? "ack=forced" : "", SMALL);
	}
	release_partition();
	ck_assert(broker_wait_gone(broker.workers[0], WIRE_DEADLINE_MS));
	if (mishap == RESTART) {
		ck_assert_int_eq(broker_wait_exit(&broker, BROKER_STOP_MS), 0);
		broker_restart(&broker, NULL);
	} else if (mishap <= RELOAD) {
		run_end(&tool);
		ck_assert_msg(tool.code == 0, "%s", tool.err);
		run_free(&tool);
	}
	ck_assert_int_gt(broker_wait_worker_of(&broker, "t", 0, 0, WIRE_DEADLINE_MS), 0);
	for (const struct post *post = posts; post < posts + post_count; post++)
		if (post->status == 0)
			web_require_input(&(struct web){ .fd = post->fd });
	end_tapped();
}
END_TEST

START_TEST(clients_that_give_up_disturb_no_other)
{
	start_tapped(NULL);
	expect_way(1, SHARED);
	hold_partition(_i == 0 ? FLUSH : PACING);
	tap.delays = true;
	send_posts(FEW, 0, "ack=forced", SMALL);
	await_count(&tap.sent[SHARED], 1 + FEW);
	for (int i = 1; i < FEW; i += 2) {
		wire_close_reset(posts[i].fd);
		posts[i].status = 502;	/* The outcome is unknown. */
	}
	pass_turn();
	tap.delays = false;
	expect_way(1, SHARED);
	end_tapped();
}
END_TEST

static bool
refuses_writes(void *unused)
{
	struct web client = web_open();
	int status = web_ask(&client, "POST /topics/t?framing=pairs", NULL, "");

	(void)unused;
	web_close(&client);
	return status == 403;
}

START_TEST(a_reload_refuses_a_declined_append_but_not_a_stored_one)
{
	start_tapped(NULL);
	expect_way(1, SHARED);
	hold_partition(PACING);
	tap.delays = true;
	send_posts(1, 0, "", SMALL);
	send_posts(1, 1, "", SMALL);
	await_count(&tap.sent[SHARED], 3);
	admin_run(&broker, "printf '[log]\\nallow_write = none\\n' >>alone.ini");
	kill(gateway.pid, SIGHUP);
	ck_assert(broker_wait(refuses_writes, NULL, WIRE_DEADLINE_MS));
	tap.delays = false;
	expect_status(&posts[1], 1, 403);
	end_tapped();
}
END_TEST

START_TEST(a_full_disk_stores_no_refused_append)
{
	int refused = 0;

	start_tapped(NULL);
	if (mount("none", broker.data_dir, "tmpfs", MS_REMOUNT, "size=1m") != 0) {
		unit_skip("cannot mount a tmpfs");
		end_tapped();
		return;
	}
	while (refused < FEW && post_count < 20 * FEW) {
		for (int i = 0; i < FEW; i++)
			send_posts(1, i % 2, i % 4 < 2 ? "ack=forced" : "", i % 3 == 0 ? SMALL : LARGEST);
		for (struct post *post = posts + post_count - FEW; post < posts + post_count; post++) {
			refused += receive_status(post) == 503;
			ck_assert(post->status == 204 || post->status == 503);
		}
	}
	ck_assert(refused >= FEW && tap.sent[SHARED] == post_count);
	ck_assert_int_eq(mount("none", broker.data_dir, "tmpfs", MS_REMOUNT, "size=64m"), 0);
	while (receive_status(send_posts(1, 0, "", LARGEST)) == 503)
		usleep(50000);
	end_tapped();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_shared");
	TCase *shared = unit_add_case(suite, "shared", 120);

	tcase_add_loop_test(shared, only_a_small_append_without_a_condition_shares, 0, COUNT(choices));
	tcase_add_test(shared, the_parts_of_a_keyed_post_do_not_share);
	tcase_add_test(shared, both_acks_of_all_partitions_need_one_link);
	tcase_add_test(shared, a_paced_partition_is_declined_once_and_shares_again_later);
	tcase_add_loop_test(shared, a_full_shared_link_takes_no_more, 0, COUNT(limits));
	tcase_add_test(shared, a_busy_link_needs_an_answer_in_the_last_100_ms);
	tcase_add_test(shared, an_append_waits_100_ms_for_the_links_confirmation);
	tcase_add_loop_test(shared, an_old_broker_is_asked_again_after_ten_minutes, 0, 2);
	tcase_add_loop_test(shared, a_distant_broker_gets_no_shared_link, 0, 2);
	tcase_add_test(shared, an_append_that_nothing_has_overtaken_waits_while_the_link_makes_progress);
	tcase_add_loop_test(shared, a_slow_partition_delays_no_other, 0, 2 * (PACING + 1));
	tcase_add_loop_test(shared, thousands_of_clients_of_a_slow_partition_delay_no_other, 0, PACING + 1);
	tcase_add_test(shared, an_endless_flush_gives_502_while_the_link_serves_others);
	tcase_add_test(shared, a_stopped_worker_gets_only_the_appends_of_100_ms);
	tcase_add_loop_test(shared, only_a_kill_fails_waiting_appends, 0, 2 * MISHAP_COUNT);
	tcase_add_loop_test(shared, clients_that_give_up_disturb_no_other, 0, 2);
	tcase_add_test(shared, a_reload_refuses_a_declined_append_but_not_a_stored_one);
	tcase_add_test(shared, a_full_disk_stores_no_refused_append);
	return broker_main(suite);
}
