/*
 * The event loop of bench. It sleeps on a timerfd, because epoll's milliseconds are too coarse for a schedule.
 */
#include "client/tool/bench/trial.h"

#include <sys/epoll.h>
#include <sys/param.h>
#include <sys/random.h>
#include <sys/timerfd.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/tool/cli/verb.h"
#include "common/clock.h"

enum { EVENTS_MAX = 256 };

static void
fail_with_errno(struct trial *trial, const char *action)
{
	if (trial->exit_code != TOOL_DONE)
		return;
	tool_say("bench: cannot %s: %s", action, tool_explain(errno));
	trial->exit_code = TOOL_INTERNAL;
}

void
trial_fail(struct trial *trial, const struct lb_error *error)
{
	if (trial->exit_code != TOOL_DONE || error->code == LB_CLOSED)
		return;
	trial->exit_code = verb_report_failure(&trial->plan->options, error);
	if (trial->exit_code == TOOL_UNREACHABLE && trial->sent_records + trial->tally.records > 0)
		trial->exit_code = TOOL_PARTLY;
	if (trial->sent_records > 0 && plan_count_request_bytes(&trial->plan->options) > trial->plan->max_record_bytes)
		tool_say("the requests may exceed max_frame_bytes in broker.ini; lower --batch-records");
}

void *
trial_allocate(struct trial *trial, size_t count, size_t bytes)
{
	void *memory = calloc(MAX(count, 1), bytes);

	if (memory == NULL)
		fail_with_errno(trial, "allocate buffers");
	return memory;
}

bool
trial_may_continue(const struct trial *trial)
{
	return trial->exit_code == TOOL_DONE && !tool_stopped();
}

static void
watch_fd(struct trial *trial, int operation, int fd, uint32_t events, struct trial_source *entry)
{
	if (epoll_ctl(trial->epoll_fd, operation, fd, &(struct epoll_event){ events, { .ptr = entry } }) != 0)
		fail_with_errno(trial, "watch a descriptor");
}

void
trial_open(struct trial *trial, const struct plan *plan)
{
	*trial = (struct trial){ .plan = plan, .epoll_fd = epoll_create1(EPOLL_CLOEXEC),
		.timer_fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC) };
	if (trial->epoll_fd < 0 || trial->timer_fd < 0 || tool_catch_stop() != 0 ||
	    getrandom(&trial->tag, sizeof(trial->tag), 0) < 0)
		fail_with_errno(trial, "start");
	watch_fd(trial, EPOLL_CTL_ADD, trial->timer_fd, EPOLLIN, NULL);
	watch_fd(trial, EPOLL_CTL_ADD, tool_stop_fd(), EPOLLIN, NULL);
}

void
trial_close(struct trial *trial)
{
	close(trial->epoll_fd);
	close(trial->timer_fd);
}

static void
note_wants(struct trial *trial, struct trial_source *entry)
{
	struct lb_wants wants = lb_source_wants(entry->source);

	if (wants.fd < 0)
		trial_fail(trial, &(struct lb_error){ .code = LB_LOST, .text = "the broker closed a connection; see its log" });
	else if (wants.events != entry->events)
		watch_fd(trial, entry->events == 0 ? EPOLL_CTL_ADD : EPOLL_CTL_MOD, wants.fd, (uint32_t)wants.events, entry);
	entry->events = wants.events;
	entry->due_ns = wants.timeout_ms < 0 ? INT64_MAX : clock_now_ns() + wants.timeout_ms * (int64_t)CLOCK_NS_PER_MS;
	trial->due_ns = MIN(trial->due_ns, entry->due_ns);
}

void
trial_add_source(struct trial *trial, struct trial_source *entry, struct lb_source *source)
{
	*entry = (struct trial_source){ .source = source };
	SLIST_INSERT_HEAD(&trial->sources, entry, link);
	note_wants(trial, entry);
}

void
trial_process_source(struct trial *trial, struct trial_source *entry)
{
	lb_source_process(entry->source);
	note_wants(trial, entry);
}

static void
process_due_sources(struct trial *trial, int64_t now_ns)
{
	struct trial_source *entry;

	trial->due_ns = INT64_MAX;
	SLIST_FOREACH(entry, &trial->sources, link) {
		if (entry->due_ns <= now_ns)
			trial_process_source(trial, entry);
		trial->due_ns = MIN(trial->due_ns, entry->due_ns);
	}
}

/* Setting the timer also clears its last expiry, so the loop never has to read timer_fd. */
static void
arm_timer(struct trial *trial, int64_t at_ns)
{
	struct itimerspec at = { .it_value = { (time_t)(at_ns / CLOCK_NS_PER_S), (long)(at_ns % CLOCK_NS_PER_S) } };

	if (at_ns != trial->armed_ns && timerfd_settime(trial->timer_fd, TFD_TIMER_ABSTIME, &at, NULL) != 0)
		fail_with_errno(trial, "set a timer");
	trial->armed_ns = at_ns;
}

void
trial_turn(struct trial *trial, int64_t until_ns)
{
	struct epoll_event events[EVENTS_MAX];
	int64_t now_ns = clock_now_ns(), wake_ns = MIN(until_ns, trial->due_ns);
	int count;

	if (wake_ns > now_ns)
		arm_timer(trial, wake_ns);
	if (!trial_may_continue(trial))
		return;
	count = epoll_wait(trial->epoll_fd, events, EVENTS_MAX, wake_ns > now_ns ? -1 : 0);
	for (int i = 0; i < count; i++) {
		if (events[i].data.ptr != NULL)
			trial_process_source(trial, events[i].data.ptr);
	}
	if (trial->due_ns <= now_ns)
		process_due_sources(trial, now_ns);
}
