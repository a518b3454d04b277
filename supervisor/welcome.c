/* Prints the commands to try with --dev; see welcome.h. */
#include "supervisor/welcome.h"

#include <ctype.h>
#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

bool
welcome_is_plain(const char *path)
{
	for (; *path != '\0'; path++)
		if (!isalnum((unsigned char)*path) && strchr("/._-", *path) == NULL)
			return false;
	return true;
}

void
welcome_put_text(FILE *to, const char *text)
{
	for (; *text != '\0'; text++)
		fputc(iscntrl((unsigned char)*text) ? '?' : *text, to);
}

/* Returns the logbroker of this build or prefix; its bare name if every shell finds it. `path` has PATH_MAX bytes. */
static const char *
find_tool(char *path)
{
	static const char *const places[] = { "logbroker", "../bin/logbroker" };
	char self[PATH_MAX], candidate[PATH_MAX];
	const char *directory = realpath("/proc/self/exe", self) != NULL ? dirname(self) : NULL;

	for (size_t i = 0; directory != NULL && i < sizeof(places) / sizeof(places[0]); i++) {
		if (snprintf(candidate, sizeof(candidate), "%s/%s", directory, places[i]) >= PATH_MAX ||
		    realpath(candidate, path) == NULL || access(path, X_OK) != 0)
			continue;
		if (strcmp(path, "/usr/bin/logbroker") != 0 && strcmp(path, "/usr/local/bin/logbroker") != 0)
			return path;
	}
	return "logbroker";
}

static void
begin_command(const char *input, const char *tool)
{
	const char *quote = welcome_is_plain(tool) ? "" : "'";

	printf("  %s%s", input, quote);
	for (; *tool != '\0'; tool++) {
		if (*tool == '\'')
			fputs("'\\'", stdout);
		putchar(*tool);
	}
	printf("%s ", quote);
}

static const struct settings_topic *
find_first_topic(const struct settings *settings)
{
	const struct settings_topic *first = settings->topics;

	for (int32_t i = 1; i < settings->topic_count; i++)
		if (settings->topics[i].line < first->line)
			first = &settings->topics[i];
	return first;
}

static bool
holds_json(const struct settings_topic *topic)
{
	return strcmp(topic->content_type, "application/json") == 0;
}

/* Each command names this broker, so that a line pasted alone cannot reach the installed service. */
static void
print_commands(const struct settings *settings, const char *address)
{
	char path[PATH_MAX];
	const struct settings_topic *first = find_first_topic(settings);
	const char *tool = find_tool(path), *topic = first->name, *dashes = topic[0] == '-' ? "-- " : "";

	begin_command(holds_json(first) ? "echo '{\"hello\":1}' | " : "echo hello | ", tool);
	printf("-b %s produce %s%s\n", address, dashes, topic);
	begin_command("", tool);
	printf("-b %s consume %s%s\n", address, dashes, topic);
	begin_command("", tool);
	printf("-b %s topics\n", address);
	begin_command("", tool);
	printf("--control %s status\n", settings->control);
}

static void
print_curl(const struct settings_topic *topic, const char *gateway)
{
	const char *body = holds_json(topic) ? "[{\"hello\":2},{\"hello\":3}]" : "hello over HTTP";

	printf("\nOr over HTTP:\n\n  curl --data-binary '%s' http://%s/topics/%s\n", body, gateway, topic->name);
	printf("  curl -f http://%s/topics/%s/records\n", gateway, topic->name);
}

void
welcome_print(const struct settings *settings, const char *directory, const char *address, const char *http, const char *gateway)
{
	printf("\nA temporary broker is running. Try it in another terminal:\n\n");
	print_commands(settings, address);
	if (gateway != NULL)
		print_curl(find_first_topic(settings), gateway);
	printf("\nTo leave out -b and --control:\n\n  export LOGBROKER_ADDR=%s LOGBROKER_CONTROL=%s\n", address, settings->control);
	printf("\nLive page: http://%s/\nCtrl-C stops the broker and deletes its data in ", http);
	welcome_put_text(stdout, directory);
	putchar('\n');
	fflush(stdout);
}
