/*
 * `logbroker clients`: who reads and writes which partition. The supervisor sends plain rows in small parts, so that it stays free
 * for other work. Sorting, names and formatting are done here. The broker's sandbox could not read other users' command names.
 * With --summary, the supervisor sends sums that are already sorted.
 */
#include <fcntl.h>
#include <inttypes.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/shared/text.h"
#include "client/tool/cli/control.h"
#include "client/tool/cli/verb.h"

enum { HTTP_OK = 200, LINE_BYTES = 512, NAME_BYTES = 64 };

struct row {
	char role[8], topic[LB_TOPIC_NAME_MAX + 1], protocol[8], peer[NAME_BYTES], reader[NAME_BYTES];
	int partition, pid;
	int partitions, topic_partitions;		/* only in a summary */
	int64_t connection, position, lag, idle_ms;	/* a writer has -1 as position and lag */
	double records_per_s;
	bool overtaken, gone, stuck;
};

struct listing {
	struct row *rows;
	size_t count, capacity;
	int64_t next;		/* where the next part begins; -1: there is none */
	bool is_summary, incomplete;
	bool shares_pids;	/* the broker's process IDs are valid here */
};

/* An empty string means that the name is unknown. */
struct names {
	int64_t uid;		/* -1 on TCP */
	char user[NAME_BYTES], command[NAME_BYTES];
};

/* ---- Asking ---- */

static int
add_row(struct listing *listing, const struct row *row)
{
	if (listing->count == listing->capacity) {
		size_t capacity = MAX(listing->capacity * 2, 64);
		struct row *rows = reallocarray(listing->rows, capacity, sizeof(*rows));

		if (rows == NULL) {
			tool_say("out of memory");
			return TOOL_INTERNAL;
		}
		listing->rows = rows;
		listing->capacity = capacity;
	}
	listing->rows[listing->count++] = *row;
	return TOOL_DONE;
}

/* Returns false if the line is no row. */
static bool
parse_row(const char *line, bool is_summary, struct row *row)
{
	char mark[16] = "";
	bool is_row;

	_Static_assert(LB_TOPIC_NAME_MAX == 249 && NAME_BYTES == 64, "the widths in the format");
	if (is_summary)
		is_row = sscanf(line, "consumer %249s %d %d %" SCNd64 " %lf %" SCNd64 " %15s", row->topic, &row->partitions,
		    &row->topic_partitions, &row->lag, &row->records_per_s, &row->idle_ms, mark) >= 6;
	else
		is_row = sscanf(line, "%7s %249s %d %" SCNd64 " %7s %63s %d %" SCNd64 " %" SCNd64 " %lf %" SCNd64 " %15s",
		    row->role, row->topic, &row->partition, &row->connection, row->protocol, row->peer, &row->pid,
		    &row->position, &row->lag, &row->records_per_s, &row->idle_ms, mark) >= 11;
	row->overtaken = strcmp(mark, "overtaken") == 0;
	return is_row;
}

/* Ignores lines and fields that a later broker may add. */
static int
parse_line(struct listing *listing, const char *line)
{
	struct stat namespace;
	struct row row = { 0 };
	uintmax_t inode;

	if (parse_row(line, listing->is_summary, &row))
		return add_row(listing, &row);
	if (listing->count > 0 && sscanf(line, "name%*[ ]%63s", listing->rows[listing->count - 1].reader) == 1)
		return TOOL_DONE;
	if (listing->count > 0 && strcmp(line, "gone") == 0)
		listing->rows[listing->count - 1].gone = true;
	else if (listing->count > 0 && strcmp(line, "stuck") == 0)
		listing->rows[listing->count - 1].stuck = true;
	else if (sscanf(line, "pid_namespace %ju", &inode) == 1)
		listing->shares_pids = stat("/proc/self/ns/pid", &namespace) == 0 && namespace.st_ino == inode;
	else if (sscanf(line, "next %" SCNd64, &listing->next) != 1)
		listing->incomplete |= strcmp(line, "incomplete") == 0;
	return TOOL_DONE;
}

static int
explain_refusal(const struct control_answer *answer, const char *topic)
{
	if (topic != NULL && strcmp(answer->body, "unknown topic\n") == 0)
		tool_say("unknown topic '%s'; logbroker status lists the topics", topic);
	else
		tool_say("the broker cannot list its clients: %.*s", (int)strcspn(answer->body, "\n"), answer->body);
	return TOOL_REFUSED;
}

static int
fetch_part(const struct options *options, const char *topic, struct listing *listing)
{
	struct control_answer answer = { 0 };
	char path[LINE_BYTES], *rest;
	int result;

	snprintf(path, sizeof(path), "/%s?from=%" PRId64 "%s%s", listing->is_summary ? "consumers" : "clients", listing->next,
	    topic != NULL ? "&topic=" : "", topic != NULL ? topic : "");
	listing->next = -1;
	result = control_ask(options, "GET", path, false, &answer);
	if (result != TOOL_DONE)
		return result;
	if (answer.status != HTTP_OK)
		result = explain_refusal(&answer, topic);
	for (rest = answer.bytes + (answer.body - answer.bytes); rest != NULL && result == TOOL_DONE;)
		result = parse_line(listing, strsep(&rest, "\n"));
	control_free(&answer);
	return result;
}

/* ---- Printing ---- */

static int
compare_clients(const struct row *a, const struct row *b)
{
	int order = strverscmp(a->peer, b->peer);

	return order != 0 ? order : (a->pid > b->pid) - (a->pid < b->pid);
}

static int
compare_rows(const void *left, const void *right)
{
	const struct row *a = left, *b = right;
	int order = compare_clients(a, b);

	order = order != 0 ? order : strverscmp(a->reader, b->reader);
	order = order != 0 ? order : strcmp(a->topic, b->topic);
	order = order != 0 ? order : (a->partition > b->partition) - (a->partition < b->partition);
	order = order != 0 ? order : strcmp(a->role, b->role);
	return order != 0 ? order : (a->connection > b->connection) - (a->connection < b->connection);
}

static void
read_command(int pid, char *command)
{
	char path[NAME_BYTES];
	ssize_t length;
	int fd;

	snprintf(path, sizeof(path), "/proc/%d/comm", pid);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return;
	length = read(fd, command, NAME_BYTES);
	command[length > 0 ? length - 1 : 0] = '\0';	/* replaces the final newline */
	close(fd);
}

static struct names
find_names(const struct listing *listing, const struct row *row)
{
	struct names names = { .uid = -1 };
	const struct passwd *user = sscanf(row->peer, "user:%" SCNd64, &names.uid) == 1 ? getpwuid((uid_t)names.uid) : NULL;

	if (user != NULL)
		snprintf(names.user, sizeof(names.user), "%s", user->pw_name);
	if (listing->shares_pids && row->pid > 0 && !row->gone)
		read_command(row->pid, names.command);
	return names;
}

static void
put_json_text(struct output *output, const char *name, const char *text)
{
	output_print(output, ",\"%s\":%s", name, text[0] == '\0' ? "null" : "");
	if (text[0] != '\0')
		text_put_json(output, text, strlen(text));
}

static void
put_json_number(struct output *output, const char *name, int64_t number)
{
	output_print(output, number < 0 ? ",\"%s\":null" : ",\"%s\":%" PRId64, name, number);
}

static void
put_json_activity(struct output *output, const struct row *row)
{
	output_print(output, ",\"records_per_second\":%.1f,\"idle_seconds\":%.3f,\"overtaken\":%s,\"gone\":%s,\"stuck\":%s",
	    row->records_per_s, (double)row->idle_ms / 1000, row->overtaken ? "true" : "false", row->gone ? "true" : "false",
	    row->stuck ? "true" : "false");
}

static void
put_json_row(struct output *output, const struct row *row, const struct names *names)
{
	bool has_client = row->connection != 0;	/* a follower from before the broker's start has none */

	output_print(output, has_client ? "{\"connection\":%" PRId64 : "{\"connection\":null", row->connection);
	put_json_text(output, "protocol", has_client ? row->protocol : "");
	put_json_text(output, "address", has_client && names->uid < 0 ? row->peer : "");
	put_json_number(output, "uid", names->uid);
	put_json_text(output, "user", names->user);
	put_json_number(output, "pid", row->pid > 0 ? row->pid : -1);
	put_json_text(output, "command", names->command);
	put_json_text(output, "role", row->role);
	put_json_text(output, "topic", row->topic);
	put_json_number(output, "partition", row->partition);
	put_json_number(output, "position", row->position);
	put_json_number(output, "lag", row->lag);
	put_json_activity(output, row);
	put_json_text(output, "reader", row->reader);
	output_print(output, "}");
}

static void
put_text_marks(struct output *output, const struct row *row)
{
	output_print(output, "%s%s%s", row->stuck ? " (stuck)" : "", row->gone ? " (gone)" : "",
	    row->overtaken ? " (overtaken)" : "");
}

/* The client comes last, because its names can have any length. */
static void
put_text_row(struct output *output, const struct row *row, const struct names *names, int topic_width)
{
	const char *who = names->user[0] != '\0' ? names->user : row->peer;

	output_print(output, "%-*s %9d %-5s ", topic_width, row->topic, row->partition, row->role);
	if (row->position >= 0)
		output_print(output, "%12" PRId64 " %10" PRId64, row->position, row->lag);
	else
		output_print(output, "%12s %10s", "-", "-");
	output_print(output, " %10.1f %6" PRId64 "s %-8s ", row->records_per_s, row->idle_ms / 1000, row->protocol);
	text_put_escaped(output, who, strlen(who));
	if (row->pid > 0)
		output_print(output, " pid %d%s", row->pid, names->command[0] != '\0' ? " " : "");
	text_put_escaped(output, names->command, strlen(names->command));
	if (row->reader[0] != '\0')
		output_print(output, " reader %s", row->reader);
	put_text_marks(output, row);
}

static void
put_json_sum(struct output *output, const struct row *row)
{
	output_print(output, "{\"topic\":");
	text_put_json(output, row->topic, strlen(row->topic));
	put_json_text(output, "reader", row->reader);
	put_json_number(output, "lag", row->lag);
	put_json_number(output, "partitions", row->partitions);
	put_json_number(output, "topic_partitions", row->topic_partitions);
	put_json_activity(output, row);
	output_print(output, "}");
}

static void
put_text_sum(struct output *output, const struct row *row, int topic_width)
{
	char share[32];

	snprintf(share, sizeof(share), "%d of %d", row->partitions, row->topic_partitions);
	output_print(output, "%-*s %10" PRId64 " %12s %10.1f %6" PRId64 "s %s", topic_width, row->topic, row->lag, share,
	    row->records_per_s, row->idle_ms / 1000, row->reader[0] != '\0' ? row->reader : "(unnamed)");
	put_text_marks(output, row);
}

static void
put_listing(struct output *output, const struct listing *listing, enum options_output form)
{
	int topic_width = (int)strlen("TOPIC");
	struct names names = { 0 };

	for (size_t i = 0; i < listing->count; i++)
		topic_width = MAX(topic_width, (int)strlen(listing->rows[i].topic));
	if (form == OPTIONS_OUTPUT_TEXT)
		output_print(output, "%-*s %s\n", topic_width, "TOPIC", listing->is_summary ?
		    "       LAG   PARTITIONS  RECORDS/S    IDLE READER" :
		    "PARTITION ROLE      POSITION        LAG  RECORDS/S    IDLE PROTOCOL CLIENT");
	output_print(output, "%s", form == OPTIONS_OUTPUT_JSON ? "[" : "");
	for (size_t i = 0; i < listing->count; i++) {
		const struct row *row = &listing->rows[i];

		if (i == 0 || compare_clients(row - 1, row) != 0)
			names = find_names(listing, row);
		if (listing->is_summary && form == OPTIONS_OUTPUT_TEXT)
			put_text_sum(output, row, topic_width);
		else if (listing->is_summary)
			put_json_sum(output, row);
		else if (form == OPTIONS_OUTPUT_TEXT)
			put_text_row(output, row, &names, topic_width);
		else
			put_json_row(output, row, &names);
		output_print(output, "%s", form != OPTIONS_OUTPUT_JSON ? "\n" : i + 1 < listing->count ? ",\n" : "");
	}
	output_print(output, "%s", form == OPTIONS_OUTPUT_JSON ? "]\n" : "");
}

static int
print_listing(struct listing *listing, enum options_output form)
{
	struct output output;
	int result;

	if (output_open(&output, STDOUT_FILENO) != 0)
		return TOOL_INTERNAL;
	if (listing->count > 0 && !listing->is_summary)
		qsort(listing->rows, listing->count, sizeof(*listing->rows), compare_rows);
	put_listing(&output, listing, form);
	output_flush(&output);
	result = output.failed ? TOOL_INTERNAL : listing->incomplete ? TOOL_PARTLY : TOOL_DONE;
	output_free(&output);
	if (listing->incomplete)
		tool_say("the list is incomplete: the broker's table of clients is full; see clients in logbroker(1)");
	return result;
}

int
verb_clients(const struct options *options)
{
	const char *topic = options->operand_count > 0 ? options->operands[0] : NULL;
	struct listing listing = { .is_summary = options->summary };
	int result = TOOL_DONE;

	if (topic != NULL && !tool_topic_valid(topic, "the list shows all partitions of a topic"))
		return TOOL_USAGE;
	if (options->forget != NULL)
		return verb_forget(options);
	while (result == TOOL_DONE && listing.next >= 0)
		result = fetch_part(options, topic, &listing);
	if (result == TOOL_DONE)
		result = print_listing(&listing, options->output);
	free(listing.rows);
	return result;
}
