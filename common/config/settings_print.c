/* logsupervisor -T: prints the effective settings, each with the line that set it. */
#include "common/config/settings.h"

#include "common/config/defaults.h"
#include "common/config/inifile.h"

static void
explain_workers(const struct settings *settings, FILE *to)
{
	fprintf(to, ", %d started", settings->workers);
	if (settings->workers < settings->workers_allowed)
		fprintf(to, ": each topic lives in one worker; %d allowed", settings->workers_allowed);
	if (settings->workers_allowed < settings->workers_asked)
		fputs(": there are no more partitions", to);
	else if (settings->workers_reason != NULL)
		fprintf(to, ": %s", settings->workers_reason);
	if (settings->lacks_descriptors)
		fputs("; the descriptor limit spreads the topics", to);
}

/* Only `workers = auto` with several workers leaves open where a topic lives. */
static void
print_topic(const struct settings *settings, const struct settings_topic *topic, const char *path, FILE *to)
{
	fprintf(to, "%s = %d ; %s:%d", topic->name, topic->partition_count, path, topic->line);
	if (settings->workers_reason == NULL || settings->workers == 1)
		fputs("\n", to);
	else if (topic->worker < 0)
		fputs(", spread\n", to);
	else
		fprintf(to, ", in worker %d\n", topic->worker);
}

/* Prints the keys of `place`. The values of `topic`, which may be NULL, take precedence over those of the whole broker. */
static void
print_keys(const struct settings *settings, const struct settings_topic *topic, enum key_place place, const char *path, FILE *to)
{
	const struct settings_source *own = topic != NULL ? topic->sources : settings->sources;
	const struct log_settings *log = topic != NULL ? &topic->log : &settings->log;

	for (int k = 0; k < KEY_COUNT; k++) {
		const struct settings_source *source = own[k].line != 0 ? &own[k] : &settings->sources[k];
		const char *text = k == KEY_SEGMENT_BYTES && log->segment_bytes == 0 ? "auto" : source->text, *quote;
		bool is_fitted = (k == KEY_BUFFER_BYTES || k == KEY_GATEWAY_BUFFER_BYTES) && source->line == 0 &&
		    settings->memory_limit > 0;
		char size[32];
		int width;

		if (defaults_key(k)->place != place || text == NULL)
			continue;
		if (is_fitted) {
			value_print_size(k == KEY_BUFFER_BYTES ? settings->buffer_bytes : settings->gateway_buffer_bytes, size,
			    sizeof(size));
			text = size;
		}
		quote = inifile_quote_for(text);
		width = fprintf(to, "%s = %s%s%s", defaults_key(k)->name, quote, text, quote);
		fprintf(to, "%*s ; %s", width < 40 ? 40 - width : 0, "", source->line != 0 ? path : "default");
		if (source->line != 0)
			fprintf(to, ":%d", source->line);
		if (k == KEY_WORKERS)
			explain_workers(settings, to);
		if (is_fitted)
			fprintf(to, ", for a %s of %lldMiB", settings_is_machine_small(settings) ? "machine" : "memory limit",
			    (long long)(settings->memory_limit >> 20));
		fprintf(to, "\n");
	}
}

static bool
sets_gateway(const struct settings *settings)
{
	for (int k = 0; k < KEY_COUNT; k++)
		if (defaults_key(k)->place == IN_GATEWAY && settings->sources[k].line != 0)
			return true;
	return false;
}

int
settings_print(const char *path, FILE *to, FILE *errors)
{
	const struct settings_topic *topic;
	struct settings settings;

	if (settings_read(path, &settings, errors) != 0)
		return -1;
	/* Scripts search the output, so this line names no key. */
	fprintf(to, "[broker]\n; These values follow the user and the limits of this command. "
	    "A service or container may have others.\n");
	print_keys(&settings, NULL, IN_BROKER, path, to);
	fprintf(to, "\n[topics]\n");
	for (topic = settings.topics; topic < settings.topics + settings.topic_count; topic++)
		print_topic(&settings, topic, path, to);
	fprintf(to, "\n[log]\n");
	print_keys(&settings, NULL, IN_LOG, path, to);
	for (topic = settings.topics; topic < settings.topics + settings.topic_count; topic++) {
		if (topic->sources == NULL)
			continue;
		fprintf(to, "\n[topic %s]\n", topic->name);
		print_keys(&settings, topic, IN_LOG, path, to);
		print_keys(&settings, topic, IN_TOPIC, path, to);
	}
	/* Print [gateway] only if the file sets it. Its keys repeat names from [broker], which would confuse older scripts. */
	if (sets_gateway(&settings)) {
		fprintf(to, "\n[gateway]\n");
		print_keys(&settings, NULL, IN_GATEWAY, path, to);
	}
	settings_free(&settings);
	return 0;
}
