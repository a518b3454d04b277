/* A queue of alarms, earliest first. It allocates nothing and reads no clock. Zero-initialise both structs. */
#ifndef COMMON_ALARM_H
#define COMMON_ALARM_H

#include <stdint.h>

struct alarm {
	int64_t due_ns;
	struct alarm *child, *sibling;
	struct alarm **link;	/* the pointer to this alarm; NULL = not queued */
};

struct alarms {
	struct alarm *first;
};

/* Queues the alarm for `due_ns` (INT64_MAX = never). A queued alarm keeps the earlier of the two times. */
void alarm_set(struct alarms *alarms, struct alarm *alarm, int64_t due_ns);

/* Removes the alarm if it is queued. */
void alarm_cancel(struct alarms *alarms, struct alarm *alarm);

/* Returns the earliest time, or INT64_MAX. */
int64_t alarm_next_ns(const struct alarms *alarms);

/* Removes and returns the earliest alarm. Returns NULL if none is due at `now_ns`. */
struct alarm *alarm_take_due(struct alarms *alarms, int64_t now_ns);

#endif
