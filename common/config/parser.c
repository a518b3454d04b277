/* Reads broker.ini into struct settings; see parser.h. inifile.c splits the lines. */
#include "common/config/parser.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/config/address.h"
#include "common/config/allow.h"
#include "common/config/defaults.h"
#include "common/config/headers.h"
#include "common/config/inifile.h"
#include "common/spelling.h"

_Static_assert((int)INIFILE_VALUE_MAX < GATEWAY_TEXT_BYTES, "every value fits the texts of the gateway");

enum { SUGGESTION_TOPICS_MAX = 1000 };	/* with more topics, looking for a similar name takes too long */

struct parser {
	struct settings *settings;
	struct problems *problems;
	const char *path;
	FILE *warnings;			/* NULL: an unknown user or group, or an ambiguous limit, is an error */
	struct settings_topic *sections;	/* each [topic NAME]; they may come before [topics] */
	int32_t section_count;
	size_t metadata_bytes;		/* the size of a METADATA reply for the topics so far */
	int first_lines[IN_TOPIC];	/* the header line of each section other than [topic NAME] */

	/* The current section. */
	enum key_place place;		/* NOWHERE if its header is invalid */
	int place_line;
	char place_name[INIFILE_NAME_MAX + 1];
	bool place_empty;
	struct settings_topic *topic;	/* NULL outside [topic NAME] */
};

static const char *const place_names[] = {
	[IN_BROKER] = "broker", [IN_TOPICS] = "topics", [IN_LOG] = "log", [IN_GATEWAY] = "gateway", [IN_TOPIC] = "topic NAME",
};

/* ---- values ---- */

struct value {
	int64_t number;
	struct settings_address *addresses;
	int address_count;
	struct access_list access;
};

/* Returns NULL, or what is wrong. If a single address is wrong, *text then names that one. */
static const char *
parse_addresses(struct parser *p, bool only_one, const char **text, struct value *value)
{
	size_t length;

	for (const char *next = *text; (length = value_find_word(&next)) > 0; next += length) {
		struct settings_address *address =
		    problems_grow(p->problems, value->addresses, (size_t)value->address_count, sizeof(*address));
		const char *wrong;

		if (address == NULL)
			return NULL;
		value->addresses = address;
		address += value->address_count++;
		wrong = address_parse(next, length, address);
		problems_check_memory(p->problems, address->text);
		if (wrong != NULL || (only_one && address->path != NULL)) {
			*text = address->text;
			return wrong != NULL ? wrong : "is not host:port";
		}
		if (only_one && value->address_count > 1)
			return "is more than one address";
	}
	return value->address_count == 0 ? "names no address" : NULL;
}

static bool
is_header(const struct value_rule *rule)
{
	return rule->kind == VALUE_ORIGINS || rule->kind == VALUE_HOSTS || rule->kind == VALUE_PARAMETERS ||
	    rule->kind == VALUE_MEDIA_TYPE;
}

/* Returns false after reporting the key, the value and what is allowed. */
static bool
parse_value(struct parser *p, int line, const char *name, const struct value_rule *rule, const char *text, struct value *value)
{
	const char *wrong = value_parse(rule, text, &value->number);
	char allowed[VALUE_ALLOWED_BYTES], word[ALLOW_TEXT_BYTES], unknown[ALLOW_TEXT_BYTES] = "";

	if (rule->kind == VALUE_ACCESS &&
	    (wrong = allow_parse_known(text, &value->access, word, p->warnings != NULL ? unknown : NULL)) != NULL)
		text = word;
	if (wrong == NULL && *unknown != '\0') {
		fprintf(p->warnings, "%s:%d: %s: '%s' names no user or group of this machine, and matches no one "
		    "(correct the rule, and reload)\n", p->path, line, name, unknown);
		p->settings->has_ignored_values = true;
	}
	if (is_header(rule) && value->number != 0 && (wrong = headers_check(rule->kind, text, word)) != NULL)
		text = word;
	if (wrong == allow_lookup_failed) {
		p->problems->read_error = EAGAIN;
		problems_add(p->problems, line, "%s: '%s' %s: %s (try again, or write the number instead of the name)", name, text,
		    wrong, strerror(errno));
		return false;
	}
	if ((rule->kind == VALUE_ADDRESS || rule->kind == VALUE_ADDRESSES) && value->number != 0)
		wrong = parse_addresses(p, rule->kind == VALUE_ADDRESS, &text, value);
	if (wrong == NULL)
		return true;
	value_allowed(rule, allowed);
	if (*text == '\0')
		problems_add(p->problems, line, "%s: no value (allowed: %s)", name, allowed);
	else
		problems_add(p->problems, line, "%s: '%s' %s (allowed: %s)", name, text, wrong, allowed);
	return false;
}

static struct settings_source *
find_source(struct parser *p, int k)
{
	return p->topic != NULL ? &p->topic->sources[k] : &p->settings->sources[k];
}

/* Moves a valid value into its member of the settings. */
static void
store_value(struct parser *p, int k, const char *text, struct value *value)
{
	const struct key *key = defaults_key(k);
	struct settings *settings = p->settings;
	struct log_settings *log = p->topic != NULL ? &p->topic->log : &settings->log;
	char normal[32], *copy = strdup(value_normalize(&key->rule, text, value->number, normal, sizeof(normal)));

	find_source(p, k)->text = problems_check_memory(p->problems, copy);
	find_source(p, k)->warning = defaults_find_warning(k, text);
	if (k == KEY_LISTEN) {
		settings->listen = value->addresses;
		settings->listen_count = value->address_count;
		*value = (struct value){ 0 };
	} else if (k == KEY_GATEWAY_LISTEN) {
		settings->gateway_listen = value->addresses;
		settings->gateway_listen_count = value->address_count;
		*value = (struct value){ 0 };
	} else if (k == KEY_HTTP && value->address_count > 0)
		settings->http = value->addresses[--value->address_count];
	else if (k == KEY_DATA_DIR)
		settings->data_dir = copy;
	else if (k == KEY_CONTROL && value->number != 0)
		settings->control = copy;
	else if (k == KEY_ALLOW_READ)
		log->allow_read = value->access;
	else if (k == KEY_ALLOW_WRITE)
		log->allow_write = value->access;
	else if (k == KEY_CONTENT_TYPE)
		snprintf(p->topic != NULL ? p->topic->content_type : settings->content_type, GATEWAY_TEXT_BYTES, "%s", text);
	else if (is_header(&key->rule))
		snprintf((char *)settings + key->offset, key->size, "%s", value->number != 0 ? text : "");
	else if (key->place == IN_LOG)
		defaults_store(log, key, value->number);
	else
		defaults_store(key->place == IN_TOPIC ? (void *)p->topic : settings, key, value->number);
}

/* Returns the text to store. A start turns an ambiguous limit off, so that the broker comes up and removes nothing. */
static const char *
refuse_ambiguous(struct parser *p, int line, int k, const char *text, struct value *value)
{
	const char *name = defaults_key(k)->name;
	char why[DEFAULTS_WHY_BYTES];

	if (!defaults_is_ambiguous(k, text, value->number, why))
		return text;
	if (p->warnings == NULL) {
		problems_add(p->problems, line, "%s: '%s' %s", name, text, why);
	} else {
		fprintf(p->warnings, "%s:%d: %s: '%s' %s; this limit is off until you correct it and reload\n", p->path, line,
		    name, text, why);
		p->settings->has_ignored_values = true;
	}
	value->number = 0;
	return "off";
}

/* `line` is 0 for a default. */
static void
take_key(struct parser *p, int line, int k, const char *text)
{
	const struct key *key = defaults_key(k);
	int first = find_source(p, k)->line;
	struct value value = { 0 };

	if (first != 0)
		problems_add(p->problems, line, "key '%s' is repeated (the first is on line %d; remove one)", key->name, first);
	else
		find_source(p, k)->line = line;
	if (parse_value(p, line, key->name, &key->rule, text, &value) && first == 0) {
		text = refuse_ambiguous(p, line, k, text, &value);
		store_value(p, k, text, &value);
	}
	address_free_list(value.addresses, value.address_count);
}

/* ---- topics ---- */

/* Returns NULL if the name does not fit or memory is out. */
static struct settings_topic *
add_topic(struct parser *p, struct settings_topic **list, int32_t *count, int line, const char *name)
{
	struct settings_topic *topic;

	if (strlen(name) > CODEC_TOPIC_NAME_MAX ||
	    (topic = problems_grow(p->problems, *list, (size_t)*count, sizeof(*topic))) == NULL)
		return NULL;
	*list = topic;
	topic += (*count)++;
	*topic = (struct settings_topic){ .group = -1, .line = line };
	memcpy(topic->name, name, strlen(name) + 1);
	return topic;
}

/* Clients accept no reply above CODEC_ANSWER_MAX_BYTES, and they may ask for the METADATA of all topics. */
static void
check_metadata_size(struct parser *p, const struct settings_topic *topic)
{
	if (p->metadata_bytes > CODEC_ANSWER_MAX_BYTES)
		return;
	p->metadata_bytes += codec_metadata_topic_bytes(2, strlen(topic->name), topic->partition_count);
	if (p->metadata_bytes > CODEC_ANSWER_MAX_BYTES)
		problems_add(p->problems, topic->line, "with the %d partitions of topic '%s' a METADATA reply for all topics is "
		    "longer than the %d bytes that clients accept (use fewer partitions, at most about %d in all)",
		    topic->partition_count, topic->name, CODEC_ANSWER_MAX_BYTES, CODEC_ANSWER_MAX_BYTES / 24);
}

static void
take_topic(struct parser *p, int line, const char *name, const char *text)
{
	static const struct value_rule rule = { VALUE_COUNT, 1, TOPICS_PARTITIONS_MAX, NULL };
	struct settings_topic *topic = add_topic(p, &p->settings->topics, &p->settings->topic_count, line, name);
	struct value count = { 0 };

	if (!codec_topic_name_valid(name, strlen(name)))
		problems_add(p->problems, line, "'%s' is not a valid topic name (1 to %d characters from A-Z a-z 0-9 . _ -, "
		    "and neither '.' nor '..')", name, CODEC_TOPIC_NAME_MAX);
	if (!parse_value(p, line, name, &rule, text, &count)) {
		count.number = 1;
		if (defaults_is_log_key(name))
			problems_add(p->problems, line, "'%s' is a key of [log], but this line is in [topics] (move it to [log])",
			    name);
	}
	if (topic == NULL)
		return;
	topic->partition_count = (int32_t)count.number;
	check_metadata_size(p, topic);
}

static int
compare_names(const void *a, const void *b)
{
	return strcmp(((const struct settings_topic *)a)->name, ((const struct settings_topic *)b)->name);
}

static int
compare_topics(const void *a, const void *b)
{
	const struct settings_topic *x = a, *y = b;
	int order = compare_names(a, b);

	return order != 0 ? order : x->line - y->line;
}

static void
report_unknown_topic(struct parser *p, int line, const char *name)
{
	const char *best = NULL;

	for (int32_t i = 0; i < p->settings->topic_count && p->settings->topic_count <= SUGGESTION_TOPICS_MAX; i++)
		best = spelling_suggest(name, p->settings->topics[i].name, best);
	if (!codec_topic_name_valid(name, strlen(name)))
		problems_add(p->problems, line, "[topic %s]: '%s' is not a valid topic name (write [topic NAME])", name, name);
	else if (best != NULL)
		problems_add(p->problems, line, "[topic %s]: no such topic in [topics] (did you mean '%s'?)", name, best);
	else
		problems_add(p->problems, line, "[topic %s]: no such topic in [topics] (add '%s = partitions' there)", name, name);
}

/* Moves the values of a [topic NAME] into its topic. */
static void
join_section(struct parser *p, struct settings_topic *section)
{
	struct settings_topic *topic =
	    bsearch(section, p->settings->topics, (size_t)p->settings->topic_count, sizeof(*topic), compare_names);

	if (topic == NULL)
		report_unknown_topic(p, section->line, section->name);
	else if (topic->sources != NULL)
		problems_add(p->problems, section->line, "section [topic %s] is repeated (the first is on line %d; merge them)",
		    section->name, topic->section_line);
	else {
		for (int k = 0; k < KEY_COUNT; k++)
			if (defaults_key(k)->place == IN_LOG && section->sources[k].line != 0)
				defaults_copy(&topic->log, &section->log, defaults_key(k));
		if (section->sources[KEY_CONTENT_TYPE].line != 0)
			memcpy(topic->content_type, section->content_type, GATEWAY_TEXT_BYTES);
		topic->group = section->group;
		topic->section_line = section->line;
		topic->sources = section->sources;
		section->sources = NULL;
	}
}

static void
finish_topics(struct parser *p)
{
	struct settings_topic *first = p->settings->topics, *end = first + p->settings->topic_count;

	qsort(first, (size_t)p->settings->topic_count, sizeof(*first), compare_topics);
	for (struct settings_topic *topic = first; topic < end; topic++) {
		topic->log = p->settings->log;
		memcpy(topic->content_type, p->settings->content_type, GATEWAY_TEXT_BYTES);
		if (compare_names(first, topic) != 0)
			first = topic;
		if (first != topic)
			problems_add(p->problems, topic->line, "topic '%s' is repeated (the first is on line %d; remove one)",
			    first->name, first->line);
	}
	for (int32_t i = 0; i < p->section_count; i++)
		join_section(p, &p->sections[i]);
}

/* ---- sections ---- */

/* [gateway] may be empty, so that commenting out its listen turns it off. */
static void
close_section(struct parser *p)
{
	if (p->place_empty && p->place == IN_TOPICS)
		problems_add(p->problems, p->place_line, "section [topics] is empty (add a line 'NAME = partitions')");
	else if (p->place_empty && p->place != NOWHERE && p->place != IN_GATEWAY)
		problems_add(p->problems, p->place_line, "section [%s] is empty (remove it)", p->place_name);
	p->place = NOWHERE;
	p->topic = NULL;
}

static void
open_topic_section(struct parser *p, int line, const char *name)
{
	if (*name == '\0')
		problems_add(p->problems, line, "section [topic] without a topic (write [topic NAME])");
	else if ((p->topic = add_topic(p, &p->sections, &p->section_count, line, name)) != NULL) {
		p->topic->sources = problems_check_memory(p->problems, calloc(KEY_COUNT, sizeof(*p->topic->sources)));
		p->place = p->topic->sources != NULL ? IN_TOPIC : NOWHERE;
	}
}

static void
take_section(void *user, int line, const char *name)
{
	struct parser *p = user;
	char word[INIFILE_NAME_MAX + 1];
	const char *best = NULL;

	close_section(p);
	p->place_line = line;
	p->place_empty = true;
	if (name == NULL)
		return;
	snprintf(p->place_name, sizeof(p->place_name), "%s", name);
	snprintf(word, sizeof(word), "%.*s", (int)strcspn(name, " \t"), name);
	for (enum key_place place = IN_BROKER; place < IN_TOPIC; place++) {
		best = spelling_suggest(word, place_names[place], best);
		if (strcasecmp(name, place_names[place]) == 0)
			p->place = place;
	}
	if (strcasecmp(word, "topic") == 0)
		open_topic_section(p, line, name + 5 + strspn(name + 5, " \t"));
	else if (p->place == NOWHERE && best != NULL)
		problems_add(p->problems, line, "unknown section [%s] (did you mean [%s]?)", name, best);
	else if (p->place == NOWHERE)
		problems_add(p->problems, line, "unknown section [%s] (allowed: [broker], [topics], [log], [topic NAME] and "
		    "[gateway])", name);
	else if (p->first_lines[p->place] != 0)
		problems_add(p->problems, line, "section [%s] is repeated (the first is on line %d; merge them)", name,
		    p->first_lines[p->place]);
	else
		p->first_lines[p->place] = line;
}

/* ---- keys ---- */

static bool
fits_section(const struct parser *p, int k)
{
	return k >= 0 && (defaults_key(k)->place == p->place || (p->place == IN_TOPIC && defaults_key(k)->place == IN_LOG));
}

/* Returns the key's index, or -1. If two keys have the name, prefers the one of the current section, else the first. */
static int
find_key(const struct parser *p, const char *name)
{
	int found = -1;

	for (int k = 0; k < KEY_COUNT; k++)
		if (strcasecmp(defaults_key(k)->name, name) == 0 && (found < 0 || fits_section(p, k)))
			found = k;
	return found;
}

static void
report_unknown_key(struct parser *p, int line, const char *name, const char *home)
{
	const char *best = NULL;

	for (int k = 0; k < KEY_COUNT; k++)
		if (fits_section(p, k))
			best = spelling_suggest(name, defaults_key(k)->name, best);
	if (home != NULL)
		problems_add(p->problems, line, "unknown key '%s' in [%s] (move it to [%s])", name, p->place_name, home);
	else if (best != NULL)
		problems_add(p->problems, line, "unknown key '%s' in [%s] (did you mean '%s'?)", name, p->place_name, best);
	else
		problems_add(p->problems, line, "unknown key '%s' in [%s] (broker.ini(5) lists the keys)", name, p->place_name);
}

static void
take_entry(void *user, int line, const char *name, const char *text)
{
	struct parser *p = user;
	int k = p->place == IN_TOPICS ? -1 : find_key(p, name);
	const char *home = k >= 0 ? place_names[defaults_key(k)->place] : NULL;

	p->place_empty = false;
	if (p->place_line == 0)
		problems_add(p->problems, line, "key '%s' comes before the first section (write [%s] above it)", name,
		    home != NULL ? home : "broker");
	else if (p->place == IN_TOPICS)
		take_topic(p, line, name, text);
	else if (fits_section(p, k))
		take_key(p, line, k, text);
	else if (p->place != NOWHERE)
		report_unknown_key(p, line, name, home);
}

/* Reports a malformed line. Its key or topic counts as given, so that it causes no second error. */
static void
take_malformed(void *user, int line, const char *name, const char *text)
{
	struct parser *p = user;
	int k = name != NULL ? find_key(p, name) : -1;

	p->place_empty = false;
	problems_add(p->problems, line, "%s", text);
	if (p->place == IN_TOPICS && name != NULL)
		take_topic(p, line, name, "1");
	else if (fits_section(p, k) && find_source(p, k)->line == 0)
		find_source(p, k)->line = line;
}

/* ---- the file ---- */

/* Opens only a regular file or a FIFO. A directory would read as an empty file, and a device might never end. */
static FILE *
open_file(const char *path)
{
	struct stat st;
	FILE *file;
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY);

	if (fd < 0)
		return NULL;
	if (fstat(fd, &st) == 0 && !S_ISREG(st.st_mode) && !S_ISFIFO(st.st_mode)) {
		close(fd);
		errno = S_ISDIR(st.st_mode) ? EISDIR : EINVAL;
		return NULL;
	}
	file = fdopen(fd, "r");
	if (file == NULL)
		close(fd);
	return file;
}

static int
read_file(struct parser *p, const char *path)
{
	static const struct inifile_handler handler = { take_section, take_entry, take_malformed };
	FILE *file = open_file(path);
	const char *encoding = NULL;
	int result = file != NULL ? inifile_read(file, &handler, p, &encoding, &p->settings->file_sum) : -1;

	if (encoding != NULL)
		problems_add(p->problems, PROBLEMS_WHOLE_FILE,
		    "the file is in %s (save it as UTF-8, or use 'iconv -f %s -t UTF-8')", encoding, encoding);
	else if (result < 0 && errno == EFBIG)
		problems_add(p->problems, PROBLEMS_WHOLE_FILE, "the file is larger than %dMiB, the limit for broker.ini (check the "
		    "path after -f)", INIFILE_MAX_MIB);
	else if (result < 0) {
		p->problems->read_error = errno;
		problems_add(p->problems, PROBLEMS_WHOLE_FILE, "cannot be read: %s",
		    errno == EINVAL ? "Not a file" : strerror(errno));
	}
	if (file != NULL)
		fclose(file);
	return result;
}

static void
finish_file(struct parser *p)
{
	close_section(p);
	for (int k = 0; k < KEY_COUNT; k++)
		if (find_source(p, k)->line == 0 && defaults_key(k)->fallback != NULL)
			take_key(p, 0, k, defaults_key(k)->fallback);
	if (p->settings->topic_count > 0)
		finish_topics(p);
	else if (p->first_lines[IN_TOPICS] == 0)
		problems_add(p->problems, PROBLEMS_WHOLE_FILE,
		    "no topics (add a section [topics] with a line 'NAME = partitions')");
}

int
parser_read(const char *path, struct settings *settings, struct problems *problems, FILE *warnings)
{
	struct parser p = { settings, problems, path, warnings,
		.metadata_bytes = codec_metadata_head_bytes() - CODEC_LENGTH_BYTES };
	int result;

	settings->sources = problems_check_memory(problems, calloc(KEY_COUNT, sizeof(*settings->sources)));
	result = settings->sources != NULL ? read_file(&p, path) : -1;
	if (result == 0 && !problems->no_memory)
		finish_file(&p);
	for (int32_t i = 0; i < p.section_count; i++)
		parser_free_sources(p.sections[i].sources);
	free(p.sections);
	return problems->no_memory ? -1 : result;
}

void
parser_free_sources(struct settings_source *sources)
{
	for (int k = 0; sources != NULL && k < KEY_COUNT; k++)
		free(sources[k].text);
	free(sources);
}
