/* Messages name the place of a bad setting. They repeat no value, and no key that may be part of a password. */
#include "client/kafka/settings.h"

#include <sys/queue.h>
#include <sys/stat.h>

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "client/kafka/exit.h"
#include "client/kafka/secrets.h"
#include "common/log.h"

enum { TEXT_BYTES = 512, FILE_BYTES = 1024 * 1024 };

struct entry {
	STAILQ_ENTRY(entry) link;
	const char *key, *value;	/* point into `text` */
	bool in_file;
	char place[TEXT_BYTES];
	char text[];
};

static STAILQ_HEAD(, entry) entries = STAILQ_HEAD_INITIALIZER(entries);

static const struct kafka_setting common_defaults[] = {
	{ "client.id", "logbroker-kafka" },
	{ "check.crcs", "true" },
	{ "log.thread.name", "false" },
	{ "reconnect.backoff.max.ms", "1000" },
	{ "socket.keepalive.enable", "true" },
	{ "socket.nagle.disable", "true" },
	{ NULL, NULL },
};

/* A NULL value means that the key must stay unset. */
static const struct kafka_setting always_required[] = {
	{ "acks", "all" },
	{ "allow.auto.create.topics", "false" },
	{ "auto.commit.enable", "false" },
	{ "auto.offset.reset", "error" },
	{ "delivery.report.only.error", "false" },
	{ "enable.auto.commit", "false" },
	{ "enable.gapless.guarantee", "true" },
	{ "enable.idempotence", "true" },
	{ "log.queue", "false" },
	{ "test.mock.num.brokers", "0" },
	{ "transactional.id", NULL },
	{ NULL, NULL },
};

/* These queue events that no verb reads. They are harmless to ignore, and other programs may share the file. */
static const struct kafka_setting ignored[] = {
	{ "enabled_events", "0" },
	{ "statistics.interval.ms", "0" },
	{ NULL, NULL },
};

/* With idempotence, a consumer would ask for a producer id, which needs the permission to write. */
static const struct kafka_setting consumer_overrides[] = {
	{ "enable.gapless.guarantee", "false" },
	{ "enable.idempotence", "false" },
	{ NULL, NULL },
};

static char *
trim_spaces(char *text)
{
	size_t length = strlen(text);

	while (length > 0 && isspace((unsigned char)text[length - 1]))
		text[--length] = '\0';
	return text + strspn(text, " \t");
}

/* Text that was copied from a web page has no-break spaces. */
static void
replace_no_break_spaces(char *text, const char *end)
{
	while ((text = strstr(text, "\xC2\xA0")) != NULL && text < end)
		memset(text, ' ', 2);
}

/* `path` is NULL for -X, whose value keeps its spaces. */
static void
add_entry(const char *text, const char *path, unsigned number)
{
	struct entry *entry = malloc(sizeof(*entry) + strlen(text) + 1);
	struct stat status;
	char *rest;

	if (entry == NULL)
		log_fatal(KAFKA_EXIT_INTERNAL, "out of memory");
	STAILQ_INSERT_TAIL(&entries, entry, link);
	snprintf(entry->place, sizeof(entry->place), "%s%s%u", path != NULL ? path : "-X", path != NULL ? ":" : " number ", number);
	rest = memcpy(entry->text, text, strlen(text) + 1);
	entry->in_file = path != NULL;
	entry->key = trim_spaces(strsep(&rest, "="));
	if (rest == NULL)
		log_fatal(KAFKA_EXIT_USAGE, "%s: expected KEY=VALUE", entry->place);
	entry->value = path != NULL ? trim_spaces(rest) : rest;
	if (kafka_secrets_note(entry->key, entry->value)) {
		if (path == NULL && rest[0] == '\0')
			log_fatal(KAFKA_EXIT_USAGE, "%s: the value is empty; put no space after '='", entry->place);
		if (path != NULL && stat(path, &status) == 0 && (status.st_mode & S_IROTH) != 0)
			log_warning("%s: other users may be able to read this secret; run chmod o-r on the file", entry->place);
	} else if (strcmp(entry->key, "sasl.jaas.config") == 0) {
		log_fatal(KAFKA_EXIT_USAGE, "%s: sasl.jaas.config is for Java; use sasl.username and sasl.password", entry->place);
	} else if (kafka_secrets_assigned_in(entry->value)) {
		log_fatal(KAFKA_EXIT_USAGE, "%s: the value contains another setting; give each its own line or -X", entry->place);
	}
}

static void
take_line(char *line, size_t length, const char *path, unsigned number)
{
	static const char bom[] = "\xEF\xBB\xBF";
	bool binary = strlen(line) != length;

	/* A secret may contain any character. */
	replace_no_break_spaces(line, kafka_secrets_assigned_in(line) ? strchr(line, '=') : line + length);
	line = trim_spaces(strncmp(line, bom, strlen(bom)) == 0 ? line + strlen(bom) : line);
	if (binary || strchr(line, '\r') != NULL)
		log_fatal(KAFKA_EXIT_USAGE, "%s:%u: save the file as UTF-8 text with LF or CRLF line ends", path, number);
	if (line[0] != '\0' && line[0] != '#')
		add_entry(line, path, number);
}

void
kafka_settings_read_file(const char *path)
{
	static char text[FILE_BYTES + 1];
	FILE *file = fopen(path, "re");
	size_t bytes = file != NULL ? fread(text, 1, sizeof(text), file) : 0;
	unsigned number = 0;
	char *end;

	if (file == NULL || ferror(file))
		log_fatal(KAFKA_EXIT_USAGE, "cannot read the Kafka settings in %s: %s", path, strerror(errno));
	if (bytes > FILE_BYTES)
		log_fatal(KAFKA_EXIT_USAGE,
		    "%s is larger than 1 MiB; -F needs a file of Kafka settings, one KEY=VALUE a line", path);
	text[bytes] = '\n';
	for (char *line = text; line < text + bytes; line = end + 1) {
		end = rawmemchr(line, '\n');
		*end = '\0';
		take_line(line, (size_t)(end - line), path, ++number);
	}
	explicit_bzero(text, bytes);
	fclose(file);
}

void
kafka_settings_take_argument(char *argument)
{
	static unsigned number;
	char *value = argument + strcspn(argument, "=");

	add_entry(argument, NULL, ++number);
	explicit_bzero(value, strlen(value));
}

static void
apply_list(rd_kafka_conf_t *conf, const struct kafka_setting *list)
{
	char reason[TEXT_BYTES];

	for (; list != NULL && list->key != NULL; list++)
		if (list->value != NULL &&
		    rd_kafka_conf_set(conf, list->key, list->value, reason, sizeof(reason)) != RD_KAFKA_CONF_OK)
			log_fatal(KAFKA_EXIT_USAGE, "librdkafka refuses %s=%s: %s", list->key, list->value, reason);
}

/* A stray line of a password or of base64 can look like KEY=VALUE. */
static bool
is_safe_to_name(const struct entry *entry)
{
	for (const char *letter = entry->key; *letter != '\0'; letter++)
		if (!isalpha((unsigned char)*letter) && strchr("._-", *letter) == NULL)
			return false;
	return entry->value[0] != '\0' && entry->value[0] != '=' && (!entry->in_file || strchr(entry->key, '.') != NULL);
}

static _Noreturn void
refuse_unknown(const struct entry *entry)
{
	char name[TEXT_BYTES] = "";

	if (is_safe_to_name(entry))
		snprintf(name, sizeof(name), " '%.80s'", entry->key);
	log_fatal(KAFKA_EXIT_USAGE, "%s: unknown setting%s; librdkafka's CONFIGURATION.md lists the keys, in lower case",
	    entry->place, kafka_secrets_hide(name));
}

static void
apply_entry(rd_kafka_conf_t *conf, const struct entry *entry)
{
	static const char prefix[] = "topic.";	/* kcat accepts this prefix on topic settings. */
	char reason[TEXT_BYTES];
	rd_kafka_conf_res_t result = rd_kafka_conf_set(conf, entry->key, entry->value, reason, sizeof(reason));

	if (result == RD_KAFKA_CONF_UNKNOWN && strncmp(entry->key, prefix, strlen(prefix)) == 0)
		result = rd_kafka_conf_set(conf, entry->key + strlen(prefix), entry->value, reason, sizeof(reason));
	if (result == RD_KAFKA_CONF_UNKNOWN)
		refuse_unknown(entry);
	if (result != RD_KAFKA_CONF_OK && strstr(reason, "at build time") != NULL)
		log_fatal(KAFKA_EXIT_USAGE, "%s: %s needs a feature that this build of librdkafka lacks", entry->place, entry->key);
	if (result != RD_KAFKA_CONF_OK && strstr(entry->key, "truststore") != NULL)
		log_fatal(KAFKA_EXIT_USAGE, "%s: %s is for Java; use ssl.ca.location with a PEM file", entry->place, entry->key);
	if (result != RD_KAFKA_CONF_OK) {
		const char *range = strstr(trim_spaces(reason), "outside allowed range");

		log_fatal(KAFKA_EXIT_USAGE, "%s: invalid value for %s: %s", entry->place, entry->key,
		    range != NULL ? range : "write it without quotes or a comment, and see librdkafka's CONFIGURATION.md");
	}
}

static const char *
get_value(const rd_kafka_conf_t *conf, const char *key, char value[TEXT_BYTES], const char *unset)
{
	size_t size = TEXT_BYTES;

	return rd_kafka_conf_get(conf, key, value, &size) == RD_KAFKA_CONF_OK ? value : unset;
}

/* Compares effective values, so that every alias and spelling is covered. */
static void
refuse_changes(const rd_kafka_conf_t *before, const rd_kafka_conf_t *after, const struct kafka_setting *list,
    const struct entry *entry)
{
	char old[TEXT_BYTES], new[TEXT_BYTES];

	for (; list != NULL && list->key != NULL; list++)
		if (strcmp(get_value(before, list->key, old, "\n"), get_value(after, list->key, new, "\n")) != 0)
			log_fatal(KAFKA_EXIT_USAGE, "%s: remove %s; logbroker-kafka needs %s to be %s", entry->place, entry->key,
			    list->key, list->value != NULL ? list->value : "unset");
}

rd_kafka_conf_t *
kafka_settings_build(rd_kafka_type_t type, const struct kafka_setting *defaults, const struct kafka_setting *required)
{
	rd_kafka_conf_t *conf = rd_kafka_conf_new(), *before;
	const struct entry *entry;

	apply_list(conf, common_defaults);
	apply_list(conf, defaults);
	apply_list(conf, always_required);
	apply_list(conf, required);
	before = rd_kafka_conf_dup(conf);
	STAILQ_FOREACH(entry, &entries, link) {
		apply_entry(conf, entry);
		refuse_changes(before, conf, always_required, entry);
		refuse_changes(before, conf, required, entry);
	}
	rd_kafka_conf_destroy(before);
	apply_list(conf, ignored);
	if (type == RD_KAFKA_CONSUMER)
		apply_list(conf, consumer_overrides);
	return conf;
}

void
kafka_settings_check(void)
{
	rd_kafka_conf_t *conf = kafka_settings_build(RD_KAFKA_PRODUCER, NULL, NULL);
	char buffer[TEXT_BYTES];
	const char *servers = get_value(conf, "bootstrap.servers", buffer, "");

	rd_kafka_conf_destroy(conf);
	if (servers[0] == '\0')
		log_fatal(KAFKA_EXIT_USAGE,
		    "Kafka's address is missing; set bootstrap.servers=HOST:PORT with -X or in the file of -F");
	/* librdkafka would look up each word of a comment, or USER:PASSWORD@HOST, as a host name, and log it. */
	if (strpbrk(servers, "#;\"'@=") != NULL)
		log_fatal(KAFKA_EXIT_USAGE,
		    "bootstrap.servers must be HOST:PORT[,HOST:PORT...], without quotes, a user or a comment");
}
