/* See supervised.h. */
#include "tests/blackbox/workers/supervised.h"

#include <check.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "tests/kit/wire.h"

char programs[64];
char fake_dir[BROKER_PATH_BYTES + 16], fake_script[128];
const char *const fake_environment[] = { fake_dir, fake_script, NULL };

static void
copy_program(const char *from, const char *name)
{
	char source[BROKER_PATH_BYTES], target[BROKER_PATH_BYTES], command[3 * BROKER_PATH_BYTES];

	broker_build_path(from, source, sizeof(source));
	snprintf(target, sizeof(target), "%s/%s", programs, name);
	snprintf(command, sizeof(command), "cp '%s' '%s'", source, target);
	ck_assert_int_eq(system(command), 0);
}

void
install_programs(void)
{
	strcpy(programs, "/tmp/lb-fake-XXXXXX");
	ck_assert_ptr_nonnull(mkdtemp(programs));
	chmod(programs, 0755);
	copy_program("logsupervisor", "logsupervisor");
	copy_program(getenv("LOGBROKER_BUILD") != NULL ? "tests/blackbox/workers/fake_worker" : "fake_worker", "logworker");
	setenv("LOGBROKER_BUILD", programs, 1);
}

void
use_own_programs(void)
{
	char own[sizeof(programs)], command[4 * sizeof(programs)];

	ck_assert_int_lt(snprintf(own, sizeof(own), "%s/XXXXXX", programs), (int)sizeof(own));
	ck_assert_ptr_nonnull(mkdtemp(own));
	snprintf(command, sizeof(command), "cp -p '%s/logsupervisor' '%s/logworker' '%s'", programs, programs, own);
	ck_assert_int_eq(system(command), 0);
	memcpy(programs, own, sizeof(programs));
	setenv("LOGBROKER_BUILD", programs, 1);
}

static int
remove_entry(const char *path, const struct stat *st, int type, struct FTW *place)
{
	(void)st;
	(void)type;
	(void)place;
	return remove(path);
}

void
remove_programs(void)
{
	nftw(programs, remove_entry, 16, FTW_DEPTH | FTW_PHYS);
}

void
set_script(struct broker *broker, const char *script)
{
	snprintf(fake_dir, sizeof(fake_dir), "FAKE_DIR=%s", broker->directory);
	snprintf(fake_script, sizeof(fake_script), "FAKE_SCRIPT=%s", script);
}

void
launch(struct broker *broker, const struct broker_config *from, const char *script)
{
	struct broker_config config = *from;

	config.environment = fake_environment;
	broker_prepare(broker, &config);
	broker->workers_may_die = true;
	set_script(broker, script);
	broker_launch(broker);
}

void
start(struct broker *broker, const struct broker_config *config, const char *script)
{
	launch(broker, config, script);
	broker_wait_ready(broker);
	broker->workers_may_die = true;
}

void
stop(struct broker *broker)
{
	broker_stop(broker);
	broker_end(broker);
}

int
connect_to(const struct broker *broker)
{
	int fd = wire_connect_tcp(broker->port);

	ck_assert_int_ge(fd, 0);
	return fd;
}

void
send_text(int fd, const char *text)
{
	ck_assert_int_eq(wire_send(fd, text, strlen(text)), 0);
}

void
read_identity(int fd, int *number, pid_t *pid)
{
	char line[64];
	size_t length = 0;

	do {
		ck_assert_int_eq(wire_receive(fd, line + length, 1, SOON_MS), 1);
		length++;
	} while (line[length - 1] != '\n' && length < sizeof(line) - 1);
	line[length] = '\0';
	ck_assert_int_eq(sscanf(line, "%d %d", number, pid), 2);
}

int
who_serves(int fd, const char *commands, pid_t *pid)
{
	pid_t ignored;
	int number;

	send_text(fd, commands);
	read_identity(fd, &number, pid != NULL ? pid : &ignored);
	return number;
}

bool
metric_becomes(struct broker *broker, const char *name, const char *labels, double value)
{
	return broker_wait_metric(broker, name, labels, value, SOON_MS);
}

struct told {
	const struct broker *broker;
	const char *text;
};

static bool
is_told(void *with)
{
	const struct told *told = with;
	int status;
	char *body = broker_http_poll(told->broker, "/status.json", &status);
	bool found = body != NULL && strstr(body, told->text) != NULL;

	free(body);
	return found;
}

bool
status_tells(const struct broker *broker, const char *text)
{
	struct told told = { broker, text };

	return broker_wait(is_told, &told, SOON_MS);
}

const struct broker_config two_workers = { .topics = "t = 4\n", .workers = 2 };
const struct broker_config one_worker = { .workers = 1 };
