/* Creates and removes the files of --dev; see dev.h. */
#include "supervisor/dev.h"

#include <sys/stat.h>

#include <errno.h>
#include <ftw.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <event2/event.h>

#include "common/config/address.h"
#include "common/config/values.h"
#include "common/container.h"
#include "common/log.h"
#include "common/number.h"
#include "common/topics.h"
#include "supervisor/welcome.h"

enum { OPEN_DIRECTORIES = 8 };

/* Returns the N of TOPIC[=N], or 0 if it is invalid. */
static long
count_partitions(const char *argument)
{
	const char *equals = strchr(argument, '=');
	int64_t count = equals == NULL ? 1 : number_parse(equals + 1, TOPICS_PARTITIONS_MAX);

	return count < 0 ? 0 : (long)count;
}

static const char *
find_mistake(char *const *topics, int index)
{
	size_t length = strcspn(topics[index], "=");

	if (!codec_topic_name_valid(topics[index], length))
		return "a topic name has 1 to 249 characters from A-Z a-z 0-9 . _ - and is neither '.' nor '..'";
	if (count_partitions(topics[index]) == 0)
		return "the number of partitions must be 1 to 99999, as in orders=4";
	for (int i = 0; i < index; i++)
		if (strcspn(topics[i], "=") == length && memcmp(topics[i], topics[index], length) == 0)
			return "the topic is named twice; remove one";
	return NULL;
}

static int
refuse_argument(const char *option, const char *argument, const char *mistake)
{
	fprintf(stderr, "logsupervisor: %s '", option);
	welcome_put_text(stderr, argument);
	fprintf(stderr, "': %s\n", mistake);
	return -1;
}

static int
check_topics(char *const *topics)
{
	for (int i = 0; topics[i] != NULL; i++) {
		const char *mistake = find_mistake(topics, i);

		if (mistake != NULL)
			return refuse_argument("--dev", topics[i], mistake);
	}
	return 0;
}

/* Accepts one TCP address, without characters that have a meaning in broker.ini. */
static int
check_address(const char *option, const char *text)
{
	static const char allowed[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-:[]%";
	struct settings_address address;
	bool valid;

	if (text == NULL)
		return 0;
	valid = address_parse(text, strlen(text), &address) == NULL && address.path == NULL && text[strspn(text, allowed)] == '\0';
	free(address.text);
	return valid ? 0 : refuse_argument(option, text, "write one HOST:PORT, such as 127.0.0.1:9092 or [::1]:9092");
}

/* Both addresses are valid or NULL. */
static int
check_pair(const char *option, const char *text, const char *other)
{
	struct settings_address a = { 0 }, b = { 0 };
	bool collide = text != NULL && other != NULL && address_parse(text, strlen(text), &a) == NULL &&
	    address_parse(other, strlen(other), &b) == NULL && address_collides(&a, &b);

	free(a.text);
	free(b.text);
	return collide ?
	    refuse_argument(option, text, "the address is given twice; --listen, --http and --gateway each need a port") : 0;
}

/* The pipes of Node.js are sockets. */
static bool
is_input_a_pipe(void)
{
	struct stat status;

	return fstat(STDIN_FILENO, &status) == 0 && (S_ISFIFO(status.st_mode) || S_ISSOCK(status.st_mode));
}

static int
check_arguments(const struct options *options, bool with_gateway)
{
	/*
	 * Check the addresses first. If an option lacks its value, it consumes the next option, and the value of that option then
	 * looks like a topic.
	 */
	if (check_address("--listen", options->listen) != 0 || check_address("--http", options->http) != 0 ||
	    check_address("--gateway", options->gateway) != 0 || check_topics(options->topics) != 0)
		return -1;
	if (check_pair("--http", options->http, options->listen) != 0 ||
	    check_pair("--gateway", options->gateway, options->listen) != 0 ||
	    check_pair("--gateway", options->gateway, options->http) != 0)
		return -1;
	if (options->gateway != NULL && !with_gateway)
		return refuse_argument("--gateway", options->gateway, "loggateway is missing; install it, or leave out the option");
	if (options->attached && !is_input_a_pipe()) {
		fputs("logsupervisor: --attached needs a pipe as standard input\n", stderr);
		return -1;
	}
	return 0;
}

static const char *
choose_address(const char *given)
{
	return given != NULL ? given : "127.0.0.1:0";
}

static int
make_directory(struct dev *dev, const char *parent)
{
	char resolved[PATH_MAX], path[PATH_MAX];

	if (realpath(parent, resolved) == NULL)
		return -1;
	errno = ENAMETOOLONG;
	if (snprintf(path, sizeof(path), "%s/logbroker-dev.XXXXXX", resolved) >= PATH_MAX || mkdtemp(path) == NULL)
		return -1;
	memcpy(dev->directory, path, strlen(path) + 1);
	return chdir(path);
}

/* A path that is too long for a socket, or needs quotes in broker.ini and the ready line, goes through /proc. */
static void
put_control(FILE *file, const char *directory)
{
	static const char name[] = "/control.sock";

	if (welcome_is_plain(directory) && strlen(directory) + strlen(name) <= VALUE_SOCKET_PATH_MAX)
		fprintf(file, "control = %s%s\n", directory, name);
	else
		fprintf(file, "control = /proc/%ld/cwd%s\n", (long)getpid(), name);
}

static int
write_config(const struct dev *dev, const struct options *options, bool with_gateway)
{
	FILE *file = fopen(options->config, "wxe");
	bool failed;

	if (file == NULL)
		return -1;
	fprintf(file, "[broker]\nlisten = %s\nhttp = %s\n", choose_address(options->listen), choose_address(options->http));
	fputs("data_dir = data\nlog_level = warning\nshow_readers = yes\n", file);
	put_control(file, dev->directory);
	if (with_gateway)
		fprintf(file, "\n[gateway]\nlisten = %s\n", choose_address(options->gateway));
	/* The data is deleted at the end, so no append waits for the disk. */
	fputs("\n[log]\nvisibility = written\n", file);
	if (options->json)
		fputs("content_type = application/json\n", file);
	fputs("\n[topics]\n", file);
	if (options->topics[0] == NULL)
		fputs("events = 1\n", file);
	for (char *const *topic = options->topics; *topic != NULL; topic++)
		fprintf(file, "%.*s = %ld\n", (int)strcspn(*topic, "="), *topic, count_partitions(*topic));
	failed = ferror(file) != 0;
	return fclose(file) != 0 || failed ? -1 : 0;
}

int
dev_begin(struct dev *dev, struct options *options, bool with_gateway)
{
	const char *parent = getenv("TMPDIR");

	if (check_arguments(options, with_gateway) != 0)
		return OPTIONS_EXIT_USAGE;
	if (parent == NULL || parent[0] == '\0')
		parent = "/tmp";
	/* A socket from systemd could listen beyond loopback. */
	unsetenv("LISTEN_PID");
	/* A test starts this broker, so NOTIFY_SOCKET belongs to the test's service unless there is a sign to the contrary. */
	if (getenv("SYSTEMD_EXEC_PID") == nullptr && !container_is_main_process())
		unsetenv("NOTIFY_SOCKET");
	options->config = "broker.ini";
	dev->is_attached = options->attached;
	if (make_directory(dev, parent) == 0 && write_config(dev, options, with_gateway) == 0)
		return 0;
	log_error("cannot create temporary files in %s: %s; set TMPDIR to a writable directory", parent, strerror(errno));
	return EXIT_FAILURE;
}

static void
on_input(evutil_socket_t descriptor, short, void *base)
{
	char ignored[BUFSIZ];

	if (read(descriptor, ignored, sizeof(ignored)) <= 0 ||
	    event_base_once(base, descriptor, EV_READ, on_input, base, nullptr) != 0)
		raise(SIGTERM);
}

int
dev_watch_input(const struct dev *dev, struct event_base *base)
{
	return dev->is_attached ? event_base_once(base, STDIN_FILENO, EV_READ, on_input, base, nullptr) : 0;
}

static int
remove_entry(const char *path, const struct stat *status, int type, struct FTW *place)
{
	(void)status;
	(void)type;
	(void)place;
	return remove(path) == 0 || errno == ENOENT ? 0 : -1;
}

int
dev_end(const struct dev *dev)
{
	if (dev->directory[0] == '\0')
		return 0;
	if (nftw(dev->directory, remove_entry, OPEN_DIRECTORIES, FTW_DEPTH | FTW_PHYS) == 0 || errno == ENOENT)
		return 0;
	log_error("cannot remove %s: %s; remove it by hand", dev->directory, strerror(errno));
	return -1;
}
