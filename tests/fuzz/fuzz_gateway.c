/*
 * libFuzzer: the gateway's parsers and its renderer. The first byte chooses what the input is: requests or a position, a body with
 * or without keys, a packed body, or records separated by '|'. The second byte chooses a size or a form.
 */
#include <ctype.h>
#include <string.h>
#include <sys/param.h>

#include "client/gateway/body.h"
#include "client/gateway/http.h"
#include "client/gateway/keys.h"
#include "client/gateway/render.h"
#include "client/gateway/site.h"
#include "client/shared/text.h"
#include "common/config/guard.h"
#include "tests/fuzz/fuzz_target.h"

enum { FORM_COUNT = QUERY_JSON + 1, LARGEST_BYTES = 1000, PARTITIONS = 5 };

static void
require_same(struct output *one, struct output *other)
{
	require(one->used == other->used && (one->used == 0 || memcmp(one->buffer, other->buffer, one->used) == 0));
	output_free(one);
	output_free(other);
}

/* ---- requests ---- */

/* The gateway must accept each place that it writes. */
static void
write_and_parse(const struct place *place)
{
	char text[POSITION_PLACE_BYTES], again[POSITION_PLACE_BYTES], problem[POSITION_PROBLEM_BYTES];
	struct position position = { 0 };

	require(position_parse_plain(&position, position_format_place(place, text), 0, problem));
	require(position.count == 1 && strcmp(position_format_place(position.places, again), text) == 0);
	free(position.places);
}

static void
try_position(const char *text, size_t size)
{
	struct query query = { .topic = "t", .position = text, .position_bytes = size, .position_is_in_url = true };
	struct position position = { 0 };
	char problem[QUERY_PROBLEM_BYTES];

	if (query_parse_position(&query, &position, problem) != 0) {
		require(strncmp(problem, "place ", 6) == 0 ? strtol(problem + 6, NULL, 10) == position.count + 1 :
		    strstr(problem, "is not a position") != NULL);
	} else {
		for (int i = 0; i < position.count; i++)
			write_and_parse(&position.places[i]);
		require(position.count > 0 && position.count <= POSITION_PLACES_MAX && position.turn >= 0);
		for (const struct place *place = position.places; place < position.places + position.count; place++)
			require(position_find(&position, place->partition) == place && place->partition >= 0 &&
			    place->bytes <= (place->offset > 0 ? LB_FETCH_MAX_BYTES : 0) &&
			    (place->offset >= 0 || (place->since_ms >= -1 && place->back >= -1)));
	}
	free(position.places);
}

static void
note_head(const struct http *http, struct output *notes)
{
	const struct http_head *head = http_head(http);
	const char *host = head->host, *origin = http_header(http, "Origin");
	char problem[QUERY_PROBLEM_BYTES];
	struct query query;

	if (query_parse(&query, head->target, strcmp(head->method, "POST") == 0, "_, token", problem) == 0)
		require((query.topic[0] == '\0' || lb_topic_name_valid(query.topic)) && query.offset >= QUERY_POSITION &&
		    query.form != QUERY_JSON && query.form <= QUERY_BINARY && query.timeout_s >= 0);
	if (query.offset == QUERY_POSITION)
		try_position(query.position, query.position_bytes);
	/* The gateway copies the origin into its answer. */
	require(origin == NULL || (strpbrk(origin, "\r\n") == NULL && !guard_allows_origin("", origin)));
	output_print(notes, "%s %s %s %d %d|", head->method, head->target, origin != NULL ? origin : "",
	    host != NULL && guard_allows_host("a, b", host), query_form_of_type(http_header(http, "Content-Type")));
}

/* Returns the complete requests. */
static struct output
parse_in_pieces(const uint8_t *data, size_t size, size_t piece_bytes)
{
	struct output notes = { .fd = -1 };
	struct http *http = site_check(http_new());
	enum http_event event = HTTP_GOT_NOTHING;
	size_t complete_bytes = 0;

	for (size_t at = 0; at < size && event != HTTP_GOT_ERROR; at += piece_bytes) {
		struct http_input input = { .next = (const char *)data + at, .left = MIN(piece_bytes, size - at) };

		while ((event = http_parse(http, &input)) != HTTP_GOT_ERROR && (event != HTTP_GOT_NOTHING || input.left > 0)) {
			if (event == HTTP_GOT_HEAD)
				note_head(http, &notes);
			if (event == HTTP_GOT_BODY)
				output_put(&notes, input.piece, input.piece_bytes);
			if (event == HTTP_GOT_END) {
				complete_bytes = notes.used;
				http_reset(http);
			}
		}
	}
	http_free(http);
	notes.used = complete_bytes;
	return notes;
}

/* ---- bodies ---- */

/* Returns the records, each after its length. */
static struct output
cut_whole_body(struct body body, size_t max_bytes)
{
	struct output records = { .fd = -1 };
	int64_t count = 0;

	while (count < body.record_count) {
		struct body_batch batch = body_cut(&body, max_bytes);

		require(batch.count == 1 || (batch.count > 1 && batch.bytes <= max_bytes));
		for (const struct lb_payload *record = batch.records; record < batch.records + batch.count; record++) {
			require(record->bytes > 0 && record->bytes <= LARGEST_BYTES);
			output_put(&records, &record->bytes, sizeof(record->bytes));
			output_put(&records, record->data, record->bytes);
		}
		count += (int64_t)batch.count;
		body.cursor = batch.after;
		free(batch.records);
	}
	require(count == body.record_count);
	return records;
}

static void
try_body(const uint8_t *data, size_t size, bool packed, uint8_t choice)
{
	struct body body = { .form = choice % FORM_COUNT };
	char problem[QUERY_PROBLEM_BYTES];

	if (body_add(&body, data, size) == 0 && (!packed || body_unpack(&body) == 0) &&
	    (choice < 128 || body_examine(&body, "text/plain; charset=latin1", "application/json") == NULL) &&
	    body_check(&body, LARGEST_BYTES, problem) == 0) {
		struct output whole = cut_whole_body(body, SIZE_MAX), pieces = cut_whole_body(body, choice);

		require_same(&whole, &pieces);
	}
	buffer_free(&body.buffer);
}

/* Sorts the body for `count` partitions. Returns the number of its records, or -1, and adds their bytes to *bytes. */
static int64_t
sort_body(const uint8_t *data, size_t size, uint8_t choice, int32_t count, size_t *bytes)
{
	static const struct query_value delimiter = { ":", 1 };
	const struct keys_rules rules = { &delimiter, choice >= 128, LARGEST_BYTES, count };
	struct body body = { .form = choice % (QUERY_PAIRS + 1) };
	struct keys_share shares[PARTITIONS];
	char problem[QUERY_PROBLEM_BYTES];
	int64_t records = body_add(&body, data, size) == 0 && keys_sort(&body, &rules, shares, problem) == 0 ? 0 : -1;

	for (int32_t i = 0; records >= 0 && i < count; i++) {
		struct output cut = { .fd = -1 };

		if (shares[i].record_count > 0) {
			require(shares[i].at + shares[i].bytes <= body.buffer.size);
			cut = cut_whole_body(keys_view_share(&body, &shares[i]), choice);
		}
		records += shares[i].record_count;
		*bytes += cut.used;
		output_free(&cut);
	}
	require(records < 0 || (records == body.record_count && body.buffer.size <= size));
	buffer_free(&body.buffer);
	return records;
}

static void
try_keys(const uint8_t *data, size_t size, uint8_t choice)
{
	size_t whole_bytes = 0, shared_bytes = 0;

	require(sort_body(data, size, choice, 1, &whole_bytes) == sort_body(data, size, choice, PARTITIONS, &shared_bytes));
	require(whole_bytes == shared_bytes);
}

/* ---- rendering; this check of JSON shares no code with the product ---- */

static const char *
pass_string(const char *at)
{
	require(*at++ == '"');
	for (; *at != '"'; at++) {
		require((unsigned char)*at >= ' ');
		if (*at == '\\')
			require(*++at == 'u' ? strspn(at + 1, "0123456789abcdefABCDEF") >= 4 :
			    *at != '\0' && strchr("\"\\/bfnrt", *at) != NULL);
	}
	return at + 1;
}

static const char *
pass_digits(const char *at)
{
	require(isdigit((unsigned char)*at));
	return at + strspn(at, "0123456789");
}

static const char *
pass_number(const char *at)
{
	at += *at == '-';
	at = *at == '0' ? at + 1 : pass_digits(at);
	at = *at == '.' ? pass_digits(at + 1) : at;
	return *at == 'e' || *at == 'E' ? pass_digits(at + 1 + (at[1] == '+' || at[1] == '-')) : at;
}

static const char *
pass_blanks(const char *at)
{
	return at + strspn(at, " \t\r\n");
}

/* Sets *members for an array or object. */
static const char *
pass_value(const char *at, int64_t *members)
{
	char closing = *at == '[' ? ']' : '}';

	if (strncmp(at, "true", 4) == 0 || strncmp(at, "null", 4) == 0 || strncmp(at, "false", 5) == 0)
		return at + 4 + (*at == 'f');
	if (*at != '[' && *at != '{')
		return *at == '"' ? pass_string(at) : pass_number(at);
	for (at = pass_blanks(at + 1), *members = 0; *at != closing; ++*members) {
		require(*members == 0 || *at++ == ',');
		if (closing == '}') {
			at = pass_blanks(pass_string(pass_blanks(at)));
			require(*at++ == ':');
		}
		at = pass_blanks(pass_value(pass_blanks(at), &(int64_t){ 0 }));
	}
	return at + 1;
}

static void
check_rendered(const struct query *query, const char *text, size_t size, int64_t count)
{
	bool is_event = query->live == QUERY_SSE, has_lines = query->form == FRAMING_LINES || query->form == FRAMING_JSONL;
	size_t prefix = is_event ? strlen("data: ") : 0;
	int64_t lines = 0, members = 0;

	if (is_event || query->form == QUERY_JSON || query->form == FRAMING_JSONL)
		require(text_utf8_bytes((const uint8_t *)text, size) == size);
	require(!is_event || (memchr(text, '\r', size) == NULL && text[size - 1] == '\n'));
	for (const char *line = text, *end; (end = memchr(line, '\n', size - (size_t)(line - text))) != NULL; line = end + 1) {
		require(!is_event || strncmp(line, "data: ", prefix) == 0);
		require(query->form != FRAMING_JSONL || lines == count || pass_value(line + prefix, &members) == end);
		lines++;
	}
	require(!has_lines || lines == count + is_event);
	require(query->form != QUERY_JSON || (pass_value(text + prefix, &members) == text + size - is_event && members == count));
}

static void
try_rendering(const uint8_t *data, size_t size, const struct query *query)
{
	struct output output = { .fd = -1 };
	struct render render = render_begin(query, &output);

	for (size_t at = 0, bytes; at < size; at += bytes + 1) {
		const uint8_t *end = memchr(data + at, '|', size - at);

		bytes = end != NULL ? (size_t)(end - data) - at : size - at;
		if (bytes > 0)
			render_record(&render, &(struct lb_record){ .data = data + at, .bytes = bytes });
	}
	render_end(&render);
	output_put(&output, "", 1);
	check_rendered(query, (char *)output.buffer, output.used - 1, render.count);
	output_free(&output);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct gateway_rules rules = { .buffer_bytes = 1 << 18 };
	static struct gateway_board board;

	site.rules = &rules;
	site.board = &board;
	if (size < 2)
		return 0;
	if (data[0] % 4 == 0) {
		struct output whole = parse_in_pieces(data + 2, size - 2, size),
		    pieces = parse_in_pieces(data + 2, size - 2, 1 + data[1] % 16);

		require_same(&whole, &pieces);
		try_position((const char *)data + 2, size - 2);
	} else if (data[0] % 4 < 3) {
		try_body(data + 2, size - 2, data[0] % 4 == 2, data[1]);
		try_keys(data + 2, size - 2, data[1]);
	} else {
		for (int i = 0; i < 2 * FORM_COUNT; i++)
			try_rendering(data + 2, size - 2,
			    &(struct query){ .topic = "t", .form = i / 2, .live = i % 2 ? QUERY_SSE : QUERY_ONCE });
	}
	require(board.buffer_bytes == 0);
	return 0;
}
