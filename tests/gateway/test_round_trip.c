/* Random records in each form: the tool reads what was written over HTTP, and the reverse. */
#include <stdlib.h>
#include <string.h>

#include "tests/kit/runtool.h"
#include "tests/kit/web.h"

enum form { LINES, NUL, LEN32, JSONL, WHOLE, JSON_ARRAY, JSON_VALUES };
enum { ROUNDS = 20, RECORDS_MAX = 12 };

/* The topic `t` has the content type, and `query` is added to each target. */
static const struct row {
	enum form form;
	const char *type, *query;
} rows[] = {
	{ LINES, "text/plain", "" }, { LINES, "application/x-ndjson", "" }, { NUL, "text/plain", "framing=nul" },
	{ LEN32, "text/plain", "framing=len32" }, { JSONL, "text/plain", "framing=jsonl" }, { WHOLE, "image/png", "" },
	{ JSON_ARRAY, "application/json", "" }, { JSON_VALUES, "application/json", "" },
};

static uint64_t state;

static size_t
pick(size_t count)
{
	return wire_random(&state) % count;
}

static void
put_text(struct wire_bytes *to, const char *text)
{
	wire_put(to, text, strlen(text));
}

static void
make_value(struct wire_bytes *to, int depth)
{
	static const char *const plain[] =
	    { "0", "-1.50e+3", "true", "null", "\"\"", "\"],[\\\"\"", "\"\\ud800\\\\\"", "\"\xc3\xa4\"" };
	static const char *const blanks[] = { "", "", " ", "\r\n\t" };
	size_t kind = depth < 0 ? 1 : pick(3), count = pick(4);

	if (kind == 2 || depth > 2) {
		put_text(to, plain[pick(sizeof(plain) / sizeof(plain[0]))]);
		return;
	}
	put_text(to, kind == 0 ? "[" : "{");
	for (size_t i = 0; i < count; i++) {
		put_text(to, i > 0 ? "," : "");
		put_text(to, blanks[pick(4)]);
		put_text(to, kind == 0 ? "" : "\"k\" :");
		make_value(to, abs(depth) + 1);
	}
	put_text(to, kind == 0 ? "]" : "}");
}

/* Only an array's element can itself be an array. */
static void
make_record(struct wire_bytes *to, enum form form)
{
	static const char delicate[] = "\n\r\0\"\\ ,:\xc3\xa4\xff";
	size_t size = 1 + pick(pick(20) == 0 ? 70000 : 30);

	if (form == JSON_ARRAY || form == JSON_VALUES) {
		make_value(to, form == JSON_ARRAY ? 0 : -1);
		return;
	}
	while (to->length < size) {
		int byte = pick(2) == 0 ? delicate[pick(sizeof(delicate) - 1)] : (int)pick(256);

		/* Without 0xFE, no body of lines begins like UTF-16, which is refused. */
		if (size == 1 || !((form == LINES && (byte == '\n' || byte == 0xFE)) || (form == NUL && byte == '\0')))
			wire_put_i8(to, byte);
	}
}

static void
put_base64(struct wire_bytes *to, const struct wire_bytes *record)
{
	static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

	for (size_t at = 0; at < record->length; at += 3) {
		uint32_t bits = 0;

		for (size_t i = 0; i < 3; i++)
			bits = bits << 8 | (at + i < record->length ? record->data[at + i] : 0);
		for (size_t i = 0; i < 4; i++)
			wire_put_i8(to, at + i <= record->length ? digits[bits >> (18 - 6 * i) & 63] : '=');
	}
}

static void
put_record(struct wire_bytes *to, enum form form, const struct wire_bytes *record)
{
	int delimiter = form == LINES ? '\n' : '\0';

	if (form == JSONL) {
		put_text(to, "{\"payload_base64\":\"");
		put_base64(to, record);
		put_text(to, "\"}\n");
		return;
	}
	if (form == LEN32)
		wire_put_i32(to, (int64_t)record->length);
	put_text(to, form == JSON_ARRAY ? (to->length == 0 ? "[" : ",") : form == JSON_VALUES && pick(2) == 0 ? "\n" : "");
	wire_put(to, record->data, record->length);
	if ((form == LINES || form == NUL) && !(record->length == 1 && record->data[0] == delimiter))
		wire_put_i8(to, delimiter);
}

/* The same records as a body of `written`, as a body of `read`, and as len32. */
struct batch {
	int64_t count;
	struct wire_bytes written, read, exact;
};

static struct batch
make_batch(enum form form)
{
	enum form read_form = form == JSON_VALUES ? JSON_ARRAY : form;
	struct batch batch = { .count = form == WHOLE ? 1 : 1 + (int64_t)pick(RECORDS_MAX) };

	for (int64_t i = 0; i < batch.count; i++) {
		struct wire_bytes record = { 0 };

		make_record(&record, form);
		put_record(&batch.written, form, &record);
		put_record(&batch.read, read_form, &record);
		put_record(&batch.exact, LEN32, &record);
		wire_bytes_free(&record);
	}
	put_text(&batch.written, form == JSON_ARRAY ? "]" : "");
	put_text(&batch.read, read_form == JSON_ARRAY ? "]" : "");
	return batch;
}

static void
run_verb(struct run *run, const char *command, const struct wire_bytes *input)
{
	char address[32];

	snprintf(address, sizeof(address), "127.0.0.1:%d", broker.port);
	run_tool(run, address, command, input->data, input->length);
	ck_assert_msg(run->code == 0, "%s: %s", command, run->err);
}

static void
expect_bytes(const struct wire_bytes *expected, const void *bytes, size_t size)
{
	ck_assert_uint_eq(size, expected->length);
	ck_assert_int_eq(memcmp(bytes, expected->data, size), 0);
}

static void
cut_into_chunks(struct wire_bytes *body)
{
	struct wire_bytes chunks = { 0 };
	char line[32];

	for (size_t at = 0, size; at < body->length; at += size) {
		size = 1 + pick(body->length - at);
		snprintf(line, sizeof(line), "%zx\r\n", size);
		put_text(&chunks, line);
		wire_put(&chunks, body->data + at, size);
		put_text(&chunks, "\r\n");
	}
	put_text(&chunks, "0\r\n\r\n");
	wire_bytes_free(body);
	*body = chunks;
}

static void
write_over_http(struct web *web, const struct row *row, struct batch *batch, int64_t first)
{
	bool packed = pick(3) == 0, chunked = pick(2) == 0;
	char line[WEB_TEXT_BYTES], headers[WEB_TEXT_BYTES];
	struct wire_bytes body = { 0 };
	struct run run = { 0 };

	(packed ? web_put_gzip : wire_put)(&body, batch->written.data, batch->written.length);
	if (chunked)
		cut_into_chunks(&body);
	snprintf(line, sizeof(line), "POST /topics/t/0?%s", row->query);
	snprintf(headers, sizeof(headers), "Content-Type: %s\r\n%s%s", row->type, packed ? "Content-Encoding: gzip\r\n" : "",
	    chunked ? "Transfer-Encoding: chunked\r\n" : "");
	web_send(web, line, headers, body.data, body.length);
	web_expect(web, 204, NULL);
	ck_assert_int_eq(web_number(web, "Logbroker-First-Offset"), first);
	ck_assert_int_eq(web_number(web, "Stream-Next-Offset"), first + batch->count);
	snprintf(line, sizeof(line), "consume t/0 --from %lld --framing len32", (long long)first);
	run_verb(&run, line, &(struct wire_bytes){ 0 });
	expect_bytes(&batch->exact, run.out, run.out_bytes);
	wire_bytes_free(&body);
	run_free(&run);
}

/* jsonl must be what the tool prints. */
static void
read_over_http(struct web *web, const struct row *row, struct batch *batch, int64_t first)
{
	char line[WEB_TEXT_BYTES];
	struct run run = { 0 };

	run_verb(&run, "produce t/0 --framing len32", &batch->exact);
	if (row->form == JSONL) {
		snprintf(line, sizeof(line), "consume t/0 --from %lld -o jsonl", (long long)first);
		run_verb(&run, line, &(struct wire_bytes){ 0 });
		batch->read.length = 0;
		wire_put(&batch->read, run.out, run.out_bytes);
	}
	snprintf(line, sizeof(line), "GET /topics/t/0?offset=%lld&%s", (long long)first, row->query);
	ck_assert_int_eq(web_ask(web, line, NULL, NULL), 200);
	ck_assert_int_eq(web_number(web, "Stream-Next-Offset"), first + batch->count);
	expect_bytes(&batch->read, web->body.data, web->body.length);
	run_free(&run);
}

START_TEST(http_and_the_tool_agree_on_offsets_and_bytes)
{
	int rounds = 2 * ((ROUNDS * broker_scale() + unit_sample() - 1) / unit_sample());
	char settings[WEB_TEXT_BYTES];
	int64_t end = 0;
	struct web web;

	state = broker_seed(tcase_name());
	snprintf(settings, sizeof(settings), "content_type = %s\nrecord_format = %s\n", rows[_i].type,
	    pick(2) == 0 ? "plain" : "crc32c");
	broker_start(&broker, &(struct broker_config){ .gateway = "", .log = settings, .in_memory = true });
	web = web_open();
	for (int round = 0; round < rounds; round++) {
		struct batch batch = make_batch(rows[_i].form);

		(round % 2 == 0 ? write_over_http : read_over_http)(&web, &rows[_i], &batch, end);
		end += batch.count;
		wire_bytes_free(&batch.written);
		wire_bytes_free(&batch.read);
		wire_bytes_free(&batch.exact);
	}
	web_close(&web);
	session_end();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_round_trip");
	TCase *forms = unit_add_case(suite, "forms", 120.0 * broker_scale());

	tcase_add_loop_test(forms, http_and_the_tool_agree_on_offsets_and_bytes, 0, sizeof(rows) / sizeof(rows[0]));
	return broker_main(suite);
}
