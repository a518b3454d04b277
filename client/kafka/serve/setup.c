#include "client/kafka/serve/setup.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "client/kafka/exit.h"
#include "client/kafka/serve/loop.h"
#include "common/config/address.h"
#include "common/config/parser.h"

struct settings setup;

/* Parses a minimal broker.ini, so that the defaults are the broker's. Kafka supplies the partition counts later. */
static int
read_defaults(const struct kafka_options *options)
{
	FILE *file = loop_check(fdopen(memfd_create("broker.ini", MFD_CLOEXEC), "w"));
	char path[32];
	int result;

	fputs("[topics]\n", file);
	for (size_t i = 0; i < options->topic_count; i++)
		fprintf(file, "%s = 1\n", options->topics[i]);
	fflush(file);
	snprintf(path, sizeof(path), "/proc/self/fd/%d", fileno(file));
	result = settings_read(path, &setup, stderr);
	fclose(file);
	return result;
}

static const struct settings_topic *
find_topic(const struct settings *settings, const char *name)
{
	for (int32_t i = 0; i < settings->topic_count; i++)
		if (strcmp(settings->topics[i].name, name) == 0)
			return &settings->topics[i];
	return NULL;
}

static int
select_topics(const struct kafka_options *options)
{
	int32_t kept = 0;

	for (size_t i = 0; i < options->topic_count; i++)
		if (find_topic(&setup, options->topics[i]) == NULL) {
			log_error("topic '%s' is not in %s; add it to [topics]", options->topics[i], options->config);
			return -1;
		}
	for (int32_t t = 0; t < setup.topic_count; t++) {
		bool named = options->topic_count == 0;

		for (size_t i = 0; i < options->topic_count; i++)
			named |= strcmp(options->topics[i], setup.topics[t].name) == 0;
		if (named)
			setup.topics[kept++] = setup.topics[t];
		else
			parser_free_sources(setup.topics[t].sources);
	}
	setup.topic_count = kept;
	return 0;
}

static int
replace_addresses(const char *text)
{
	const char *problem;

	address_free_list(setup.listen, setup.listen_count);
	setup.listen = loop_check(calloc(1, sizeof(*setup.listen)));
	setup.listen_count = 1;
	problem = address_parse(text, strlen(text), setup.listen);
	if (problem == NULL)
		return 0;
	log_error("--listen: '%s' %s; write HOST:PORT or unix:PATH", text, problem);
	return -1;
}

int
setup_read(const struct kafka_options *options)
{
	if (options->config == NULL && options->topic_count == 0) {
		log_error("serve needs topics: name them, or use -f broker.ini");
		return -1;
	}
	if ((options->config != NULL ? settings_read_at_start(options->config, &setup, stderr, stderr) :
	    read_defaults(options)) != 0) {
		if (!settings_is_mistake(errno))
			exit(KAFKA_EXIT_INTERNAL);	/* systemd restarts serve after this exit code */
		return -1;
	}
	if (select_topics(options) != 0)
		return -1;
	return options->listen != NULL ? replace_addresses(options->listen) : 0;
}

void
setup_reload_rules(const struct kafka_options *options, struct topics *topics)
{
	struct settings next;

	if (options->config == NULL || settings_read(options->config, &next, stderr) != 0) {
		log_warning("nothing was reloaded: %s", options->config == NULL ? "serve runs without -f" : "fix the errors above");
		return;
	}
	for (int32_t i = 0; i < topics->count; i++) {
		const struct settings_topic *topic = find_topic(&next, topics->list[i].name);

		if (topic == NULL)
			continue;
		topics->list[i].log.allow_read = setup.topics[i].log.allow_read = topic->log.allow_read;
		topics->list[i].log.allow_write = setup.topics[i].log.allow_write = topic->log.allow_write;
	}
	memcpy(setup.allow_origin, next.allow_origin, sizeof(setup.allow_origin));
	memcpy(setup.allow_host, next.allow_host, sizeof(setup.allow_host));
	setup.always_check_host = next.always_check_host;
	settings_free(&next);
	log_info("reloaded the access rules of %s; other changes need a restart", options->config);
}

rd_kafka_conf_t *
setup_build_consumer(const struct kafka_setting *defaults)
{
	rd_kafka_conf_t *conf = kafka_settings_build(RD_KAFKA_CONSUMER, defaults, NULL);

	rd_kafka_conf_set(conf, "isolation.level", "read_committed", NULL, 0);
	/* librdkafka requires fetch.max.bytes to be at least message.max.bytes. A low value here allows small fetches. */
	rd_kafka_conf_set(conf, "message.max.bytes", "1000", NULL, 0);
	return conf;
}
