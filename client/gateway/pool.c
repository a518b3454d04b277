/* See pool.h. */
#include "client/gateway/pool.h"

#include <sys/param.h>

#include "client/gateway/budget.h"
#include "client/gateway/buffer.h"
#include "client/gateway/site.h"
#include "client/gateway/stall.h"

enum {
	READ_LINKS = 80,		/* of one group, with the extra ones */
	RESERVED_LINKS = 8,		/* the last ones take only small requests */
	SHARED_BODY_BYTES = 16 * 1024,	/* larger appends gain nothing on the shared link */
	SHARED_APPENDS = 1024,		/* well below the number of owed answers at which a worker stops reading */
	SHARING_PAUSE_MS = 600000,
};

static int64_t further_links;	/* the number of links after each group's first, without the extra ones */
static int64_t sharing_resumes_ns;

static bool
may_use_next(const struct uplink *link)
{
	const struct uplink *next = link->next_in_group;
	int64_t descriptors = MIN(UPLINK_DESCRIPTORS, site.max_clients);

	if (!uplink_is_extra(link->use, link->rank + 1))
		return next != NULL || further_links < site.rules->max_connections / 4;
	return (next != NULL && next->connection != NULL) ||
	    uplink_count_extra() < MIN(site.rules->max_connections / 8, descriptors / 4);
}

/* Returns the first link from `link` on that has no work, or else the last one that the limits allow. */
static struct uplink *
find_free_link(struct uplink *link, size_t bytes)
{
	int count = (link->use == UPLINK_READ ? READ_LINKS : UPLINK_GROUP_LINKS) -
	    (bytes > BUFFER_SMALL_BYTES ? RESERVED_LINKS : 0);

	while (uplink_has_work(link) && link->rank + 1 < count && may_use_next(link)) {
		if (link->next_in_group == NULL) {
			uplink_extend_group(link);
			if (!uplink_is_extra(link->use, link->rank + 1))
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
	while (link != NULL && (link->partition != partition || !uplink_has_work(link)))
		link = link->next_in_group;
	return link;
}

static struct uplink *
assign_link(struct uplink *link, int32_t partition, size_t bytes)
{
	link->partition = partition;
	budget_hold_request(link, bytes);
	return link;
}

struct uplink *
pool_choose_append(enum uplink_use use, int32_t group, int32_t partition, size_t bytes)
{
	struct uplink *first = uplink_find(use, "", group), *link = find_busy_link(first, partition);

	if (link != NULL)
		return assign_link(link, partition, bytes);
	link = find_free_link(first, bytes);
	return assign_link(budget_may_hold(link, bytes) ? link : first, partition, bytes);
}

struct uplink *
pool_choose_read(int32_t group, int32_t partition, size_t record_bytes, size_t *bytes)
{
	struct uplink *first = uplink_find(record_bytes > BUFFER_SMALL_BYTES ? UPLINK_LARGE : UPLINK_READ, "", group);
	struct uplink *link = find_busy_link(first, partition);

	if (link == NULL)
		link = find_free_link(first, MAX(*bytes, record_bytes));
	if (!budget_may_hold(link, record_bytes))
		link = first;
	*bytes = MAX(budget_limit_answer(link, *bytes), record_bytes);
	return assign_link(link, partition, *bytes);
}

bool
pool_has_room(const struct uplink *link)
{
	return link->unanswered_appends < SHARED_APPENDS && link->unanswered_bytes < UPLINK_WINDOW_BYTES / 2;
}

struct uplink *
pool_choose_shared(enum uplink_use use, int32_t group, int32_t partition, size_t bytes)
{
	int64_t now_ns = clock_now_ns();
	struct uplink *link;

	if (bytes > SHARED_BODY_BYTES || site.board->parent_is_serve || now_ns < sharing_resumes_ns)
		return NULL;
	/* A distant worker would often seem stopped, and the append would then wait for a new link. */
	if (site.runs_alone && stall_get_round_trip_ms() > UPLINK_FLOWING_MS / 4)
		return NULL;
	/* The worker would decline each append of a paced partition. */
	if (find_busy_link(uplink_find(use, "", group), partition) != NULL)
		return NULL;
	link = uplink_find(UPLINK_SHARED, "", group);
	if (uplink_has_calls(link) && MAX(link->progress_ns, link->busy_ns) <= now_ns - SITE_MS(UPLINK_FLOWING_MS))
		return NULL;
	return pool_has_room(link) ? link : NULL;
}

void
pool_pause_sharing(void)
{
	sharing_resumes_ns = clock_now_ns() + SITE_MS(SHARING_PAUSE_MS);
}
