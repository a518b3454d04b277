/* See query.h. */
#include "client/gateway/query.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/gateway/guard.h"
#include "client/shared/moment.h"
#include "common/clock.h"
#include "common/number.h"

enum { TIMEOUT_DEFAULT_S = 20, TIMEOUT_MAX_S = 3600 };

#define REFUSE(status, ...) (snprintf(problem, QUERY_PROBLEM_BYTES, __VA_ARGS__), status)

/* Returns NULL, or what is wrong; so do the functions that set a parameter. */
static const char *
decode_value(struct query_value *value, const char *text, size_t size)
{
	value->size = 0;
	for (const char *end = text + size; text < end; text++) {
		char byte = *text;

		if (value->size == QUERY_VALUE_MAX_BYTES)
			return "is longer than 1024 bytes";
		if (byte == '+') {
			byte = ' ';
		} else if (byte == '%') {
			if (end - text < 3 || !isxdigit((unsigned char)text[1]) || !isxdigit((unsigned char)text[2]))
				return "has a % without two hex digits; write %25 for the character";
			byte = (char)strtol((char[]){ text[1], text[2], '\0' }, NULL, 16);
			text += 2;
		}
		value->text[value->size++] = byte;
	}
	value->text[value->size] = '\0';
	return NULL;
}

static const char *
set_ack(struct query *query, const struct query_value *value)
{
	query->ack = strcmp(value->text, "forced") == 0 ? LB_ACK_FORCED : LB_ACK_WRITTEN;
	return query->ack == LB_ACK_FORCED || strcmp(value->text, "written") == 0 ? NULL : "must be written or forced";
}

static const char *
set_expect(struct query *query, const struct query_value *value)
{
	query->expect = number_parse(value->text, INT64_MAX);
	return query->expect >= 0 ? NULL : "must be the offset that the first record will get, such as 0 for a new partition";
}

static const char *
set_key(struct query *query, const struct query_value *value)
{
	query->has_key = true;
	query->key = *value;
	return query->partition < 0 ? NULL : "chooses a partition; leave out the key or the partition's number";
}

static const char *
set_key_delim(struct query *query, const struct query_value *value)
{
	query->has_delimiter = true;
	query->key = *value;
	return value->size > 0 ? NULL : "must not be empty; a tab is %09, a space %20";
}

static const char *
set_framing(struct query *query, const struct query_value *value)
{
	query->form = strcmp(value->text, "pairs") == 0 ? QUERY_PAIRS : framing_parse(value->text);
	return query->form >= 0 ? NULL : "must be lines, nul, len32, jsonl or none, or in a POST pairs";
}

static const char *
set_offset(struct query *query, const struct query_value *value)
{
	if (query->resumes)
		return NULL;
	if (strcmp(value->text, "now") == 0)
		query->offset = QUERY_NOW;
	else if (strcmp(value->text, "-1") != 0 && (query->whole || (query->offset = number_parse(value->text, INT64_MAX)) < 0))
		return query->whole ? "must be a position, -1 for the log start, or now" :
		    "must be an offset, -1 for the log start, or now";
	return NULL;
}

/* Replacements for EventSource send this instead of the header Last-Event-ID. It overrides offset. */
static const char *
set_last_id(struct query *query, const struct query_value *value)
{
	const char *wrong = value->size > 0 ? set_offset(query, value) : NULL;

	query->resumes = value->size > 0;
	return wrong;
}

static const char *
set_since(struct query *query, const struct query_value *value)
{
	query->since_ms = moment_parse(value->text, clock_wall_ms(), MOMENT_EARLIER);
	return moment_explain(query->since_ms);
}

/* A read with until does not wait, so a time in the future is treated as the current time. */
static const char *
set_until(struct query *query, const struct query_value *value)
{
	int64_t now_ms = clock_wall_ms(), until_ms = moment_parse(value->text, now_ms, MOMENT_LATER);

	query->until_ms = until_ms >= now_ms ? QUERY_UNTIL_NOW : until_ms;
	return moment_explain(until_ms);
}

static const char *
set_on_gap(struct query *query, const struct query_value *value)
{
	query->skips_gaps = strcmp(value->text, "earliest") == 0;
	return query->skips_gaps || strcmp(value->text, "fail") == 0 ? NULL : "must be earliest or fail";
}

static const char *
set_last(struct query *query, const struct query_value *value)
{
	query->last = number_parse(value->text, INT64_MAX - 1);
	return query->last >= 0 ? NULL : "must be a number of records";
}

static const char *
set_limit(struct query *query, const struct query_value *value)
{
	query->limit = number_parse(value->text, QUERY_NO_LIMIT - 1);
	return query->limit >= 0 ? NULL : "must be a number of records";
}

static const char *
set_partitions(struct query *query, const struct query_value *value)
{
	struct query_value copy = *value;

	for (char *rest = copy.text; rest != NULL;) {
		int32_t partition = (int32_t)number_parse(strsep(&rest, ","), INT32_MAX - 1);
		int at = query->partition_count;

		if (partition < 0 || at == POSITION_PLACES_MAX)
			return "must be up to 128 numbers, as in partitions=0,2,4";
		for (; at > 0 && query->partitions[at - 1] > partition; at--)
			query->partitions[at] = query->partitions[at - 1];
		if (at > 0 && query->partitions[at - 1] == partition)
			return "names a partition twice";
		query->partitions[at] = partition;
		query->partition_count++;
	}
	return query->partition < 0 ? NULL : "applies only to /topics/TOPIC/records";
}

static const char *
set_live(struct query *query, const struct query_value *value)
{
	query->live = strcmp(value->text, "sse") == 0 ? QUERY_SSE : QUERY_LONG_POLL;
	return query->live == QUERY_SSE || strcmp(value->text, "long-poll") == 0 ? NULL : "must be long-poll or sse";
}

static const char *
set_timeout(struct query *query, const struct query_value *value)
{
	query->timeout_s = number_parse(value->text, TIMEOUT_MAX_S);
	return query->timeout_s >= 0 ? NULL : "must be a whole number of seconds from 0 to 3600";
}

/* Clients only echo it, so any text is accepted. */
static const char *
set_cursor(struct query *query, const struct query_value *value)
{
	query->cursor = number_parse(value->text, INT64_MAX - 1);
	return NULL;
}

static const struct {
	const char *name;
	bool appending, reading;
	const char *(*set)(struct query *query, const struct query_value *value);
} parameters[] = {
	{ "key", true, false, set_key }, { "ack", true, false, set_ack }, { "framing", true, true, set_framing },
	{ "offset", false, true, set_offset }, { "since", false, true, set_since }, { "live", false, true, set_live },
	{ "timeout", false, true, set_timeout }, { "cursor", false, true, set_cursor }, { "lastEventId", false, true, set_last_id },
	{ "last", false, true, set_last }, { "partitions", false, true, set_partitions }, { "expect", true, true, set_expect },
	{ "until", false, true, set_until }, { "on_gap", false, true, set_on_gap }, { "limit", false, true, set_limit },
	{ "key_delim", true, false, set_key_delim },
};

void
query_set_position(struct query *query, const char *text, size_t size)
{
	query->offset = QUERY_POSITION;
	query->position = text;
	query->position_bytes = size;
}

/* A position begins with a digit. It needs no decoding, and may be longer than other values. */
static const char *
set_parameter(struct query *query, unsigned index, const char *text, size_t size)
{
	bool resumes = parameters[index].set == set_last_id;
	bool is_binary = parameters[index].set == set_key || parameters[index].set == set_key_delim;
	struct query_value value;
	const char *wrong;

	if (query->whole && (resumes || parameters[index].set == set_offset) && isdigit((unsigned char)*text)) {
		if (!query->resumes)
			query_set_position(query, text, size);
		query->resumes |= resumes;
		return NULL;
	}
	if ((wrong = decode_value(&value, text, size)) != NULL)
		return wrong;
	return !is_binary && strlen(value.text) != value.size ? "contains a NUL byte" : parameters[index].set(query, &value);
}

/* An earlier release did not know these parameters, so a broker.ini may list them in ignore_parameters. */
static bool
is_still_ignored(unsigned index, const char *ignored)
{
	return guard_is_listed("until on_gap limit key_delim", parameters[index].name) &&
	    guard_is_listed(ignored, parameters[index].name);
}

/* An unknown name is an error, because a mistyped ack would weaken a promise unnoticed. */
static int
take_parameter(struct query *query, const char *text, size_t size, bool appends, const char *ignored, unsigned *seen, char *problem)
{
	size_t name_size = strcspn(text, "=&"), skipped = name_size + (name_size < size);
	struct query_value value;
	const char *wrong;

	for (unsigned i = 0; i < sizeof(parameters) / sizeof(parameters[0]); i++) {
		if (strlen(parameters[i].name) != name_size || memcmp(parameters[i].name, text, name_size) != 0 ||
		    !(appends ? parameters[i].appending : parameters[i].reading) || is_still_ignored(i, ignored))
			continue;
		wrong = (*seen & 1U << i) != 0 ? "is given twice" : set_parameter(query, i, text + skipped, size - skipped);
		*seen |= 1U << i;
		return wrong == NULL ? 0 : REFUSE(400, "%s: %s%s", parameters[i].name, wrong,
		    memchr(text, '+', size) != NULL ? " (in a URL, write + as %2B)" : "");
	}
	if (decode_value(&value, text, name_size) == NULL && strlen(value.text) == value.size &&
	    guard_is_listed(ignored, value.text))
		return 0;
	return REFUSE(400, "unknown parameter '%.*s'; %s, and ignore_parameters in broker.ini may list others",
	    name_size > 40 ? 40 : (int)name_size, text,
	    appends ? "a POST takes ack, expect, key, key_delim and framing" :
	    "a GET takes offset, since, last, until, limit, on_gap, partitions, live, timeout and framing");
}

/* Moves *path past the next segment. Returns false if there is none. */
static bool
take_segment(const char **path, struct query_value *segment)
{
	size_t size = **path == '/' ? strcspn(*path + 1, "/?") : 0;

	if (size == 0 || decode_value(segment, *path + 1, size) != NULL || strlen(segment->text) != segment->size)
		return false;
	*path += size + 1;
	return true;
}

static int
parse_path(struct query *query, const char *path, char *problem)
{
	bool subscribes = memmem(path, strcspn(path, "?"), "/subscriptions", strlen("/subscriptions")) != NULL;
	struct query_value segment = { 0 };
	bool valid = take_segment(&path, &segment) && strcmp(segment.text, "topics") == 0;

	if (valid && take_segment(&path, &segment)) {
		if (!lb_topic_name_valid(segment.text))
			return REFUSE(404, "that is not a valid topic name; GET /topics lists the topics");
		memcpy(query->topic, segment.text, segment.size + 1);
		if (take_segment(&path, &segment))
			valid = (query->whole = strcmp(segment.text, "records") == 0) ||
			    (query->partition = (int32_t)number_parse(segment.text, INT32_MAX)) >= 0;
	}
	path += *path == '/';
	if (valid && (*path == '\0' || *path == '?'))
		return 0;
	if (subscribes)
		return REFUSE(405, "subscriptions are not supported; read with live=sse or live=long-poll");
	return REFUSE(404, "unknown path; use /topics, /topics/TOPIC, /topics/TOPIC/records or /topics/TOPIC/PARTITION, "
	    "see loggateway(8)");
}

static int
check_combination(const struct query *query, bool appends, bool has_parameters, char *problem)
{
	if (query->expect >= 0 && (!appends || query->partition < 0))
		return REFUSE(400, "expect applies only to POST /topics/TOPIC/PARTITION");
	if (query->form == QUERY_PAIRS && !appends)
		return REFUSE(400, "keys are not stored, so framing=pairs applies only to a POST; read with framing=len32");
	if (query_has_keys(query) &&
	    (query->partition >= 0 || query->has_key || (query->has_delimiter && query->form == QUERY_PAIRS)))
		return REFUSE(400, "key, key_delim, framing=pairs and a number in the path each choose the partition; "
		    "use only one");
	if (!appends && has_parameters && query->partition < 0 && !query->whole)
		return REFUSE(400, "this path only lists; read records from /topics/%s/records",
		    query->topic[0] != '\0' ? query->topic : "TOPIC");
	if (query->since_ms >= 0 && query->last >= 0)
		return REFUSE(400, "since and last both say where to start; leave one out");
	if (query_is_range(query) && query->live != QUERY_ONCE)
		return REFUSE(400, "until does not wait for records; leave out until or live");
	if (query->limit != QUERY_NO_LIMIT && (query_is_range(query) || query->live == QUERY_SSE))
		return REFUSE(400, "limit cannot be combined with until or live=sse; leave one out");
	if (query_is_range(query) && query->until_ms < query->since_ms)
		return REFUSE(400, "until is before since");
	return 0;
}

int
query_parse(struct query *query, const char *target, bool appends, const char *ignored, char *problem)
{
	const char *next = strchr(target, '?');
	unsigned seen = 0;
	int status;

	*query = (struct query){ .partition = -1, .form = QUERY_NO_FORM, .ack = LB_ACK_WRITTEN, .offset = QUERY_LOG_START,
		.expect = -1, .since_ms = -1, .last = -1, .until_ms = -1, .timeout_s = TIMEOUT_DEFAULT_S, .cursor = -1,
		.limit = QUERY_NO_LIMIT };
	status = parse_path(query, target, problem);
	for (; status == 0 && next != NULL; next = strchr(next + 1, '&')) {
		size_t size = strcspn(next + 1, "&");

		status = size == 0 ? 0 : take_parameter(query, next + 1, size, appends, ignored, &seen, problem);
	}
	return status != 0 ? status : check_combination(query, appends, seen != 0, problem);
}

int
query_form_of_type(const char *content_type)
{
	static const struct { const char *name; int form; } types[] = {
		{ "", QUERY_NO_FORM }, { "application/x-www-form-urlencoded", QUERY_NO_FORM }, { "application/json", QUERY_JSON },
		{ "application/x-ndjson", FRAMING_LINES }, { "application/ndjson", FRAMING_LINES },
		{ "application/jsonl", FRAMING_LINES },
	};
	size_t size;

	if (content_type == NULL)
		return QUERY_NO_FORM;
	size = strcspn(content_type, ";, \t");
	for (size_t i = 0; i < sizeof(types) / sizeof(types[0]); i++)
		if (strlen(types[i].name) == size && strncasecmp(content_type, types[i].name, size) == 0)
			return types[i].form;
	return strncasecmp(content_type, "text/", 5) == 0 ? FRAMING_LINES : FRAMING_NONE;
}
