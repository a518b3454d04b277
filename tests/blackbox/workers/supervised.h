/* What the test_supervisor programs share: a real logsupervisor whose workers are fake_worker.c. */
#ifndef TESTS_BLACKBOX_SUPERVISED_H
#define TESTS_BLACKBOX_SUPERVISED_H

#include <stdbool.h>
#include <sys/types.h>

#include "tests/kit/broker.h"

enum { SOON_MS = 20000 };

extern char programs[64];	/* a copy of logsupervisor, and fake_worker as logworker */
extern char fake_dir[BROKER_PATH_BYTES + 16], fake_script[128];
extern const char *const fake_environment[];
extern const struct broker_config two_workers, one_worker;

void install_programs(void);
/* For a test that spoils them: whatever becomes of it, the others have theirs. They go with the rest. */
void use_own_programs(void);
void remove_programs(void);
/* What each start of a worker does, see fake_worker.c. The broker must be prepared. */
void set_script(struct broker *broker, const char *script);
void launch(struct broker *broker, const struct broker_config *from, const char *script);
void start(struct broker *broker, const struct broker_config *config, const char *script);
void stop(struct broker *broker);
int connect_to(const struct broker *broker);
void send_text(int fd, const char *text);
/* The answer to 'i'. */
void read_identity(int fd, int *number, pid_t *pid);
int who_serves(int fd, const char *commands, pid_t *pid);
bool metric_becomes(struct broker *broker, const char *name, const char *labels, double value);
bool status_tells(const struct broker *broker, const char *text);

#endif
