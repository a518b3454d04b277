/* See watch.h. */
#include "client/tool/continuous/write/watch.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "client/tool/cli/control.h"
#include "common/config/parser.h"
#include "worker/storage/file.h"

enum { HTTP_UNAVAILABLE = 503 };

bool
watch_has_answer(const struct watch *watch)
{
	return watch->answer.data_dir[0] != '\0';
}

bool
watch_has_stop(const struct watch *watch)
{
	return watch->stop.wall_ns != 0;
}

static bool
is_same_stop(const struct stopped_stamp *a, const struct stopped_stamp *b)
{
	return a->wall_ns == b->wall_ns && a->sum == b->sum;
}

bool
watch_is_same_sight(const struct watch_sight *a, const struct watch_sight *b)
{
	return a->state == b->state && is_same_stop(&a->stop, &b->stop);
}

/* Finds the data_dir that a start of the broker would use now. Mistakes in other keys do not matter. Returns false if unknown. */
static bool
read_data_dir(const struct source *answer, char path[PATH_MAX])
{
	struct settings settings = { 0 };
	struct problems problems = { 0 };
	FILE *nowhere = fopen("/dev/null", "we");
	bool is_known = false;

	if (nowhere == NULL)
		return false;
	if (parser_read(answer->config, &settings, &problems, NULL) == 0 && settings.data_dir != NULL) {
		const char *base = settings.data_dir[0] == '/' ? "" : answer->working_dir;
		const char *slash = base[0] == '\0' ? "" : "/";

		is_known = snprintf(path, PATH_MAX, "%s%s%s", base, slash, settings.data_dir) < PATH_MAX && path[0] == '/';
	}
	problems_report(&problems, answer->config, nowhere);
	settings_free(&settings);
	fclose(nowhere);
	return is_known;
}

/* A sandbox or a container may show the data directory, but not a link that leads to it. */
static void
note_hidden_path(struct watch *watch)
{
	if (!read_data_dir(&watch->answer, watch->hidden_path) || access(watch->hidden_path, F_OK) == 0)
		watch->hidden_path[0] = '\0';
}

static bool
has_data_dir_moved(const struct watch *watch)
{
	char path[PATH_MAX];
	struct stat configured, known;

	if (!read_data_dir(&watch->answer, path))
		return false;
	if (stat(path, &configured) == -1)
		return strcmp(path, watch->hidden_path) != 0;
	return stat(watch->answer.data_dir, &known) == -1 || configured.st_dev != known.st_dev || configured.st_ino != known.st_ino;
}

/* Returns WATCH_UNMET if nothing listens. */
static enum watch_state
ask_readiness(const struct options *options)
{
	struct control_answer answer = { 0 };
	struct tool_reason ignored = {};
	enum watch_state state;
	int result;

	result = control_request(options, "GET", "/readyz", false, &answer, &ignored);
	if (result == TOOL_TIMEOUT || answer.status == HTTP_UNAVAILABLE)
		state = WATCH_CHANGING;
	else if (result == TOOL_DONE)
		state = WATCH_READY;
	else
		state = control_is_listening(options) ? WATCH_FAILING : WATCH_UNMET;
	control_free(&answer);
	return state;
}

static enum watch_state
judge_clean_stop(const struct watch *watch, const struct stopped_stamp *stamp)
{
	bool is_new = stamp->wall_ns > watch->stop.wall_ns;
	bool has_moved = has_data_dir_moved(watch);

	if (!is_new && !is_same_stop(stamp, &watch->stop))
		return WATCH_ALTERED;
	if (is_new || watch->copy == WATCH_NO_COPY)
		return has_moved ? WATCH_MOVED : WATCH_STOPPED;
	if (has_moved)
		return WATCH_COPIED_MOVED;
	return watch->copy == WATCH_WHOLE_COPY ? WATCH_COPIED : WATCH_COPIED_LATE;
}

struct watch_sight
watch_look(const struct watch *watch)
{
	struct watch_sight sight = { .state = ask_readiness(watch->options) };
	struct source left = { 0 };
	struct stopped_stamp stamp;
	enum stopped_result result;

	if (sight.state != WATCH_UNMET || !watch_has_answer(watch))
		return sight;
	result = stopped_read(&watch->answer, &left, &stamp);
	source_free(&left);
	if (result == STOPPED_CLEANLY)
		return (struct watch_sight){ judge_clean_stop(watch, &stamp), stamp };
	if (result == STOPPED_LOCKED)
		sight.state = WATCH_CHANGING;
	else
		sight.state = watch_has_stop(watch) ? WATCH_ALTERED : WATCH_CRASHED;
	return sight;
}

void
watch_explain(const struct watch *watch, enum watch_state state)
{
	const char *advice = "start the broker and the backup again, and then stop the broker first";

	if (state == WATCH_CHANGING)
		tool_say("the broker at %s has not finished its start or stop within --timeout, or another program holds its lock",
		    watch->options->control);
	else if (state == WATCH_MOVED || state == WATCH_COPIED_MOVED)
		tool_say("data_dir in %s no longer leads to %s, so a broker may have run in another directory; %s",
		    watch->answer.config, watch->answer.data_dir, advice);
	else if (state == WATCH_UNMET)
		tool_say("this run of the backup has not reached the broker's data directory; if --control is right, %s", advice);
	else if (state == WATCH_ALTERED)
		tool_say("%s was changed or moved after the broker stopped; %s", watch->answer.data_dir, advice);
	else if (state == WATCH_CRASHED)
		tool_say("the broker has crashed, had no room for its clean-stop marker, or has moved from %s; %s",
		    watch->answer.data_dir, advice);
}

/* A person may work in the directory of a stopped broker. So a stop gives its ends only until they are used, or change. */
static bool
take_stop(struct watch *watch, struct source *source)
{
	struct stopped_stamp stamp;

	source_free(source);
	if (stopped_read(&watch->answer, source, &stamp) != STOPPED_CLEANLY)
		return false;
	if (stamp.wall_ns > watch->stop.wall_ns) {
		watch->stop = stamp;
		watch->copy = WATCH_NO_COPY;
	}
	return is_same_stop(&stamp, &watch->stop) && watch->copy == WATCH_NO_COPY;
}

/* A new worker changes the lock's time, so opening can fail once for the known directory. */
static void
note_answer(struct watch *watch, const struct source *source, bool is_open)
{
	bool is_known = strcmp(source->data_dir, watch->answer.data_dir) == 0 && source->lock_inode == watch->answer.lock_inode;
	bool has_restarted = !is_known || !source_has_lock_time(source, &watch->answer.lock_modified);

	watch->stop = (struct stopped_stamp){ 0 };
	watch->copy = WATCH_NO_COPY;
	if (!is_open && is_known)
		return;
	source_free(&watch->answer);
	if (is_open)
		source_copy(&watch->answer, source);
	if (has_restarted)
		note_hidden_path(watch);
}

bool
watch_notice_start(struct watch *watch)
{
	struct source source = { 0 };
	struct folder data = { .fd = -1 };
	struct tool_reason ignored = {};
	struct stat st;

	if (stat(watch->options->control, &st) == -1 || file_modified_ns(&st) == watch->socket_ns)
		return false;
	if (ask_readiness(watch->options) != WATCH_READY)
		return false;
	watch->socket_ns = file_modified_ns(&st);
	if (source_ask(&source, watch->options, &ignored) == TOOL_DONE)
		note_answer(watch, &source, source_open_data(&source, &data, &ignored) == TOOL_DONE);
	folder_close(&data);
	source_free(&source);
	return true;
}

int
watch_find_ends(struct watch *watch, struct source *source, struct folder *data, struct tool_reason *reason)
{
	int result;

	if (!control_is_listening(watch->options) && take_stop(watch, source))
		return source_open_data(source, data, reason);
	result = source_flush(source, watch->options, reason);
	if (result != TOOL_DONE)
		return result;
	result = source_open_data(source, data, reason);
	note_answer(watch, source, result == TOOL_DONE);
	return result;
}

void
watch_free(struct watch *watch)
{
	source_free(&watch->answer);
}
