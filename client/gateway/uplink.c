/* See uplink.h. */
#include "client/gateway/uplink.h"

#include <linux/sockios.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>

#include <logbroker-event.h>

#include "client/gateway/buffer.h"
#include "client/gateway/site.h"

enum {
	TIMEOUT_MIN_MS = 30000, DAY_MS = 86400000, IDLE_MS = 5000, PATIENCE_MIN_MS = 200,
	OPENING_TRIPS = 3,		/* round trips before the first answer through a tunnel: TCP, TLS and the request */
	DISTANT_PATIENCE_MS = 2500,	/* A request gets 503 after 3 s, so this leaves time to try another worker. */
	GROUP_LINKS = 32, READ_LINKS = 80,	/* of one use and group; the second is for UPLINK_READ */
	RESERVED_LINKS = 8,		/* the last ones take only small requests */
	FULL_ANSWER_LINKS = 16,		/* later links get medium answers, so one worker's links fit into the default budget */
	MEDIUM_FETCH_BYTES = 256 * 1024,
	SHARED_BODY_BYTES = 16 * 1024,	/* larger appends gain nothing on the shared link */
	SHARED_APPENDS = 1024,		/* well below the number of owed answers at which a worker stops reading */
	SHARING_PAUSE_MS = 600000,
	SMALL_FETCH_BYTES = 15 * 1024, LARGE_FETCH_BYTES = 1024 * 1024,
};

static void *tree;
static LIST_HEAD(, uplink) links;
static int64_t following;	/* the number of UPLINK_FOLLOW connections */
static int64_t further_links;	/* the number of links after each group's first, without the extra ones */
static int64_t extra_connections;	/* see is_extra */
static int64_t sharing_resumes_ns;
static int64_t round_trip_ms = DISTANT_PATIENCE_MS;	/* of the last METADATA; long until it is known */

static int
compare_links(const void *one, const void *other)
{
	const struct uplink *a = one, *b = other;

	if (a->use != b->use)
		return a->use < b->use ? -1 : 1;
	if (a->number != b->number)
		return a->number < b->number ? -1 : 1;
	return a->rank != b->rank ? a->rank - b->rank : strcmp(a->topic, b->topic);
}

static struct uplink *
find_link(enum uplink_use use, const char *topic, int32_t number, int rank)
{
	struct uplink key = { .use = use, .number = number, .rank = rank, .patience_ms = PATIENCE_MIN_MS }, **found, *link;

	memcpy(key.topic, topic, strnlen(topic, LB_TOPIC_NAME_MAX));
	found = tfind(&key, &tree, compare_links);
	if (found != NULL)
		return *found;
	link = site_check(malloc(sizeof(*link)));
	*link = key;
	TAILQ_INIT(&link->waiting);
	TAILQ_INIT(&link->followers);
	LIST_INSERT_HEAD(&links, link, entry);
	site_check(tsearch(link, &tree, compare_links));
	return link;
}

struct uplink *
uplink_find(enum uplink_use use, const char *topic, int32_t number)
{
	return find_link(use, topic, number, 0);
}

struct uplink *
uplink_find_next(struct uplink *link, int32_t number)
{
	if (link->neighbor == NULL || link->neighbor->number != number)
		link->neighbor = uplink_find(link->use, link->topic, number);
	return link->neighbor;
}

static bool
writes(const struct uplink *link)
{
	return link->use == UPLINK_WRITTEN || link->use == UPLINK_FORCED || link->use == UPLINK_SHARED;
}

static bool
has_calls(const struct uplink *link)
{
	return link->unanswered_bytes > 0 || link->probes > 0 || link->asking;
}

static bool
has_work(const struct uplink *link)
{
	return has_calls(link) || !TAILQ_EMPTY(&link->waiting);
}

/* The memory that the connection needs with one more request. A group's first link is outside the budget. */
static size_t
estimate_memory(const struct uplink *link, size_t bytes)
{
	if (link->rank == 0)
		return 0;
	return writes(link) ?
	    MIN(link->unanswered_bytes + bytes, UPLINK_WINDOW_BYTES + (size_t)site.rules->max_frame_bytes) : bytes;
}

static bool
may_hold(const struct uplink *link, size_t bytes)
{
	return bytes <= BUFFER_SMALL_BYTES || buffer_may_hold(link->held_bytes, estimate_memory(link, bytes), writes(link));
}

/* Extra links serve a crowd of readers. They have their own limit, so that appends still get links. */
static bool
is_extra(enum uplink_use use, int rank)
{
	return rank >= (use == UPLINK_LARGE ? 1 : GROUP_LINKS);
}

static bool
may_use_next(const struct uplink *link)
{
	const struct uplink *next = link->next_in_group;
	int64_t descriptors = MIN(UPLINK_DESCRIPTORS, site.max_clients);

	if (!is_extra(link->use, link->rank + 1))
		return next != NULL || further_links < site.rules->max_connections / 4;
	return (next != NULL && next->connection != NULL) ||
	    extra_connections < MIN(site.rules->max_connections / 8, descriptors / 4);
}

/* Returns the first link from `link` on that has no work, or else the last one that the limits allow. */
static struct uplink *
find_free_link(struct uplink *link, size_t bytes)
{
	int count = (link->use == UPLINK_READ ? READ_LINKS : GROUP_LINKS) - (bytes > BUFFER_SMALL_BYTES ? RESERVED_LINKS : 0);

	while (has_work(link) && link->rank + 1 < count && may_use_next(link)) {
		if (link->next_in_group == NULL) {
			link->next_in_group = find_link(link->use, "", link->number, link->rank + 1);
			if (!is_extra(link->use, link->rank + 1))
				further_links++;
		}
		link = link->next_in_group;
	}
	return link;
}

/* Returns the link from `link` on that has requests of the partition, or NULL. */
static struct uplink *
find_busy_link(struct uplink *link, int32_t partition)
{
	while (link != NULL && (link->partition != partition || !has_work(link)))
		link = link->next_in_group;
	return link;
}

static struct uplink *
assign_link(struct uplink *link, int32_t partition, size_t bytes)
{
	link->partition = partition;
	buffer_hold(&link->held_bytes, MAX(link->held_bytes, estimate_memory(link, bytes)));
	return link;
}

struct uplink *
uplink_choose(enum uplink_use use, int32_t group, int32_t partition, size_t bytes)
{
	struct uplink *first = uplink_find(use, "", group), *link = find_busy_link(first, partition);

	if (link != NULL)
		return assign_link(link, partition, bytes);
	link = find_free_link(first, bytes);
	return assign_link(may_hold(link, bytes) ? link : first, partition, bytes);
}

struct uplink *
uplink_choose_read(int32_t group, int32_t partition, size_t record_bytes, size_t *bytes)
{
	struct uplink *first = uplink_find(record_bytes > BUFFER_SMALL_BYTES ? UPLINK_LARGE : UPLINK_READ, "", group);
	struct uplink *link = find_busy_link(first, partition);

	if (link == NULL)
		link = find_free_link(first, MAX(*bytes, record_bytes));
	if (!may_hold(link, record_bytes))
		link = first;
	if (link->rank >= FULL_ANSWER_LINKS)
		*bytes = MIN(*bytes, MEDIUM_FETCH_BYTES);
	if (!may_hold(link, *bytes))
		*bytes = MAX(link->held_bytes, BUFFER_SMALL_BYTES);
	*bytes = MAX(*bytes, record_bytes);
	return assign_link(link, partition, *bytes);
}

bool
uplink_has_room(const struct uplink *link)
{
	return link->unanswered_appends < SHARED_APPENDS && link->unanswered_bytes < UPLINK_WINDOW_BYTES / 2;
}

struct uplink *
uplink_share(enum uplink_use use, int32_t group, int32_t partition, size_t bytes)
{
	int64_t now_ns = clock_now_ns();
	struct uplink *link;

	if (bytes > SHARED_BODY_BYTES || site.board->parent_is_serve || now_ns < sharing_resumes_ns)
		return NULL;
	/* A distant worker would often seem stopped, and the append would then wait for a new link. */
	if (site.runs_alone && round_trip_ms > UPLINK_FLOWING_MS / 4)
		return NULL;
	/* The worker would decline each append of a paced partition. */
	if (find_busy_link(uplink_find(use, "", group), partition) != NULL)
		return NULL;
	link = uplink_find(UPLINK_SHARED, "", group);
	if (has_calls(link) && MAX(link->progress_ns, link->busy_ns) <= now_ns - SITE_MS(UPLINK_FLOWING_MS))
		return NULL;
	return uplink_has_room(link) ? link : NULL;
}

void
uplink_pause_sharing(void)
{
	sharing_resumes_ns = clock_now_ns() + SITE_MS(SHARING_PAUSE_MS);
}

static void
close_connection(struct uplink *link)
{
	struct lb_connection *connection = link->connection;

	following -= connection != NULL && link->use == UPLINK_FOLLOW;
	if (connection != NULL && is_extra(link->use, link->rank))
		extra_connections--;
	link->connection = NULL;
	link->confirmed = link->had_backlog = false;
	link->moved_bytes = 0;
	buffer_hold(&link->held_bytes, 0);
	if (link->watch != NULL)
		event_del(link->watch);
	lb_connection_free(connection);
}

static int
get_socket(const struct uplink *link)
{
	return link->connection != NULL ? lb_source_wants(lb_connection_source(link->connection)).fd : -1;
}

static bool
has_ended(const struct uplink *link)
{
	return link->connection != NULL && get_socket(link) == -1 &&
	    lb_source_wants(lb_connection_source(link->connection)).timeout_ms == -1;
}

bool
uplink_is_ready(const struct uplink *link)
{
	return link->confirmed && get_socket(link) != -1;
}

static bool
read_tcp_info(const struct uplink *link, struct tcp_info *info)
{
	*info = (struct tcp_info){ 0 };
	return getsockopt(get_socket(link), IPPROTO_TCP, TCP_INFO, info, &(socklen_t){ sizeof(*info) }) == 0;
}

int
uplink_find_timeout_ms(void)
{
	return (int)MAX(site.rules->request_timeout_ms, TIMEOUT_MIN_MS);
}

/* The library's timeout limits a whole call, so on links with large or many calls, uplink_sweep times silence instead. */
static bool
has_silence_timeout(const struct uplink *link)
{
	return link->use != UPLINK_DESCRIBE && link->use != UPLINK_FOLLOW;
}

static void watch_worker(struct uplink *link);

/* The near end of a tunnel acknowledges at once. So only the time of earlier answers shows how long a healthy worker needs. */
static int
find_patience_ms(const struct uplink *link)
{
	int distance_ms = site.runs_alone ? (int)MIN(2 * round_trip_ms * OPENING_TRIPS, DISTANT_PATIENCE_MS) : 0;

	return MAX(link->patience_ms, distance_ms);
}

void
uplink_note_answer(struct uplink *link)
{
	link->progress_ns = clock_now_ns();
	if (link->timed_trips > 0)
		round_trip_ms = (link->progress_ns - link->asked_ns) / SITE_MS(link->timed_trips);
	link->timed_trips = 0;
}

/*
 * Returns true if the worker has not taken the request. A Unix socket reports unread bytes. TCP reports only that the peer's
 * machine has received them, which is enough for METADATA. A single server has no other worker to reach.
 */
static bool
is_worker_stalled(const struct uplink *link)
{
	struct tcp_info info;
	int unread = 0;

	if (site.board->parent_is_serve || link->confirmed || link->progress_ns >= link->watched_ns)
		return false;
	if (read_tcp_info(link, &info))
		return link->use == UPLINK_DESCRIBE && has_calls(link) && info.tcpi_bytes_acked > 1 && info.tcpi_unacked == 0;
	return ioctl(get_socket(link), SIOCOUTQ, &unread) == 0 && unread > 0;
}

/* METADATA and new connections go to any worker, also to one that has just stopped. A reconnect reaches another worker. */
static void
check_worker(evutil_socket_t fd, short events, void *context)
{
	struct uplink *link = context;

	(void)fd, (void)events;
	if (is_worker_stalled(link)) {
		link->patience_ms = MIN(2 * find_patience_ms(link), TIMEOUT_MIN_MS);
		close_connection(link);
		return;
	}
	link->patience_ms = MAX(link->patience_ms / 2, PATIENCE_MIN_MS);
	if (link->use == UPLINK_DESCRIBE && has_calls(link))
		watch_worker(link);
}

static void
watch_worker(struct uplink *link)
{
	struct timeval wait = clock_until((link->watched_ns = clock_now_ns()) + SITE_MS(find_patience_ms(link)));

	if (link->watch == NULL)
		link->watch = site_check(evtimer_new(site.base, check_worker, link));
	event_add(link->watch, &wait);
}

struct lb_connection *
uplink_connect(struct uplink *link, struct lb_error *error)
{
	const struct lb_connection_options options = {
		.timeout_ms = has_silence_timeout(link) ? DAY_MS : uplink_find_timeout_ms(),
		.memory_bytes = 2 * UPLINK_WINDOW_BYTES + LB_FRAME_MAX_BYTES };

	if (!has_calls(link))
		link->busy_ns = clock_now_ns();
	if (has_ended(link))
		close_connection(link);
	if (link->connection == NULL || (link->use == UPLINK_DESCRIBE && !has_calls(link))) {
		link->asked_ns = clock_now_ns();
		link->timed_trips = link->connection == NULL ? OPENING_TRIPS : 1;
		watch_worker(link);
	}
	if (link->connection != NULL || lb_connection_open(&link->connection, site.broker, &options, error) != LB_OK)
		return link->connection;
	following += link->use == UPLINK_FOLLOW;
	if (is_extra(link->use, link->rank))
		extra_connections++;
	if (lb_event_attach(lb_connection_source(link->connection), site.base) != 0)
		site_check(NULL);
	return link->connection;
}

bool
uplink_may_follow(const struct uplink *link)
{
	return link->connection != NULL || following < site.rules->max_connections / 4;
}

int32_t
uplink_size_fetch(struct uplink *link)
{
	if (link->held_bytes > 0 && link->busy_ns < clock_now_ns() - SITE_MS(IDLE_MS))
		close_connection(link);
	return link->held_bytes > 0 ? LARGE_FETCH_BYTES : SMALL_FETCH_BYTES;
}

bool
uplink_enlarge(struct uplink *link, size_t answer_bytes)
{
	if (answer_bytes < SMALL_FETCH_BYTES)
		return false;
	link->busy_ns = clock_now_ns();
	if (link->held_bytes > 0 || !buffer_may_hold(0, LARGE_FETCH_BYTES, false))
		return false;
	buffer_hold(&link->held_bytes, LARGE_FETCH_BYTES);
	return true;
}

void
uplink_wake(struct uplink *link, int delay_ms, void (*run)(int unused_fd, short unused_events, void *link))
{
	if (link->turn == NULL)
		link->turn = site_check(event_new(site.base, -1, 0, run, link));
	if (delay_ms == 0)
		event_active(link->turn, 0, 0);
	else
		event_add(link->turn, &(struct timeval){ .tv_usec = delay_ms * 1000L });
}

/* The kernel of a stalled broker still takes new requests, so sent bytes count only if they had to queue. */
static int64_t
find_own_progress(struct uplink *link)
{
	struct tcp_info info;
	uint64_t bytes;

	if (!read_tcp_info(link, &info))
		return link->progress_ns;
	bytes = writes(link) ? info.tcpi_bytes_acked : info.tcpi_bytes_received;
	if ((link->had_backlog || !writes(link)) && silence_note_input(&link->silence, bytes - link->moved_bytes))
		link->progress_ns = clock_now_ns();
	link->moved_bytes = bytes;
	link->had_backlog = info.tcpi_notsent_bytes > 0;
	return link->progress_ns;
}

int64_t
uplink_find_progress(struct uplink *link)
{
	int64_t progress_ns = 0;

	for (link = uplink_find(link->use, link->topic, link->number); link != NULL; link = link->next_in_group)
		if (find_own_progress(link) > progress_ns)
			progress_ns = link->progress_ns;
	return progress_ns;
}

static bool
should_close(struct uplink *link)
{
	int64_t limit_ns = clock_now_ns() - SITE_MS(has_work(link) ? uplink_find_timeout_ms() : IDLE_MS);

	if (link->use == UPLINK_FOLLOW)
		return TAILQ_EMPTY(&link->followers) && link->wanted_ns < clock_now_ns() - SITE_MS(IDLE_MS);
	if (link->connection == NULL || find_own_progress(link) > limit_ns || link->busy_ns > limit_ns)
		return link->connection == NULL && !has_work(link);
	if (has_work(link) && has_silence_timeout(link))
		LOG_LIMITED(LOG_WARNING, "closing a connection to worker %d: no progress for %d ms", link->number,
		    uplink_find_timeout_ms());
	else if (has_work(link))
		LOG_LIMITED(LOG_WARNING, "closing a connection to the broker: no progress for %d ms", uplink_find_timeout_ms());
	return true;
}

void
uplink_sweep(void)
{
	struct uplink *link;

	LIST_FOREACH(link, &links, entry) {
		if (link->knows_end && !TAILQ_EMPTY(&link->followers))
			link->wanted_ns = clock_now_ns();
		if (should_close(link))
			close_connection(link);
	}
}

static void
free_link(void *context)
{
	struct uplink *link = context;

	if (link->turn != NULL)
		event_free(link->turn);
	if (link->watch != NULL)
		event_free(link->watch);
	free(link);
}

void
uplink_free_all(void)
{
	struct uplink *link;

	LIST_FOREACH(link, &links, entry)
		close_connection(link);	/* Closing runs callbacks that still use the tree. */
	tdestroy(tree, free_link);
}
