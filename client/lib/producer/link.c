/*
 * Connections that come and go: see link.h.
 */
#include "client/lib/producer/link.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/param.h>

#include "client/lib/error.h"
#include "client/lib/producer/groups.h"
#include "common/clock.h"

enum {
	MEMORY_RETRY_MS = 10,	/* what could be sent and was not had no memory for its operation */
	UNCONFIRMED_MANY = 256,	/* requests with ack none: the broker is behind */
	SPARE_MS = 1000,	/* after that, its metadata is too old */
	LOCAL_ANSWER_MS = 10,	/* for all links that connect together */
	MUTE_CHECK_NS = CLOCK_NS_PER_S / 2,
};

void
lb_link_drop(struct lb_link *link)
{
	struct lb_connection *connection = link->connection;

	link->connection = NULL;
	link->opened = false;
	link->silent = link->mute = false;
	link->ask_next = NULL;
	lb_watch_end(&link->watch);
	lb_connection_free(connection);
}

static void
lose(struct lb_link *link, int64_t now_ns)
{
	link->losses += link->to_go_bytes > 0;
	link->to_go_bytes = 0;
	lb_backoff_failed(&link->backoff, now_ns);
	lb_link_drop(link);
}

void
lb_link_process(struct lb_link *link, int64_t now_ns)
{
	const struct lb_error *failure;

	if (link->connection == NULL)
		return;
	lb_source_process(lb_connection_source(link->connection));
	failure = lb_connection_failure(link->connection);
	if (failure == NULL && lb_watch_follow(&link->watch, link->connection, link))
		return;
	if (failure != NULL)
		link->failure = *failure;
	else
		lb_error_set(&link->failure, LB_NO_MEMORY, NULL, -1, -1, "%s: epoll_ctl: %s", link->producer->address,
		    strerror(errno));
	lose(link, now_ns);
}

/*
 * A broker on this machine accepts at once and answers in microseconds. Waiting for that lets the first records leave in the
 * call that connects, which programs rely on that call the library only now and then.
 */
static void
await_local_broker(struct lb_link *link, int64_t now_ns)
{
	struct lb_producer *producer = link->producer;
	int left_ms;

	if (producer->await_until_ns == 0)
		producer->await_until_ns = clock_now_ns() + LOCAL_ANSWER_MS * (int64_t)CLOCK_NS_PER_MS;
	while (link->connection != NULL && lb_connection_is_open(link->connection) && link->asking > 0 &&
	    (left_ms = lb_wait_ms(producer->await_until_ns, clock_now_ns())) > 0) {
		lb_wait_for(lb_connection_source(link->connection), left_ms);
		lb_link_process(link, now_ns);
	}
}

static bool
serves_topic(const struct lb_link *link, const struct lb_topic *topic)
{
	for (int32_t i = 0; i < topic->partition_count; i++)
		if (topic->partitions[i].home == link)
			return true;
	return false;
}

int64_t
lb_link_find_progress(void *producer)
{
	int64_t last_ns = 0;

	for (struct lb_link *link = ((struct lb_producer *)producer)->links; link != NULL; link = link->next)
		if (link->in_flight > 0 && link->connection != NULL)
			last_ns = MAX(last_ns, lb_connection_progress_ns(link->connection));
	return last_ns;
}

void
lb_link_keep_spare(struct lb_producer *producer, struct lb_connection *connection)
{
	lb_connection_free(producer->spare);
	producer->spare = connection;
	producer->spare_until_ns = clock_now_ns() + SPARE_MS * (int64_t)CLOCK_NS_PER_MS;
	lb_source_changed(&producer->source);
}

/* Saves two round trips. Returns false if there is none, or the broker has closed it. */
static bool
take_spare(struct lb_link *link, int64_t now_ns)
{
	link->connection = link->producer->spare;
	link->producer->spare = NULL;
	link->opened = link->connection != NULL;
	lb_link_process(link, now_ns);
	return link->opened;
}

static void
begin_to_connect(struct lb_link *link, int64_t now_ns)
{
	if (lb_connection_open(&link->connection, link->producer->address, NULL, &link->failure) == LB_OK) {
		lb_connection_share_link(link->connection, lb_link_find_progress, link->producer);
		/* This asks for the closing frame. Also, a restarted broker may have other groups. */
		for (const struct lb_topic *topic = link->producer->topics; topic != NULL; topic = topic->next)
			if (serves_topic(link, topic))
				lb_groups_ask(link, topic);
		/* It may have failed already, with nothing to wait for. */
		lb_link_process(link, now_ns);
		await_local_broker(link, now_ns);
		if (link->connection != NULL && link->asking == 0 && !link->opened)
			lb_link_give_up(link, now_ns);
		return;
	}
	link->connection = NULL;
	lb_backoff_failed(&link->backoff, now_ns);
}

enum lb_frame_kind
lb_link_frame_kind(const struct lb_link *link)
{
	if (link->producer->options.ack != LB_ACK_NONE)
		return LB_FRAME_PRODUCE;
	return lb_connection_expects_closing(link->connection) ? LB_FRAME_UNCONFIRMED : LB_FRAME_UNANSWERED;
}

/* The socket would take thousands of tiny requests, and each costs the broker a write. */
static bool
should_grow_next(const struct lb_link *link)
{
	const struct lb_partition *next = TAILQ_FIRST(&link->ready);

	return link->in_flight >= UNCONFIRMED_MANY && next != NULL && next->in_flight > 0 && next->unsent == next->growing;
}

/* The option in_flight does not limit requests with ack none. They wait only while the broker is behind. */
static bool
has_room(const struct lb_link *link)
{
	return link->in_flight < link->producer->options.in_flight ||
	    (lb_link_frame_kind(link) == LB_FRAME_UNCONFIRMED && (link->watch.events & POLLOUT) == 0 && !should_grow_next(link));
}

bool
lb_link_is_full(const struct lb_link *link)
{
	return link->opened && !has_room(link);
}

bool
lb_link_usable(struct lb_link *link, int64_t now_ns)
{
	if (link->connection == NULL && now_ns >= link->backoff.due_ns && !take_spare(link, now_ns))
		begin_to_connect(link, now_ns);
	/* The first answers may have moved all its partitions to other links. */
	return link->opened && !link->silent && has_room(link) && !TAILQ_EMPTY(&link->ready);
}

void
lb_link_give_up(struct lb_link *link, int64_t now_ns)
{
	lb_error_set(&link->failure, LB_TIMED_OUT, NULL, -1, -1, "%s: no answer", link->producer->address);
	lose(link, now_ns);
}

void
lb_link_replace_mute(struct lb_link *link, int64_t now_ns)
{
	if (link->connection == NULL || now_ns < link->mute_check_ns)
		return;
	link->mute_check_ns = now_ns + MUTE_CHECK_NS;
	link->mute = lb_connection_is_mute(link->connection, now_ns);
	if (!link->mute || (link->in_flight > 0 && !link->producer->options.at_least_once))
		return;
	if (link->in_flight > 0)
		lb_connection_discard_unsent(link->connection);
	lb_link_give_up(link, now_ns);
}

int
lb_link_timeout_ms(const struct lb_link *link, int64_t now_ns)
{
	bool waiting = !TAILQ_EMPTY(&link->ready);

	if (link->connection == NULL)
		return waiting ? lb_wait_ms(link->backoff.due_ns, now_ns) : -1;
	if ((waiting && link->opened && !link->silent && has_room(link)) || (link->ask_next != NULL && link->asking == 0))
		return MEMORY_RETRY_MS;
	return lb_source_wants(lb_connection_source(link->connection)).timeout_ms;
}
