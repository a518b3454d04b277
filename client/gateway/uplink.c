/* See uplink.h. */
#include "client/gateway/uplink.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <search.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <logbroker-event.h>

#include "client/gateway/site.h"

enum { TIMEOUT_MIN_MS = 30000, DAY_MS = 86400000 };

static void *tree;
static LIST_HEAD(, uplink) links;
static int64_t following;	/* connections of UPLINK_FOLLOW */

static int
compare_links(const void *one, const void *other)
{
	const struct uplink *a = one, *b = other;

	if (a->use != b->use)
		return a->use < b->use ? -1 : 1;
	if (a->number != b->number)
		return a->number < b->number ? -1 : 1;
	return strcmp(a->topic, b->topic);
}

struct uplink *
uplink_find(enum uplink_use use, const char *topic, int32_t number)
{
	struct uplink key = { .use = use, .number = number }, **found, *link;

	snprintf(key.topic, sizeof(key.topic), "%s", topic);
	found = tfind(&key, &tree, compare_links);
	if (found != NULL)
		return *found;
	link = site_check(malloc(sizeof(*link)));
	*link = key;
	TAILQ_INIT(&link->waiting);
	LIST_INSERT_HEAD(&links, link, entry);
	site_check(tsearch(link, &tree, compare_links));
	return link;
}

static void
close_connection(struct uplink *link)
{
	struct lb_connection *connection = link->connection;

	following -= connection != NULL && link->use == UPLINK_FOLLOW;
	link->connection = NULL;
	link->confirmed = link->had_backlog = false;
	link->moved_bytes = 0;
	lb_connection_free(connection);
}

/* Every outstanding request has a deadline. */
static bool
is_idle(struct uplink *link)
{
	return link->connection != NULL && lb_source_wants(lb_connection_source(link->connection)).timeout_ms == -1;
}

static int
find_timeout_ms(void)
{
	return (int)MAX(site.rules->request_timeout_ms, TIMEOUT_MIN_MS);
}

/* The library's timeout limits a whole call, so uplink_sweep replaces it on links that carry large or many calls. */
static bool
times_silence(const struct uplink *link)
{
	return link->use != UPLINK_DESCRIBE && link->use != UPLINK_FOLLOW;
}

struct lb_connection *
uplink_connect(struct uplink *link, struct lb_error *error)
{
	const struct lb_connection_options options = { .timeout_ms = times_silence(link) ? DAY_MS : find_timeout_ms(),
		.memory_bytes = 2 * UPLINK_WINDOW_BYTES + LB_FRAME_MAX_BYTES };

	if (link->connection == NULL || is_idle(link))
		link->busy_ns = clock_now_ns();
	if (is_idle(link) && lb_source_wants(lb_connection_source(link->connection)).fd == -1)
		close_connection(link);
	if (link->connection != NULL || lb_connection_open(&link->connection, site.broker, &options, error) != LB_OK)
		return link->connection;
	following += link->use == UPLINK_FOLLOW;
	if (lb_event_attach(lb_connection_source(link->connection), site.base) != 0)
		site_check(NULL);
	return link->connection;
}

bool
uplink_may_follow(const struct uplink *link)
{
	return link->connection != NULL || following < site.rules->max_connections / 4;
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
int64_t
uplink_find_progress(struct uplink *link)
{
	int fd = link->connection != NULL ? lb_source_wants(lb_connection_source(link->connection)).fd : -1;
	struct tcp_info info = { 0 };
	bool writes = link->use == UPLINK_WRITTEN || link->use == UPLINK_FORCED;
	uint64_t bytes;

	if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){ sizeof(info) }) != 0)
		return link->progress_ns;
	bytes = writes ? info.tcpi_bytes_acked : info.tcpi_bytes_received;
	if ((link->had_backlog || !writes) && silence_note_input(&link->silence, bytes - link->moved_bytes))
		link->progress_ns = clock_now_ns();
	link->moved_bytes = bytes;
	link->had_backlog = info.tcpi_notsent_bytes > 0;
	return link->progress_ns;
}

static bool
is_silent(struct uplink *link)
{
	int64_t limit_ns = clock_now_ns() - SITE_MS(find_timeout_ms());

	if (link->connection == NULL || !times_silence(link) || uplink_find_progress(link) > limit_ns || link->busy_ns > limit_ns)
		return false;
	LOG_LIMITED(LOG_WARNING, "closing a connection to the broker: no progress for %d ms", find_timeout_ms());
	return true;
}

void
uplink_sweep(void)
{
	struct uplink *link;

	LIST_FOREACH(link, &links, entry)
		if (is_idle(link) || is_silent(link) || (link->use == UPLINK_FOLLOW && TAILQ_EMPTY(&link->waiting)))
			close_connection(link);
}

static void
free_link(void *context)
{
	struct uplink *link = context;

	close_connection(link);
	if (link->turn != NULL)
		event_free(link->turn);
	free(link);
}

void
uplink_free_all(void)
{
	tdestroy(tree, free_link);
}
