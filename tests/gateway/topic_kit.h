/* For the tests that read the topic "t" from a position. */
#ifndef TESTS_GATEWAY_TOPIC_KIT_H
#define TESTS_GATEWAY_TOPIC_KIT_H

#include "tests/kit/runtool.h"
#include "tests/kit/web.h"

enum { KIB = 1024, MIB = KIB * KIB };

extern const struct broker_config three;	/* a topic with three partitions */
extern struct web web;				/* holds the last answer */
extern char position[WEB_HEAD_BYTES];		/* from the last answer or event */

void start_empty(const struct broker_config *config);
/* Partition 0 gets a0, a1 and a2; partition 2 gets c0 and c1. */
void start_filled(const struct broker_config *config);
void restart_after(const char *command);
/* Resumes a held clock, and stops the broker. */
void end_test(void);

/* Later requests go to a gateway that outlives the broker. `keys` are lines that follow its [broker]. */
void start_alone(struct run *alone, const char *keys);
void stop_alone(struct run *alone);

const char *format_text(const char *format, ...) __attribute__((format(printf, 1, 2)));
const char *make_record(char letter, size_t bytes);
void append_text(int partition, const char *text);
void keep_position(const struct web *from);

/* These three functions return the body of the answer. */
const char *expect_request(const char *line, int status);
const char *read_topic(const char *parameters, int status);
const char *read_further(const char *parameters, int status);

/* Gets /topics/t/TARGET. `text` is the whole body after 200, else a part. */
void expect_body(const char *target, int status, const char *text);
void expect_text(const char *text, const char *part);

/* Skips other events until one has that name and contains `part`. No records may be skipped. */
void await_event(struct web *stream, const char *name, const char *part);

#endif
