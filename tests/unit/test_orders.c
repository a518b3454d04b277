/* The queue of planned replacements, with a fake crew. */
#include "supervisor/workers/orders.h"

#include <errno.h>
#include <string.h>

#include "tests/kit/unit.h"

enum { WORKERS = 4 };

static struct child {
	char state;	/* '.' has old settings, 'n' has new ones, 'd' is down, 'x' cannot fork */
	bool wishes;
} children[WORKERS];

static struct orders *orders;
static struct child *running;
static bool stopping;
static char trace[64];
static int answers, idles, reported;

int32_t crew_count(const struct crew *crew) { (void)crew; return WORKERS; }
bool crew_stopping(const struct crew *crew) { (void)crew; return stopping; }
struct child *crew_child(const struct crew *crew, int32_t number) { (void)crew; return &children[number]; }
bool child_serving(const struct child *child) { return child->state != 'd'; }
bool child_outdated(const struct child *child) { return child->state != 'n'; }
bool child_wishes(const struct child *child) { return child->wishes; }
bool child_take_wish(struct child *child) { child->wishes = false; return true; }

static void
add_trace(long letter)
{
	trace[strlen(trace)] = (char)letter;
}

int
child_replace(struct child *child)
{
	ck_assert_ptr_null(running);
	errno = EMFILE;
	if (child->state == 'x')
		return -1;
	running = child;
	add_trace('0' + (child - children));
	return 0;
}

static void
on_progress(void *context, const struct orders_progress *progress, const struct orders_step *step)
{
	ck_assert_ptr_eq(context, trace);
	ck_assert(orders_busy(orders, NULL) == (step != NULL));
	if (step != NULL) {
		char state = children[step->worker].state;
		int error = state == 'd' ? ENOTCONN : state == 'x' ? EMFILE : stopping ? ESHUTDOWN : EBUSY;

		if (step->outcome == ORDERS_REPLACED)
			ck_assert_int_eq(step->pause_ns, 1000 + step->worker);
		else
			ck_assert_str_eq(step->why, error == EBUSY && running == NULL ? "died" : replace_refusal(error));
		reported++;
		return;
	}
	for (int32_t i = 0; i < progress->count; i++) {
		add_trace("_rsf"[progress->steps[i].outcome]);
		reported -= progress->steps[i].outcome != ORDERS_NOT_TRIED;
	}
	ck_assert_int_eq(reported, 0);
	add_trace(progress->ok ? '.' : '!');
	answers++;
}

static void
on_idle(void *context)
{
	ck_assert_ptr_eq(context, &idles);
	ck_assert_int_eq(++idles, answers);
}

static void
play_event(char event)
{
	if (event == '+' || event == '-') {
		int64_t pause_ns = 1000 + (running - children);

		running = NULL;
		add_trace(event);
		orders_note_replaced(orders, event == '+' ? NULL : "died", pause_ns);
	} else if (event == 'S') {
		stopping = true;
		orders_advance(orders);
	} else if (event >= 'a') {
		children[event - 'a'].wishes = true;
		orders_advance(orders);
	} else {
		enum orders_reason reason = event == 'A' ? ORDERS_ALL : event == 'R' ? ORDERS_RELOAD : ORDERS_ONE;

		if (orders_start(orders, reason, event - '0', on_progress, trace) != 0)
			add_trace(errno == EBUSY ? 'B' : errno == EINVAL ? 'I' : errno == ENOTCONN ? 'D' :
			    errno == EMFILE ? 'X' : errno == ESHUTDOWN ? 'S' : '?');
	}
}

/*
 * Events: a digit, A(ll) and R(eload) are orders; a to d: worker 0 to 3 asks; + and - end a replacement; S stops the broker.
 * Trace: a digit begins a replacement; a capital is a refusal. An answer has r(eplaced), s(kipped), f(ailed) or _ for each
 * step, then '.' for success or '!'.
 */
static const struct {
	const char *name, *workers, *events, *trace;
} rows[] = {
	{ "one worker is replaced", "....", "2+", "2+r." },
	{ "a failure is reported", "....", "0-", "0-f!" },
	{ "a refusal comes at once", ".dx.", "124a0S3A", "DXI0BSS" },
	{ "one order runs at a time", "....", "01AR+1+", "0BBB+r.1+r." },
	{ "all are replaced in turn", ".n..", "A++++", "0+1+2+3+rrrr." },
	{ "a failure ends the order", "....", "A+-", "0+1-rf__!" },
	{ "workers that cannot begin are skipped", "d..x", "A++", "1+2+srrs!" },
	{ "the order ends at once if all are down", "dddd", "A", "ssss!" },
	{ "a stop skips the rest", "....", "A+S+", "0+1+rrss!" },
	{ "a stop fails a waiting order at once", "....", "a1S-", "0f!-" },
	{ "freeing the queue answers the order", "....", "A+S", "0+1rsss!" },
	{ "a reload replaces only outdated workers", "n.n.", "R++", "1+3+_r_r." },
	{ "a reload ends when a fork fails", "d.x.", "R+", "1+srf_!" },
	{ "workers and orders take turns", "....", "bba3++++", "1+3+r.0+1+" },
	{ "one replacement serves order and worker", "....", "ab1++", "0+1+r." },
	{ "a waiting order can fail to begin", ".x..", "a1c++", "0+f!2+" },
	{ "a failure drops a repeated request", "....", "aa-", "0-" },
	{ "a worker that is down must wait", "d...", "a", "" },
};

START_TEST(replacements_run_one_at_a_time)
{
	memset(trace, 0, sizeof(trace));
	running = NULL;
	stopping = false;
	answers = idles = 0;
	for (int i = 0; i < WORKERS; i++)
		children[i] = (struct child){ rows[_i].workers[i], false };
	orders = orders_new(NULL, on_idle, &idles);
	for (const char *event = rows[_i].events; *event != '\0'; event++)
		play_event(*event);
	ck_assert_int_eq(idles, answers);
	orders_free(orders);
	ck_assert_msg(strcmp(trace, rows[_i].trace) == 0, "%s: got %s", rows[_i].name, trace);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("orders");
	TCase *tcase = unit_add_case(suite, "orders", UNIT_TIMEOUT_S);

	tcase_add_loop_test(tcase, replacements_run_one_at_a_time, 0, sizeof(rows) / sizeof(rows[0]));
	return unit_run(suite);
}
