/* The event loop: lists of waiting connections, and threads for blocking calls. Running out of memory ends the process. */
#ifndef CLIENT_KAFKA_SERVE_LOOP_H
#define CLIENT_KAFKA_SERVE_LOOP_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include <event2/event.h>

#include "common/clock.h"
#include "common/log.h"

#define MS(count) ((int64_t)(count) * CLOCK_NS_PER_MS)
enum { KIB = 1024, MIB = 1024 * KIB };

TAILQ_HEAD(waiters, waiter);

/* A connection that can wait. It is in at most one list, and leaves that list when the list is woken. */
struct waiter {
	struct event *event;
	struct waiters *list;
	TAILQ_ENTRY(waiter) entry;
};

struct loop_job {
	void (*run)(void);	/* runs on another thread */
	void (*finish)(void);	/* runs in the event loop after `run` returns */
	bool running;
	int wake_fd;
	pthread_t thread;
};

extern struct event_base *loop_base;

void loop_open(void);
/* Exits if `allocated` is NULL. */
void *loop_check(void *allocated) __attribute__((returns_nonnull));
void loop_repeat(void (*callback)(void), int interval_ms);
/* Returns an eventfd. After any thread writes to it, the loop calls `callback`. */
int loop_add_wakeup(void (*callback)(void *), void *argument);
void loop_init_job(struct loop_job *job, void (*run)(void), void (*finish)(void));
/* Does nothing while the job is running. */
void loop_start_job(struct loop_job *job);

/* A NULL list ends the wait. Returns false, so that a request can `return loop_wait(...)`. */
bool loop_wait(struct waiter *waiter, struct waiters *list);
void loop_wake(struct waiter *waiter);
void loop_wake_all(struct waiters *list);

#endif
