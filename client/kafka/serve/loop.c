#include "client/kafka/serve/loop.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>

#include "client/kafka/options.h"

struct wakeup {
	void (*callback)(void *);
	void *argument;
};

struct event_base *loop_base;

static _Noreturn void
exit_for(const char *action, int error)
{
	log_error("cannot %s: %s", action, strerror(error));
	_Exit(KAFKA_EXIT_INTERNAL);
}

void *
loop_check(void *allocated)
{
	if (allocated == NULL)
		exit_for("continue", errno);
	return allocated;
}

void
loop_open(void)
{
	struct event_config *config = loop_check(event_config_new());

	event_config_require_features(config, EV_FEATURE_ET);
	event_config_set_flag(config, EVENT_BASE_FLAG_IGNORE_ENV);
	loop_base = loop_check(event_base_new_with_config(config));
	event_config_free(config);
}

static void
on_timer(evutil_socket_t fd, short what, void *callback)
{
	(void)fd, (void)what;
	(*(void (**)(void))callback)();
}

void
loop_repeat(void (*callback)(void), int interval_ms)
{
	struct timeval interval = { interval_ms / 1000, interval_ms % 1000 * 1000 };
	void (**copy)(void) = loop_check(malloc(sizeof(*copy)));

	*copy = callback;
	event_add(loop_check(event_new(loop_base, -1, EV_PERSIST, on_timer, copy)), &interval);
}

static void
on_wakeup(evutil_socket_t fd, short what, void *argument)
{
	struct wakeup *wakeup = argument;
	eventfd_t count;

	(void)what;
	if (eventfd_read(fd, &count) == 0)
		wakeup->callback(wakeup->argument);
}

int
loop_add_wakeup(void (*callback)(void *), void *argument)
{
	struct wakeup *wakeup = loop_check(malloc(sizeof(*wakeup)));
	int fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);

	*wakeup = (struct wakeup){ callback, argument };
	if (fd < 0 || event_add(loop_check(event_new(loop_base, fd, EV_READ | EV_PERSIST, on_wakeup, wakeup)), NULL) != 0)
		exit_for("create an eventfd", errno);
	return fd;
}

static void *
run_job(void *argument)
{
	struct loop_job *job = argument;

	job->run();
	eventfd_write(job->wake_fd, 1);
	return NULL;
}

static void
finish_job(void *argument)
{
	struct loop_job *job = argument;

	pthread_join(job->thread, NULL);
	job->running = false;
	job->finish();
}

void
loop_init_job(struct loop_job *job, void (*run)(void), void (*finish)(void))
{
	*job = (struct loop_job){ .run = run, .finish = finish, .wake_fd = loop_add_wakeup(finish_job, job) };
}

void
loop_start_job(struct loop_job *job)
{
	int error = job->running ? 0 : pthread_create(&job->thread, NULL, run_job, job);

	if (error != 0)
		exit_for("start a thread", error);
	job->running = true;
}

bool
loop_wait(struct waiter *waiter, struct waiters *list)
{
	if (waiter->list == list)
		return false;
	if (waiter->list != NULL)
		TAILQ_REMOVE(waiter->list, waiter, entry);
	if (list != NULL)
		TAILQ_INSERT_TAIL(list, waiter, entry);
	waiter->list = list;
	return false;
}

void
loop_wake(struct waiter *waiter)
{
	event_active(waiter->event, EV_READ, 0);
}

void
loop_wake_all(struct waiters *list)
{
	for (struct waiter *waiter; (waiter = TAILQ_FIRST(list)) != NULL;) {
		loop_wait(waiter, NULL);
		loop_wake(waiter);
	}
}
