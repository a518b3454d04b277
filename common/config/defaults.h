/* The keys of broker.ini: name, section, default, allowed values, and what a change needs. Reads no file. */
#ifndef COMMON_DEFAULTS_H
#define COMMON_DEFAULTS_H

#include <stdbool.h>

#include "common/config/values.h"

/* The section of a key. [topic NAME] also accepts the keys of [log]. */
enum key_place { NOWHERE, IN_BROKER, IN_TOPICS, IN_LOG, IN_GATEWAY, IN_TOPIC };

/* What must restart before a new value takes effect. */
enum key_change { CHANGES_AT_ONCE = 1, CHANGES_WITH_WORKERS, CHANGES_WITH_SERVICE };

/* The rows of the table that code refers to. */
enum {
	KEY_GROUP, KEY_LISTEN, KEY_DATA_DIR, KEY_WORKERS, KEY_CONTROL, KEY_HTTP, KEY_MAX_CONNECTIONS, KEY_MAX_FRAME_BYTES,
	KEY_BUFFER_BYTES, KEY_SEGMENT_BYTES = 18, KEY_FLUSH_INTERVAL = 21, KEY_FLUSH_RECORDS, KEY_VISIBILITY, KEY_RETENTION_BYTES,
	KEY_RETENTION_AGE, KEY_ALLOW_READ = 28, KEY_ALLOW_WRITE, KEY_CONTENT_TYPE, KEY_GATEWAY_LISTEN, KEY_ALLOW_ORIGIN,
	KEY_ALLOW_HOST, KEY_CHECK_HOST, KEY_IGNORE_PARAMETERS, KEY_GATEWAY_BUFFER_BYTES, KEY_COUNT,
};

struct key {
	const char *name;
	const char *fallback;	/* the default in the notation of broker.ini, or NULL */
	struct value_rule rule;
	enum key_change change;
	enum key_place place;
	size_t offset, size;	/* of the value in its `base`; size is 0 for paths, addresses and content_type */
};

const struct key *defaults_key(int index);

/* True if a topic with this name is probably a key of [log] in the wrong section. */
bool defaults_is_log_key(const char *name);

/* The key's place gives the type of `base`: struct log_settings for IN_LOG, settings_topic for IN_TOPIC, else settings. */
void defaults_store(void *base, const struct key *key, int64_t number);
void defaults_copy(void *base, const void *from_base, const struct key *key);

/* Returns why the valid value `text` of key `index` probably does not do what was intended, or NULL. */
const char *defaults_find_warning(int index, const char *text);

enum { DEFAULTS_WHY_BYTES = 160 };

/* Returns true, with both readings in `why`, if a valid retention limit may remove far more records than its author meant. */
bool defaults_is_ambiguous(int index, const char *text, int64_t number, char *why);

/* The defaults that depend on the machine. The caller frees the path; it is NULL if memory is out. */
int32_t defaults_count_workers(void);
char *defaults_find_control(const char *data_dir);

/* The hard limit, to which the supervisor raises its soft one. */
int64_t defaults_find_descriptor_limit(void);

#endif
