/*
 * See keys.h. The first pass checks the records and measures the shares, and the second copies the records. The copy keeps the
 * framing, so it is never larger than the body. As len32, short lines would more than double.
 */
#include "client/gateway/keys.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/bytes.h"

struct sorting {
	struct body *body;
	const struct keys_rules *rules;
	struct keys_share *shares;
	struct buffer sorted;	/* has no bytes in the first pass */
};

static enum framing
choose_sorted_form(const struct body *body)
{
	return body->form == QUERY_PAIRS || body->form == FRAMING_JSONL ? FRAMING_LEN32 : (enum framing)body->form;
}

/* Writes a sentence about the current record, which begins at byte `position`. Returns `status`. */
static int __attribute__((format(printf, 5, 6)))
refuse_record(const struct body *body, int64_t position, int status, char *problem, const char *format, ...)
{
	int used = body->form == FRAMING_LINES ? snprintf(problem, QUERY_PROBLEM_BYTES, "line %" PRId64 " ", body->record_count) :
	    snprintf(problem, QUERY_PROBLEM_BYTES, "record %" PRId64 " at byte %" PRId64 " ", body->record_count, position);
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(problem + used, QUERY_PROBLEM_BYTES - (size_t)used, format, arguments);
	va_end(arguments);
	return status;
}

static int
check_record(const struct sorting *sorting, size_t key_bytes, const struct framing_record *record, char *problem)
{
	const struct body *body = sorting->body;

	if (key_bytes > QUERY_VALUE_MAX_BYTES)
		return refuse_record(body, record->position, 400, problem, "has a key of %zu bytes; the limit is %d", key_bytes,
		    QUERY_VALUE_MAX_BYTES);
	if (record->size == 0)
		return refuse_record(body, record->position, 400, problem,
		    "is empty after its key; a record needs at least one byte");
	if (record->size > sorting->rules->max_record_bytes)
		return refuse_record(body, record->position, 413, problem, "has %zu bytes, but this topic takes at most %zu",
		    record->size, sorting->rules->max_record_bytes);
	if (sorting->rules->needs_json && !json_is_value(record->payload, record->size))
		return refuse_record(body, record->position, 400, problem,
		    "is not JSON after its key of %zu bytes; begin each line with a key and key_delim, then one value", key_bytes);
	return 0;
}

static int
place_record(struct sorting *sorting, const uint8_t *key, size_t key_bytes, const struct framing_record *record, char *problem)
{
	struct keys_share *share = &sorting->shares[lb_partition_of_key(key, key_bytes, sorting->rules->partition_count)];
	enum framing form = choose_sorted_form(sorting->body);
	uint8_t *begin;

	if (sorting->sorted.bytes == NULL) {
		share->bytes += (uint32_t)framing_measure(form, record->payload, record->size);
		share->record_count++;
		return check_record(sorting, key_bytes, record, problem);
	}
	begin = sorting->sorted.bytes + share->at;
	share->bytes = (uint32_t)(framing_put(begin + share->bytes, form, record->payload, record->size) - begin);
	return 0;
}

static int
take_delimited(void *context, const struct framing_record *whole, char *problem)
{
	struct sorting *sorting = context;
	const struct query_value *delimiter = sorting->rules->delimiter;
	struct framing_record record = *whole;
	const uint8_t *key;
	size_t key_bytes;

	if (!framing_cut_key((enum framing)sorting->body->form, &record, delimiter->text, delimiter->size, &key, &key_bytes))
		return refuse_record(sorting->body, record.position, 400, problem,
		    "has no key, because it does not contain key_delim (in a URL, a tab is %%09)");
	return place_record(sorting, key, key_bytes, &record, problem);
}

/* Reads a length and that many bytes at *at, and moves *at past them. Returns false if the text ends before. */
static bool
take_field(const struct buffer *text, size_t *at, struct framing_record *field)
{
	size_t left = text->size - *at;

	if (left < FRAMING_OVERHEAD_BYTES)
		return false;
	field->payload = text->bytes + *at + FRAMING_OVERHEAD_BYTES;
	field->size = (uint32_t)bytes_get_i32(text->bytes + *at);
	if (field->size > left - FRAMING_OVERHEAD_BYTES)
		return false;
	*at += FRAMING_OVERHEAD_BYTES + field->size;
	return true;
}

static int
pass_pairs(struct sorting *sorting, char *problem)
{
	struct body *body = sorting->body;
	int status = 0;

	body->record_count = 0;
	for (size_t at = 0; status == 0 && at < body->buffer.size;) {
		struct framing_record key, record = { .position = (int64_t)at };

		body->record_count++;
		if (!take_field(&body->buffer, &at, &key) || !take_field(&body->buffer, &at, &record))
			return refuse_record(body, record.position, 400, problem,
			    "is cut off; send a key and a record in turn, each after its length in 4 bytes, big-endian");
		status = place_record(sorting, key.payload, key.size, &record, problem);
	}
	return status;
}

static int
pass_records(struct sorting *sorting, char *problem)
{
	return sorting->body->form == QUERY_PAIRS ? pass_pairs(sorting, problem) :
	    body_visit(sorting->body, take_delimited, sorting, problem);
}

int
keys_sort(struct body *body, const struct keys_rules *rules, struct keys_share *shares, char *problem)
{
	struct sorting sorting = { .body = body, .rules = rules, .shares = shares };
	int status;

	memset(shares, 0, (size_t)rules->partition_count * sizeof(*shares));
	if (body->form == QUERY_JSON)
		body->form = FRAMING_LINES;
	status = pass_records(&sorting, problem);
	if (status != 0 || body->record_count == 0)
		return status;
	for (struct keys_share *share = shares; share < shares + rules->partition_count; share++) {
		share->at = (uint32_t)sorting.sorted.size;
		sorting.sorted.size += share->bytes;
		share->bytes = 0;
	}
	if (!buffer_reserve_copy(&sorting.sorted, sorting.sorted.size)) {
		snprintf(problem, QUERY_PROBLEM_BYTES, BUFFER_USED_UP);
		return 503;
	}
	pass_records(&sorting, problem);
	buffer_free(&body->buffer);
	body->buffer = sorting.sorted;
	body->form = (int)choose_sorted_form(body);
	return 0;
}

struct body
keys_view_share(const struct body *sorted, const struct keys_share *share)
{
	return (struct body){ .buffer = { .bytes = sorted->buffer.bytes + share->at, .size = share->bytes }, .form = sorted->form,
		.record_count = share->record_count };
}
