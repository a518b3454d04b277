/* Checks combinations of values, and derives the settings that depend on others. The defaults are in defaults.c. */
#include "common/config/settings.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>

#include "common/config/address.h"
#include "common/config/defaults.h"
#include "common/config/parser.h"
#include "common/config/placement.h"

enum {
	MIB = 1024 * 1024,
	BUFFER_MAX_BYTES = 256 * MIB,	/* both defaults in defaults.c */
	WORKER_BYTES = 96 * MIB,	/* a worker with the largest default frames, and its share of the gateway */
	AUTO_WORKERS_MAX = 8,		/* more workers share fewer flushes, and each has a journal and connections */
	THREADS_MAX = 128,		/* of all workers; each of AUTO_WORKERS_MAX can still keep a distant disk busy */
	THREAD_BYTES = WORKER_BYTES / 8,
	HARMLESS_INTERVAL_MS = 60000,	/* a retention_check_interval up to this gets no warning */
};

bool
settings_is_machine_small(const struct settings *settings)
{
	return settings->memory_limit != settings->host.memory_bytes;
}

const char *
settings_name_memory(const struct settings *settings)
{
	return settings_is_machine_small(settings) ? "the machine's memory" : "the memory limit";
}

/* The lower of the cgroup's limit and the machine's memory; 0 if neither is known. */
static int64_t
find_memory(const struct cgroup_limits *host)
{
	if (host->memory_bytes > 0 && host->machine_bytes > 0)
		return MIN(host->memory_bytes, host->machine_bytes);
	return MAX(host->memory_bytes, host->machine_bytes);
}

static void
check_buffer(const struct settings *settings, struct problems *problems)
{
	const struct settings_source *buffer = &settings->sources[KEY_BUFFER_BYTES], *frame = &settings->sources[KEY_MAX_FRAME_BYTES];
	char texts[3][32], limit[64] = "";

	if (buffer->text == NULL || frame->text == NULL || settings->buffer_bytes / 4 >= settings->max_frame_bytes)
		return;
	value_print_size(settings->buffer_bytes, texts[0], sizeof(texts[0]));
	value_print_size(settings->max_frame_bytes, texts[1], sizeof(texts[1]));
	value_print_size(4 * settings->max_frame_bytes, texts[2], sizeof(texts[2]));
	if (settings->memory_limit > 0)
		snprintf(limit, sizeof(limit), "; %s is %lldMiB", settings_name_memory(settings), (long long)(settings->memory_limit / MIB));
	problems_add(problems, buffer->line != 0 ? buffer->line : frame->line,
	    "buffer_bytes: %s%s is less than four frames of max_frame_bytes, %s%s (raise it to at least %s%s)", texts[0],
	    buffer->line != 0 ? "" : ", the default,", texts[1], frame->line != 0 ? "" : ", the default", texts[2], limit);
}

/* No more workers than partitions, but a group that a topic asks for has its worker. */
static int32_t
count_allowed_workers(const struct settings *settings)
{
	int64_t partitions = 0;
	int32_t least_workers = 1;

	for (int32_t i = 0; i < settings->topic_count; i++) {
		partitions += settings->topics[i].partition_count;
		if (settings->topics[i].group >= least_workers)
			least_workers = settings->topics[i].group + 1;
	}
	if (partitions > least_workers)
		least_workers = partitions < TOPICS_GROUPS_MAX ? (int32_t)partitions : TOPICS_GROUPS_MAX;
	return settings->workers_asked < least_workers ? settings->workers_asked : least_workers;
}

/* A limit lowers `workers = auto`, but not below what the groups need. */
static void
limit_workers(struct settings *settings, int64_t allowed, const char *reason)
{
	for (int32_t i = 0; i < settings->topic_count; i++)
		if (settings->topics[i].group >= allowed) {
			allowed = settings->topics[i].group + 1;
			reason = "a group needs them";
		}
	if (allowed < settings->workers_asked) {
		settings->workers_asked = (int32_t)allowed;
		settings->workers_reason = reason;
	}
}

/* Fewer workers could lack descriptors: a partition takes two, and a third is left for connections. */
static int64_t
count_needed_workers(const struct settings *settings)
{
	int64_t descriptors = 0;

	for (int32_t i = 0; i < settings->topic_count; i++)
		descriptors += 3 * (int64_t)settings->topics[i].partition_count;
	return descriptors / defaults_find_descriptor_limit() + 1;
}

static void
limit_auto_workers(struct settings *settings)
{
	const struct cgroup_limits *host = &settings->host;
	int64_t needed = count_needed_workers(settings);

	settings->workers_asked = INT32_MAX;
	limit_workers(settings, defaults_count_workers(), "one for each processor");
	limit_workers(settings, MAX(AUTO_WORKERS_MAX, needed),
	    needed > AUTO_WORKERS_MAX ? "the descriptor limit needs them" : "auto starts no more");
	if (host->processors > 0)
		limit_workers(settings, host->processors, "the CPU quota allows no more");
	if (host->memory_bytes > 0)
		limit_workers(settings, MAX(host->memory_bytes / WORKER_BYTES, 1), "the memory limit allows no more");
	if (host->machine_bytes > 0)
		limit_workers(settings, MAX(host->machine_bytes / WORKER_BYTES, needed), "the machine's memory allows no more");
}

static void
derive_workers(struct settings *settings, struct problems *problems)
{
	bool automatic = settings->workers_asked == 0;

	if (automatic)
		limit_auto_workers(settings);
	settings->workers_allowed = count_allowed_workers(settings);
	placement_spread(settings);
	for (int32_t i = 0; i < settings->topic_count && settings->sources[KEY_WORKERS].text != NULL; i++) {
		const struct settings_topic *topic = &settings->topics[i];

		if (topic->group >= settings->workers_asked)
			problems_add(problems, topic->sources[KEY_GROUP].line,
			    "group: '%d' is not below workers, which is %d (allowed: 0 to %d, or raise workers to %d)",
			    topic->group, settings->workers_asked, settings->workers_asked - 1, topic->group + 1);
	}
	if (automatic && problems->count == 0)
		placement_keep_whole(settings, defaults_find_descriptor_limit());
}

/* Half of a limit on processes stays free for the supervisor, the gateway, a replacement and other programs. */
uint32_t
settings_count_threads(const struct settings *settings)
{
	int64_t threads = THREADS_MAX, memory_bytes = find_memory(&settings->host);
	struct rlimit limit;

	if (getrlimit(RLIMIT_NPROC, &limit) == 0 && limit.rlim_cur / 2 < THREADS_MAX)
		threads = (int64_t)limit.rlim_cur / 2;
	if (settings->host.processes > 0)
		threads = MIN(threads, settings->host.processes / 2);
	if (memory_bytes > 0)
		threads = MIN(threads, memory_bytes / THREAD_BYTES);
	return (uint32_t)(threads / settings->workers);
}

static void
derive_control(struct settings *settings, struct problems *problems)
{
	struct settings_source *source = &settings->sources[KEY_CONTROL];

	if (source->line != 0 || settings->data_dir == NULL)
		return;
	settings->control = source->text = problems_check_memory(problems, defaults_find_control(settings->data_dir));
	if (settings->control != NULL && strlen(settings->control) > VALUE_SOCKET_PATH_MAX)
		problems_add(problems, settings->sources[KEY_DATA_DIR].line,
		    "data_dir: '%s', the default control socket, is too long for a Unix socket "
		    "(set control to a path of at most %d bytes, or to off)", settings->control, VALUE_SOCKET_PATH_MAX);
}

static bool
is_set(const struct settings_source *sources, int key)
{
	return sources != NULL && sources[key].line != 0;
}

static int64_t
choose_buffer(int64_t share, int64_t least)
{
	return MIN(MAX(share / MIB * MIB, least), BUFFER_MAX_BYTES);
}

/* From a limit of 256 MiB on, a quarter is left for staged records, copies of batches and the kernel. */
void
settings_fit_buffers(struct settings *settings, int32_t workers)
{
	int64_t limit = find_memory(&settings->host);
	bool shrinks = limit / 2 / MAX(workers, 1) < BUFFER_MAX_BYTES || limit / 4 < BUFFER_MAX_BYTES;

	settings->memory_limit = shrinks ? limit : settings->host.memory_bytes;
	if (limit > 0 && !is_set(settings->sources, KEY_BUFFER_BYTES))
		settings->buffer_bytes = choose_buffer(limit / 2 / MAX(workers, 1), MAX(4 * settings->max_frame_bytes, MIB));
	if (limit > 0 && !is_set(settings->sources, KEY_GATEWAY_BUFFER_BYTES))
		settings->gateway_buffer_bytes = choose_buffer(limit / 4, defaults_key(KEY_GATEWAY_BUFFER_BYTES)->rule.min);
}

/* With retention_bytes, the default of segment_bytes is auto. */
static void
derive_segments(struct settings *settings)
{
	if (is_set(settings->sources, KEY_SEGMENT_BYTES))
		return;
	if (settings->log.retention_bytes > 0)
		settings->log.segment_bytes = 0;
	for (int32_t i = 0; i < settings->topic_count; i++)
		if (settings->topics[i].log.retention_bytes > 0 && !is_set(settings->topics[i].sources, KEY_SEGMENT_BYTES))
			settings->topics[i].log.segment_bytes = 0;
}

static bool
is_among(const struct settings_address *address, const struct settings_address *list, int count)
{
	for (int i = 0; i < count; i++)
		if (address_collides(address, &list[i]))
			return true;
	return false;
}

static void
check_addresses(const struct settings *settings, struct problems *problems)
{
	int line = settings->sources[KEY_LISTEN].line, http_line = settings->sources[KEY_HTTP].line;

	for (int i = 0; i < settings->listen_count; i++) {
		const struct settings_address *address = &settings->listen[i];

		if (is_among(address, settings->listen, i))
			problems_add(problems, line, "listen: '%s' is listed twice (remove one)", address->text);
		if (address->path != NULL && settings->control != NULL && strcmp(settings->control, address->path) == 0)
			problems_add(problems, settings->sources[KEY_CONTROL].line,
			    "control: '%s' is also in listen (use another path)", settings->control);
	}
	if (settings->http.text != NULL && is_among(&settings->http, settings->listen, settings->listen_count))
		problems_add(problems, http_line != 0 ? http_line : line,
		    "http: '%s' is also in listen (use another port)", settings->http.text);
}

/* Returns the name of what else binds to address `i` of [gateway], or NULL. */
static const char *
find_rival(const struct settings *settings, int i)
{
	const struct settings_address *address = &settings->gateway_listen[i];

	if (is_among(address, settings->listen, settings->listen_count))
		return "listen of [broker]";
	if (settings->http.text != NULL && address_collides(address, &settings->http))
		return "http of [broker]";
	if (address->path != NULL && settings->control != NULL && strcmp(settings->control, address->path) == 0)
		return "control of [broker]";
	return is_among(address, settings->gateway_listen, i) ? "an earlier entry" : NULL;
}

static void
check_gateway(const struct settings *settings, struct problems *problems)
{
	int line = settings->sources[KEY_GATEWAY_LISTEN].line;

	if (settings->gateway_listen_count > GATEWAY_LISTENERS_MAX)
		problems_add(problems, line, "listen: %d addresses are too many for the gateway (allowed: up to %d)",
		    settings->gateway_listen_count, GATEWAY_LISTENERS_MAX);
	for (int i = 0; i < settings->gateway_listen_count; i++) {
		const char *rival = find_rival(settings, i);

		if (rival != NULL)
			problems_add(problems, line, "listen: '%s' is already used by %s (give the gateway another address)",
			    settings->gateway_listen[i].text, rival);
	}
}

static void
print_warnings(const struct settings_source *sources, const char *path, FILE *to)
{
	for (int k = 0; sources != NULL && k < KEY_COUNT; k++)
		if (sources[k].warning != NULL && sources[k].text != NULL)
			fprintf(to, "%s:%d: %s: '%s' %s\n", path, sources[k].line, defaults_key(k)->name, sources[k].text, sources[k].warning);
}

static void
print_topic_warnings(const struct settings_topic *topic, const char *path, FILE *to)
{
	const struct value_rule *rule = &defaults_key(KEY_RETENTION_AGE)->rule;
	int64_t age_ms = topic->log.retention_age_ms, interval_ms = topic->log.retention_check_interval_ms;
	char age[32], interval[32];

	print_warnings(topic->sources, path, to);
	if (defaults_is_log_key(topic->name))
		fprintf(to, "%s:%d: '%s' in [topics] is a topic with %d partitions (if you mean the key, move it to [log])\n", path,
		    topic->line, topic->name, topic->partition_count);
	if (age_ms == 0 || interval_ms <= MAX(age_ms, HARMLESS_INTERVAL_MS))
		return;
	value_print(rule, age_ms, age, sizeof(age));
	value_print(rule, interval_ms, interval, sizeof(interval));
	fprintf(to, "%s: topic '%s': retention_check_interval (%s) exceeds retention_age (%s), so expired records can stay for "
	    "another %s (lower the interval)\n", path, topic->name, interval, age, interval);
}

/* The default value gets no warning, because installed files have the line "flush_interval = 1s". */
static void
print_unused_flush_key(const struct settings_source *source, const struct key *key, const char *path, FILE *to)
{
	int64_t number, fallback;

	value_parse(&key->rule, key->fallback, &fallback);
	if (source->text != NULL && value_parse(&key->rule, source->text, &number) == NULL && number != fallback)
		fprintf(to, "%s:%d: %s: '%s' has no effect, because visibility = durable flushes each append (remove the line, "
		    "or set visibility = written if a power cut may lose acknowledged records)\n", path, source->line, key->name,
		    source->text);
}

/* Warns of each line for the key `k` that only durable topics use. */
static void
check_flush_key(const struct settings *settings, int k, const char *path, FILE *to)
{
	bool is_inherited[] = { [LOG_VISIBLE_WRITTEN] = false, [LOG_VISIBLE_DURABLE] = false };

	for (int32_t i = 0; i < settings->topic_count; i++) {
		const struct settings_topic *topic = &settings->topics[i];

		if (!is_set(topic->sources, k))
			is_inherited[topic->log.visibility] = true;
		else if (topic->log.visibility == LOG_VISIBLE_DURABLE)
			print_unused_flush_key(&topic->sources[k], defaults_key(k), path, to);
	}
	if (is_inherited[LOG_VISIBLE_DURABLE] && !is_inherited[LOG_VISIBLE_WRITTEN])
		print_unused_flush_key(&settings->sources[k], defaults_key(k), path, to);
}

static void
collect_warnings(struct settings *settings, const char *path, struct problems *problems)
{
	size_t length;
	FILE *to = open_memstream(&settings->warnings, &length);

	if (to != NULL) {
		print_warnings(settings->sources, path, to);
		for (int32_t i = 0; i < settings->topic_count; i++)
			print_topic_warnings(&settings->topics[i], path, to);
		check_flush_key(settings, KEY_FLUSH_INTERVAL, path, to);
		check_flush_key(settings, KEY_FLUSH_RECORDS, path, to);
		fclose(to);
	}
	problems_check_memory(problems, settings->warnings);
}

int
settings_read_at_start(const char *path, struct settings *settings, FILE *errors, FILE *warnings)
{
	struct problems problems = { 0 };

	memset(settings, 0, sizeof(*settings));
	if (parser_read(path, settings, &problems, warnings) == 0) {
		settings->host = cgroup_read_limits();
		check_addresses(settings, &problems);
		derive_workers(settings, &problems);
		settings_fit_buffers(settings, settings->workers);
		check_buffer(settings, &problems);
		derive_control(settings, &problems);
		check_gateway(settings, &problems);
		derive_segments(settings);
		collect_warnings(settings, path, &problems);
	}
	if (problems.count > 0 || problems.no_memory)
		settings_free(settings);
	return problems_report(&problems, path, errors);
}

int
settings_read(const char *path, struct settings *settings, FILE *errors)
{
	return settings_read_at_start(path, settings, errors, NULL);
}

bool
settings_is_mistake(int error)
{
	return error == EINVAL || error == ENOENT || error == EACCES || error == EISDIR || error == ENOTDIR || error == ELOOP ||
	    error == ENAMETOOLONG;
}

/* `topic` is NULL for [log]. */
static void
warn_of_retention(const struct log_settings *log, const char *topic, const char *path, FILE *warnings)
{
	char segment[32], retention[32];

	if (log->retention_bytes == 0 || log->segment_bytes <= log->retention_bytes)
		return;
	value_print_size(log->segment_bytes, segment, sizeof(segment));
	value_print_size(log->retention_bytes, retention, sizeof(retention));
	fprintf(warnings, "%s: [%s%s]: segment_bytes (%s) exceeds retention_bytes (%s); segments are removed whole, "
	    "so a partition can exceed the limit by %s (set segment_bytes = auto)\n", path, topic != NULL ? "topic " : "log",
	    topic != NULL ? topic : "", segment, retention, segment);
}

static void
warn_of_memory(const struct settings *settings, const char *path, FILE *warnings)
{
	int64_t workers = settings->buffer_bytes * settings->workers;
	int64_t gateway = settings->gateway_listen_count > 0 ? settings->gateway_buffer_bytes : 0;

	if (settings->memory_limit > 0 && workers + gateway > settings->memory_limit)
		fprintf(warnings, "%s: %s is %lldMiB, but buffers can take %lldMiB, so the kernel may kill a process under "
		    "load (%s, or lower %sbuffer_bytes and max_frame_bytes%s)\n", path, settings_name_memory(settings),
		    (long long)(settings->memory_limit / MIB), (long long)howmany(workers + gateway, MIB),
		    settings_is_machine_small(settings) ? "add memory" : "raise the limit",
		    settings->workers > 1 ? "workers, or " : "", gateway > 0 ? ", or set listen = off in [gateway]" : "");
}

void
settings_warn(const struct settings *settings, const char *path, FILE *warnings)
{
	bool inherited = false;

	if (settings->warnings != NULL)
		fputs(settings->warnings, warnings);
	for (int32_t i = 0; i < settings->topic_count; i++) {
		const struct log_settings *log = &settings->topics[i].log;

		if (log->segment_bytes == settings->log.segment_bytes && log->retention_bytes == settings->log.retention_bytes)
			inherited = true;
		else
			warn_of_retention(log, settings->topics[i].name, path, warnings);
	}
	if (inherited)
		warn_of_retention(&settings->log, NULL, path, warnings);
	warn_of_memory(settings, path, warnings);
}

const char *
settings_find_open_topic(const struct settings *settings)
{
	for (int32_t i = 0; i < settings->topic_count; i++)
		if (!is_set(settings->sources, KEY_ALLOW_WRITE) && !is_set(settings->topics[i].sources, KEY_ALLOW_WRITE))
			return settings->topics[i].name;
	return NULL;
}

void
settings_free(struct settings *settings)
{
	address_free_list(settings->listen, settings->listen_count);
	address_free_list(settings->gateway_listen, settings->gateway_listen_count);
	free(settings->http.text);
	free(settings->warnings);
	parser_free_sources(settings->sources);
	for (int32_t i = 0; i < settings->topic_count; i++)
		parser_free_sources(settings->topics[i].sources);
	free(settings->topics);
	memset(settings, 0, sizeof(*settings));
}
