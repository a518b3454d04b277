/* From a new broker.ini to the settings in force; see reload.h. The table of keys, in defaults.c, tells what a key needs. */
#include "common/config/reload.h"

#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/config/allow.h"
#include "common/config/capacity.h"
#include "common/config/defaults.h"
#include "common/log.h"

enum { TEXT_BYTES = 512 };	/* of a value: none is longer than INIFILE_VALUE_MAX, or a path in a data_dir of such a length */

struct comparison {
	const struct reload *reload;
	struct settings *fresh;
	FILE *report;
	struct reload_changes *changes;
};

/* ---- values ---- */

static int64_t
get_number(const void *base, const struct key *key)
{
	int64_t number = 0;
	int32_t small = 0;

	if (key->size == sizeof(number)) {
		memcpy(&number, (const char *)base + key->offset, sizeof(number));
		return number;
	}
	memcpy(&small, (const char *)base + key->offset, sizeof(small));
	return small;
}

static bool
is_same_value(const struct log_settings *a, const struct log_settings *b, const struct key *key)
{
	return memcmp((const char *)a + key->offset, (const char *)b + key->offset, key->size) == 0;
}

static void
print_log_value(const struct log_settings *log, const struct key *key, char to[ALLOW_TEXT_BYTES])
{
	if (key->rule.kind == VALUE_ACCESS)
		allow_print((const struct access_list *)((const char *)log + key->offset), to);
	else
		value_print(&key->rule, get_number(log, key), to, ALLOW_TEXT_BYTES);
}

static void
print_listen(const struct settings_address *list, int count, char *to)
{
	snprintf(to, TEXT_BYTES, "%s", count == 0 ? "off" : "");
	for (int i = 0; i < count; i++)
		snprintf(to + strlen(to), TEXT_BYTES - strlen(to), "%s%s", i > 0 ? "," : "", list[i].text);
}

/* The value of a key of [broker] or [gateway], as it would stand in broker.ini. */
static void
print_value(const struct settings *settings, int name, char *to)
{
	const struct key *key = defaults_key(name);
	const char *field = (const char *)settings + key->offset;

	switch (name) {
	case KEY_LISTEN:
		print_listen(settings->listen, settings->listen_count, to);
		break;
	case KEY_GATEWAY_LISTEN:
		print_listen(settings->gateway_listen, settings->gateway_listen_count, to);
		break;
	case KEY_ALLOW_ORIGIN:
	case KEY_ALLOW_HOST:
	case KEY_IGNORE_PARAMETERS:
		snprintf(to, TEXT_BYTES, "%s", *field != '\0' ? field : "none");
		break;
	case KEY_DATA_DIR:
		snprintf(to, TEXT_BYTES, "%s", settings->data_dir);
		break;
	case KEY_CONTROL:
		snprintf(to, TEXT_BYTES, "%s", settings->control != NULL ? settings->control : "off");
		break;
	case KEY_HTTP:
		snprintf(to, TEXT_BYTES, "%s", settings->http.text != NULL ? settings->http.text : "off");
		break;
	case KEY_WORKERS:
		value_print(&key->rule, settings->workers_reason != NULL ? 0 : settings->workers_asked, to, TEXT_BYTES);
		break;
	default:
		value_print(&key->rule, get_number(settings, key), to, TEXT_BYTES);
		break;
	}
}

/* ---- changes ---- */

/* Counts a change and returns what becomes of it, in words. */
static const char *
count_change(struct reload_changes *changes, enum key_change change, const char *section, const char *key)
{
	switch (change) {
	case CHANGES_AT_ONCE:
		changes->at_once++;
		return "applied";
	case CHANGES_WITH_WORKERS:
		changes->with_workers++;
		return "applied by restarting the workers";
	default:
		pending_add(&changes->with_service, section, key);
		return "needs a restart of the service";
	}
}

/* True if the file leaves this key to the machine, as it did before. Then the value of the start stays, and nothing is pending. */
static bool
is_left_to_machine(const struct settings *used, const struct settings *fresh, int key)
{
	return key == KEY_CONTROL && used->sources[key].line == 0 && fresh->sources[key].line == 0 &&
	    strcmp(used->data_dir, fresh->data_dir) == 0;
}

static void
compare_section(const struct comparison *c, enum key_place place, const char *section)
{
	struct settings *used = c->reload->settings;
	char before[TEXT_BYTES], after[TEXT_BYTES];

	for (int k = 0; k < KEY_COUNT; k++) {
		const struct key *key = defaults_key(k);

		if (key->place != place || is_left_to_machine(used, c->fresh, k))
			continue;
		print_value(used, k, before);
		print_value(c->fresh, k, after);
		if (strcmp(before, after) == 0)
			continue;
		fprintf(c->report, "%s%s%s: %s -> %s (%s)\n", section, *section != '\0' ? " " : "", key->name, before, after,
		    count_change(c->changes, key->change, section, key->name));
		if (key->change != CHANGES_WITH_SERVICE)
			defaults_copy(used, c->fresh, key);
	}
}

/* A topic whose value changes as that of [log] does is told with it: nobody wants a line for each of a thousand topics. */
static bool
told_with_log(const struct comparison *c, const struct key *key, const struct settings_topic *before,
    const struct settings_topic *after)
{
	return is_same_value(&before->log, &c->reload->settings->log, key) && is_same_value(&after->log, &c->fresh->log, key);
}

static void
tell_log(const struct comparison *c, const char *section, const struct key *key, const struct log_settings *before,
    const struct log_settings *after)
{
	char texts[2][ALLOW_TEXT_BYTES];

	print_log_value(before, key, texts[0]);
	print_log_value(after, key, texts[1]);
	fprintf(c->report, "%s %s: %s -> %s (%s)\n", section, key->name, texts[0], texts[1],
	    count_change(c->changes, key->change, section, key->name));
}

static void
print_group(const struct settings_topic *topic, char *to)
{
	if (topic->group >= 0)
		snprintf(to, TEXT_BYTES, "%" PRId32, topic->group);
	else
		snprintf(to, TEXT_BYTES, "%s", topic->worker < 0 ? "spread over the workers" : "none");
}

static void
compare_group(const struct comparison *c, const char *section, const struct settings_topic *before,
    const struct settings_topic *after)
{
	char texts[2][TEXT_BYTES];

	if (before->group == after->group)
		return;
	print_group(before, texts[0]);
	print_group(after, texts[1]);
	fprintf(c->report, "%s group: %s -> %s (%s)\n", section, texts[0], texts[1],
	    count_change(c->changes, defaults_key(KEY_GROUP)->change, section, "group"));
}

static void
report_content_type(const struct comparison *c, const char *section, const char *before, const char *after)
{
	const struct key *key = defaults_key(KEY_CONTENT_TYPE);

	if (strcmp(before, after) != 0)
		fprintf(c->report, "%s %s: %s -> %s (%s)\n", section, key->name, before, after,
		    count_change(c->changes, key->change, section, key->name));
}

/* `before` is a topic in force, and place `i` is its place in both lists. */
static void
compare_topic(const struct comparison *c, int32_t i, const struct settings_topic *after)
{
	struct settings_topic *before = &c->reload->settings->topics[i];
	char section[CODEC_TOPIC_NAME_MAX + 16];

	if (before->partition_count != after->partition_count)
		fprintf(c->report, "[topics] %s: %" PRId32 " -> %" PRId32 " (%s)\n", before->name, before->partition_count,
		    after->partition_count, count_change(c->changes, CHANGES_WITH_SERVICE, "[topics]", before->name));
	snprintf(section, sizeof(section), "[topic %s]", before->name);
	compare_group(c, section, before, after);
	if (strcmp(before->content_type, c->reload->settings->content_type) != 0 ||
	    strcmp(after->content_type, c->fresh->content_type) != 0)
		report_content_type(c, section, before->content_type, after->content_type);
	memcpy(before->content_type, after->content_type, GATEWAY_TEXT_BYTES);
	for (int k = 0; k < KEY_COUNT; k++) {
		const struct key *key = defaults_key(k);

		if (key->place != IN_LOG || is_same_value(&before->log, &after->log, key))
			continue;
		if (!told_with_log(c, key, before, after))
			tell_log(c, section, key, &before->log, &after->log);
		if (key->change != CHANGES_WITH_SERVICE) {
			defaults_copy(&before->log, &after->log, key);
			defaults_copy(&c->reload->topics->list[i].log, &after->log, key);
		}
	}
}

static void
tell_come_or_gone(const struct comparison *c, const struct settings_topic *before, const struct settings_topic *after)
{
	if (before == NULL)
		fprintf(c->report, "[topics] %s: not there -> %" PRId32 " (%s)\n", after->name, after->partition_count,
		    count_change(c->changes, CHANGES_WITH_SERVICE, "[topics]", after->name));
	else
		fprintf(c->report, "[topics] %s: %" PRId32 " -> not there (%s)\n", before->name, before->partition_count,
		    count_change(c->changes, CHANGES_WITH_SERVICE, "[topics]", before->name));
}

/* Both lists are sorted by name. */
static void
compare_topics(const struct comparison *c)
{
	const struct settings *used = c->reload->settings;
	int32_t i = 0, j = 0;

	while (i < used->topic_count || j < c->fresh->topic_count) {
		const struct settings_topic *before = i < used->topic_count ? &used->topics[i] : NULL;
		const struct settings_topic *after = j < c->fresh->topic_count ? &c->fresh->topics[j] : NULL;
		int order = before == NULL ? 1 : after == NULL ? -1 : strcmp(before->name, after->name);

		if (order == 0)
			compare_topic(c, i, after);
		else
			tell_come_or_gone(c, order < 0 ? before : NULL, order < 0 ? NULL : after);
		i += order <= 0;
		j += order >= 0;
	}
}

static void
compare_log(const struct comparison *c)
{
	for (int k = 0; k < KEY_COUNT; k++) {
		const struct key *key = defaults_key(k);

		if (key->place == IN_LOG && !is_same_value(&c->reload->settings->log, &c->fresh->log, key))
			tell_log(c, "[log]", key, &c->reload->settings->log, &c->fresh->log);
	}
	report_content_type(c, "[log]", c->reload->settings->content_type, c->fresh->content_type);
}

/* Last: until then the topics are compared with what [log] said. */
static void
take_log(const struct comparison *c)
{
	for (int k = 0; k < KEY_COUNT; k++) {
		const struct key *key = defaults_key(k);

		if (key->place == IN_LOG && key->change != CHANGES_WITH_SERVICE)
			defaults_copy(&c->reload->settings->log, &c->fresh->log, key);
	}
	memcpy(c->reload->settings->content_type, c->fresh->content_type, GATEWAY_TEXT_BYTES);
}

/* With `workers = auto`, visibility decides the placement. Both settings must have the same topics. */
static void
report_moved_topic(const struct comparison *c)
{
	const struct settings *used = c->reload->settings;

	for (int32_t i = 0; i < used->topic_count; i++)
		if (used->topics[i].worker != c->fresh->topics[i].worker) {
			fprintf(c->report, "all topics stay in their workers; a restart of the service would place them anew, "
			    "and move '%s'\n", used->topics[i].name);
			return;
		}
}

/* ---- the file ---- */

/*
 * A descriptor that was passed (-f /dev/fd/63) has been read and closed, and its number may mean something else by now; a
 * pipe would make the supervisor wait for whoever writes into it.
 */
static int
check_source(const char *path, FILE *report)
{
	struct stat st;
	bool passed = strncmp(path, "/dev/fd/", 8) == 0 || strncmp(path, "/dev/std", 8) == 0 || strncmp(path, "/proc/", 6) == 0;

	if (!passed && (stat(path, &st) != 0 || S_ISREG(st.st_mode) || S_ISDIR(st.st_mode)))
		return 0;
	fprintf(report, "%s: is not a file that can be read again; nothing is applied (restart the service, with -f and a file)\n",
	    path);
	return -1;
}

static bool
same_topics(const struct settings *a, const struct settings *b)
{
	if (strcmp(a->data_dir, b->data_dir) != 0 || a->topic_count != b->topic_count)
		return false;
	for (int32_t i = 0; i < a->topic_count; i++)
		if (strcmp(a->topics[i].name, b->topics[i].name) != 0 ||
		    a->topics[i].partition_count != b->topics[i].partition_count)
			return false;
	return true;
}

/* What the command line and the machine make of it, as at the start; that this has been said is not said again. */
static void
adapt(const struct reload *reload, struct settings *fresh, FILE *report)
{
	if (reload->verbose)
		fresh->log_level = LOG_DEBUG;
	settings_fit_buffers(fresh, reload->settings->workers);
	reload->settings->host = fresh->host;
	reload->settings->memory_limit = fresh->memory_limit;
	if (fresh->max_connections <= reload->connections_allowed)
		return;
	if (reload->settings->max_connections != reload->connections_allowed)
		fprintf(report, "max_connections is lowered from %lld to %lld: the limit of descriptors allows no more, and a "
		    "connection may need two (raise LimitNOFILE or ulimit -n)\n", (long long)fresh->max_connections,
		    (long long)reload->connections_allowed);
	if (fresh->lacks_descriptors && !reload->settings->lacks_descriptors)
		fprintf(report, "a restart of the service would spread the topics over %d workers, to allow more connections\n",
		    (int)fresh->workers);
	fresh->max_connections = reload->connections_allowed;
}

/* Only the running broker has the rights of the next start, so -t does not check this. */
static int
check_new_data_dir(const char *data_dir, FILE *report)
{
	char copy[PATH_MAX];

	if (access(data_dir, F_OK) == 0 || errno != ENOENT)
		return 0;
	snprintf(copy, sizeof(copy), "%s", data_dir);
	if (access(dirname(copy), W_OK) == 0)
		return 0;
	fprintf(report, "data_dir: '%s' is missing, and the broker may not create it (check the path)\n", data_dir);
	return -1;
}

int
reload_apply(const struct reload *reload, FILE *report, struct reload_changes *changes)
{
	struct settings fresh;
	struct comparison c = { reload, &fresh, report, changes };

	memset(changes, 0, sizeof(*changes));
	if (check_source(reload->path, report) != 0 || settings_read(reload->path, &fresh, report) != 0)
		return -1;
	if ((!same_topics(reload->settings, &fresh) &&
	    settings_recheck_data(&fresh, reload->settings, reload->path, report, report) != 0) ||
	    settings_check_formats(&fresh, reload->settings, reload->path, report) != 0) {
		settings_free(&fresh);
		return -1;
	}
	adapt(reload, &fresh, report);
	if (reload->applied != NULL)
		capacity_check(&fresh, reload->path, false);
	compare_section(&c, IN_BROKER, "");
	compare_section(&c, IN_GATEWAY, "[gateway]");
	compare_log(&c);
	compare_topics(&c);
	take_log(&c);
	if (changes->with_service.count > 0)
		changes->blocks_start = settings_check_start(&fresh, reload->path) != 0 ||
		    check_new_data_dir(fresh.data_dir, report) != 0;
	else if (changes->with_workers > 0)
		report_moved_topic(&c);
	reload->settings->file_sum = fresh.file_sum;
	free(reload->settings->warnings);
	reload->settings->warnings = fresh.warnings;
	fresh.warnings = NULL;
	settings_free(&fresh);
	if (changes->at_once + changes->with_workers + changes->with_service.count == 0)
		fprintf(report, "nothing has changed\n");
	if (changes->with_workers > 0)
		++*reload->generation;
	if (reload->applied != NULL && changes->at_once + changes->with_workers > 0)
		reload->applied(reload->context);
	return 0;
}
