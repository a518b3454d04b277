/*
 * What the files of the producer share: the producer, its topics with their partitions, its links.
 *
 *   topic.c      a record to its partition's open bundle (accumulator.h), within the limit of memory
 *   sender.c     complete bundles to their link's connection, partitions in turn; answers; bundles that come back
 *   link.c       a connection to each group of the broker's partitions: opened when needed, with back-off; lost
 *   flow.c       how fast records get through: read-ahead, and timeouts that measure silence
 *   outcome.c    outcomes to totals and callbacks
 *   producer.c   the turns in which all this happens: processing, flush, close, free
 *
 * The program's callbacks are called by outcome.c alone, when nothing else of the producer is under way; so they may do
 * anything, and lb_topic_send may let the connections work without calling anybody back.
 */
#ifndef CLIENT_LIB_PRODUCER_STATE_H
#define CLIENT_LIB_PRODUCER_STATE_H

#include <sys/queue.h>

#include "client/lib/producer/accumulator.h"
#include "client/lib/backoff.h"
#include "client/lib/codec.h"
#include "client/lib/connection/connection.h"
#include "client/lib/logbroker.h"
#include "client/lib/pool.h"
#include "client/lib/producer/bundle.h"
#include "client/lib/source.h"
#include "client/lib/producer/stopwatch.h"
#include "client/lib/connection/watch.h"

struct lb_partition {
	struct lb_topic *topic;
	int32_t number;
	enum lb_partition_status status;	/* as METADATA said last */
	struct lb_bundle_list bundles;	/* not settled, in the order of their records; the last may be open */
	struct lb_bundle *unsent;	/* the first of them that no connection has; NULL: none */
	struct lb_bundle *growing;	/* the last of them, until it is full or sent; else NULL */
	int32_t in_flight;		/* bundles that a connection has, settled ones included */
	size_t expected_bytes;		/* of the next frame: what the last one had */
	struct lb_link *home;		/* of its group, as METADATA said last */
	struct lb_link *link;		/* where it sends: not another one while something is in flight, or order is lost */
	bool paused;			/* after a refusal for lack of space, until the producer's resume_ns */
	bool ready;			/* stands in link->ready */
	TAILQ_ENTRY(lb_partition) by_turn;
};

TAILQ_HEAD(lb_partition_list, lb_partition);

struct lb_topic {
	struct lb_producer *producer;
	struct lb_topic *next;
	char name[LB_TOPIC_NAME_MAX + 1];
	size_t head_bytes;		/* of its bundles' frames */
	size_t max_record_bytes;	/* as METADATA said last */
	int32_t open_count;		/* partitions with LB_PARTITION_OPEN */
	int64_t refresh_ns;		/* when to ask for METADATA again; INT64_MAX: no need */
	int32_t next_partition;		/* round robin */
	int32_t partition_count;
	int32_t latest_count;		/* of the broker's partitions */
	struct lb_partition partitions[];
};

struct lb_link {
	struct lb_producer *producer;
	struct lb_link *next;
	int32_t group;			/* -1: of a broker that does not tell */
	struct lb_connection *connection;	/* NULL: there is none */
	bool opened;			/* the broker has answered its first METADATA requests: PRODUCE may follow */
	int asking;			/* METADATA requests that are outstanding on it */
	struct lb_topic *ask_next;	/* the topic to ask for after those; NULL: none */
	uint8_t confirmation[LB_EMPTY_METADATA_BYTES];	/* the frame of a METADATA request for no topic */
	bool silent;			/* the time of a bundle in flight has passed, and no answer has come since: nothing more is sent */
	bool mute;			/* see lb_connection_is_mute */
	int64_t mute_check_ns;		/* when to check that again */
	struct lb_watch watch;
	int in_flight;			/* bundles that the connection has */
	int given_up;			/* of these: settled, since their time has passed */
	int losses;			/* connections lost while a request was on its way, since the last answer */
	size_t to_go_bytes;		/* lb_connection_bytes_to_go at the last look */
	int64_t patient_until_ns;	/* on the stopwatch: none of its bundles expires earlier */
	struct lb_backoff backoff;
	struct lb_error failure;	/* why there is no connection; code 0: none was lost yet */
	struct lb_partition_list ready;	/* with something to send; they take turns, a bundle each */
};

struct lb_producer {
	struct lb_source source;
	struct lb_producer_options options;
	char *address;
	int epoll_fd;			/* the links' connections */
	bool closing;			/* nothing more is accepted */
	struct lb_link *links;
	struct lb_connection *spare;	/* from lb_topic_open, for the first link that connects; NULL: none */
	int64_t spare_until_ns;
	struct lb_topic *topics;
	void *topic_names;		/* a tsearch(3) tree of the topics' `name` fields */
	struct lb_accumulator accumulator;
	struct lb_bundle_list by_age;		/* all that are not settled; none expires before an older one */
	struct lb_bundle_list settled;		/* to be told in the next turn */
	struct lb_bundle_list telling;		/* in this one */
	struct lb_stopwatch stopwatch;
	int64_t await_until_ns;		/* when send_due stops waiting for new connections; 0: it has not waited */
	bool limits_silence;		/* see lb_producer_limit_silence; only then the next two are set */
	int64_t progress_ns;		/* CLOCK_MONOTONIC of the last progress on any link */
	int64_t watch_due_ns;		/* on the stopwatch */
	bool waits_for_space;		/* see lb_producer_wait_for_space; only then the next two are set */
	int32_t refused_bundles;	/* that wait for space */
	int64_t resume_ns;		/* on the stopwatch: when paused partitions send again; 0: none is paused */
	uint64_t recent_bytes;		/* charged for bundles that were answered lately, as of recent_ms */
	int64_t recent_ms;
	uint64_t bundles_begun;
	uint64_t retried;		/* see lb_producer_retried */
	size_t held_bytes;		/* charged for records that have not completed */
	struct lb_bundle_list unused;
	struct lb_pool pool;
	struct lb_totals totals;
	struct lb_error first_failure;	/* code 0: everything was acknowledged so far */
	struct lb_error unreported;	/* the first failure that neither a callback nor a flush has got; code 0: none */
};

#endif
