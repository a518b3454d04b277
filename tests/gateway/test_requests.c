/* Requests to the gateway and their answers, while the broker works. */
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/kit/web.h"

#define BYTES(text) text, sizeof(text) - 1
#define JSON "Content-Type: application/json\r\n"
#define TEXT "Content-Type: text/plain;charset=UTF-8\r\n"	/* as fetch labels a string */
#define LATIN "Content-Type: text/plain; charset=ISO-8859-1\r\n"
#define FORM "Content-Type: multipart/form-data; boundary=x\r\n"
#define BOM "\xef\xbb\xbf"
#define CHUNKED "Transfer-Encoding: chunked\r\n"
#define GZIP "Content-Encoding: gzip\r\n"
#define GZIP_AB "\x1f\x8b\x08\0\0\0\0\0\0\x03\x4b\xe4\x4a\xe2\x02\0\x97\x2a\x57\x18\x04\0\0\0"	/* "a\nb\n" */
#define NEXT(digit) "Stream-Next-Offset: 0000000000000000000" #digit "\r\n"
#define UP_TO_DATE "Stream-Up-To-Date: true\r\n"

enum { MIB = 1024 * 1024, BODY_MAX_BYTES = 16 * MIB };

static const struct broker_config config = { .gateway = "ignore_parameters = token, _ a[] ack expect\n", .in_memory = true,
	.topics = "t = 1\nj = 1\nb = 1\nl = 1\nodd = 1\nmany = 4\n",
	.sections = "[topic j]\ncontent_type = application/json\n[topic b]\ncontent_type = image/png\n"
	    "[topic l]\ncontent_type = text/plain;charset=iso-8859-1\n" };

/* Appends the records from `first` on, each followed by '|'. Returns the end of the log. */
static int64_t
read_stored(int fd, const char *topic, int64_t first, struct wire_bytes *to)
{
	int64_t end = wire_high_watermark(fd, topic, 0);
	struct wire_bytes log = { 0 };
	struct wire_record record;
	size_t position = 0;

	ck_assert_int_eq(wire_read_log(fd, topic, 0, first, end, 4 * MIB, true, &log), end - first);
	while (position < log.length && wire_next_record(log.data, log.length, &position, true, &record, NULL)) {
		wire_put(to, record.payload, record.length);
		wire_put_i8(to, '|');
	}
	wire_bytes_free(&log);
	return end;
}

/* Checks the headers that every answer has, and the form of an error. */
static void
check_answer(const struct web *web, const char *line, int status, const char *text)
{
	const char *body = (char *)web->body.data;
	const char *caching = strstr(web->head, "text/event-stream") != NULL ? "Cache-Control: no-store, no-transform\r\n" :
	    "Cache-Control: no-store\r\n";

	ck_assert_msg(web->status == status && (strstr(web->head, text) != NULL || strstr(body, text) != NULL),
	    "%s: expected %d with '%s', got\n%s%s", line, status, text, web->head, body);
	ck_assert(strstr(web->head, caching) != NULL && strstr(web->head, ": nosniff\r\n") != NULL &&
	    strstr(web->head, "Content-Security-Policy: sandbox") != NULL && strstr(web->head, "\r\nDate: ") != NULL);
	ck_assert_int_eq(strstr(web->head, "\r\nLogbroker-Version: " PACKAGE_VERSION "\r\n") != NULL, status >= 400);
	if (status >= 400 && strncmp(line, "HEAD", 4) != 0)
		ck_assert(strstr(web->head, "Content-Type: text/plain") != NULL &&
		    strchr(body, '\n') == body + web->body.length - 1);
}

/* `result` is what is stored after 204, and otherwise a part of the answer. */
static const struct append_row {
	const char *target, *headers, *body;
	size_t size;
	int status;
	const char *result;
} appends[] = {
	{ "t/0", NULL, BYTES("a\nb\n"), 204, "a|b|" },
	{ "t", NULL, BYTES("a\r\n\nlast"), 204, "a\r|\n|last|" },
	{ "t/0/?ack=forced", NULL, BYTES("a"), 204, "a|" },
	{ "%74/00?ack=written&", NULL, BYTES("a"), 204, "a|" },
	{ "t/0", NULL, BYTES(""), 204, "" },
	{ "t/0", NULL, NULL, 0, 204, "" },
	{ "t/0 HTTP/1.0", "Expect: 100-continue\r\n", BYTES("a"), 204, "a|" },
	{ "t/0", "Connection: Upgrade\r\nUpgrade: h2c\r\nX-Empty:\r\n", BYTES("a"), 204, "a|" },
	/* The body's type: */
	{ "t/0", "content-type: TEXT/csv; charset=utf-8\r\n", BYTES("a\nb"), 204, "a|b|" },
	{ "j/0", "Content-Type: application/x-ndjson\r\n", BYTES("[1,2]\nb"), 204, "[1,2]|b|" },
	{ "j/0", "Content-Type: application/ndjson\r\n", BYTES("a\nb"), 204, "a|b|" },
	{ "j/0", "Content-Type: application/jsonl\r\n", BYTES("a\nb"), 204, "a|b|" },
	{ "t/0", "Content-Type: application/octet-stream\r\n", BYTES("a\nb\n"), 204, "a\nb\n|" },
	{ "t/0", "Content-Type: application/x-www-form-urlencoded\r\n", BYTES("a\nb"), 204, "a|b|" },
	{ "j/0", "Content-Type: application/x-www-form-urlencoded\r\n", BYTES("[1,2]"), 204, "1|2|" },
	{ "b/0", NULL, BYTES("a\nb"), 204, "a\nb|" },
	{ "t/0", JSON, BYTES(" { \"a\" :\n1.50 } "), 204, "{ \"a\" :\n1.50 }|" },
	{ "t/0", JSON, BYTES("[1, [2, 3] ,\"\\u00e4\"]"), 204, "1|[2, 3]|\"\\u00e4\"|" },
	{ "t/0", JSON, BYTES("\xef\xbb\xbf{}{} null\n[4][5]"), 204, "{}|{}|null|4|5|" },
	{ "t/0", JSON, BYTES("[]"), 204, "" },
	{ "t/0", JSON, BYTES("[1,\n2,]"), 400, "line 2" },
	{ "t/0", JSON, BYTES("[1,2"), 400, "at byte 4; nothing was stored" },
	{ "t/0", JSON, BYTES("2026-01-31"), 400, "invalid JSON" },
	{ "t/0", JSON, BYTES("1 \"\xff\""), 400, "not UTF-8" },
	{ "t/0", JSON, BYTES("{}\n\"M\xfc\"\n{}"), 400, "nothing was stored; if each line is a record, add ?framing=lines" },
	{ "t/0?framing=lines", JSON, BYTES("{}\n\"M\xfc\"\n{}"), 204, "{}|\"M\xfc\"|{}|" },
	{ "j/records?key=k", JSON, BYTES("{}\n{\"cut\n{}"), 400, "?framing=lines" },
	{ "j/0?framing=lines", JSON, BYTES("{}\n{\"cut\n\"\xfc\""), 204, "{}|{\"cut|\"\xfc\"|" },
	{ "t/0", JSON, BYTES("{\"a\": NaN}"), 400, "at byte 6 (found 'NaN')" },
	{ "t/0", JSON, BYTES("[-Infinity]"), 400, "(found '-Infinity')" },
	{ "t/0", JSON, BYTES("{'a': 1}"), 400, "(found ''a'')" },
	{ "t/0", JSON, BYTES("{\xe2\x80\x9c"), 400, "(found byte 0xE2)" },
	{ "t/0?framing=jsonl", NULL, BYTES("{\"a\":None}"), 400, "(found 'None')" },
	{ "t/0", "Content-Type: application/json, application/json\r\n", BYTES("[1,2]"), 204, "1|2|" },
	/* JSON that is labelled as text: */
	{ "j/0", TEXT, BYTES("{\n \"a\": 3\n}"), 204, "{\n \"a\": 3\n}|" },
	{ "j/0", TEXT, BYTES(BOM "[\r\n 1,\r\n {\r\n }\r\n]\r\n"), 204, "1|{\r\n }|" },
	{ "j/0", "Content-Type: application/x-ndjson\r\n", BYTES("{\n}\n{\n}\n"), 204, "{\n}|{\n}|" },
	{ "j/0", TEXT, BYTES("\n  {}\n\n{}\n "), 204, "{}|{}|" },
	{ "j/0", TEXT, BYTES(BOM "[1,2]\n{}\n"), 204, "[1,2]|{}|" },
	{ "j/0", TEXT, BYTES("[1,[2]]"), 204, "1|[2]|" },
	{ "j/0", TEXT, BYTES("[1,2]\n"), 204, "[1,2]|" },
	{ "j/0", TEXT, BYTES("[1]\n[2]"), 204, "[1]|[2]|" },
	{ "j/0", TEXT, BYTES("[\"\xff\"]"), 204, "[\"\xff\"]|" },
	{ "j/0", "Content-Type: application/x-ndjson\r\n", BYTES("[1,2]"), 204, "[1,2]|" },
	{ "j/0", TEXT, BYTES("[1,2]\n\n"), 204, "[1,2]|\n|" },
	{ "j/0", "Content-Type: application/x-ndjson\r\n", BYTES("[1,2]\n[3,4][5,6]\n"), 204, "[1,2]|[3,4][5,6]|" },
	{ "j/0", TEXT, BYTES("[1,2]\r\n{} {}\r\n1 2"), 204, "[1,2]\r|{} {}\r|1 2|" },
	{ "j/0", TEXT, BYTES("{}{}\n\n"), 204, "{}{}|\n|" },
	{ "j/0", TEXT, BYTES("{\nno"), 204, "{|no|" },
	{ "j/0", TEXT, BYTES("[\n\"\xff\"]"), 204, "[|\"\xff\"]|" },
	{ "j/0", TEXT, BYTES(BOM), 204, "" },
	{ "j/0?framing=lines", TEXT, BYTES("{\n}"), 204, "{|}|" },
	{ "t/0", TEXT, BYTES(BOM "{\n}"), 204, BOM "{|}|" },
	/* Other names for JSON lines: */
	{ "j/0", "Content-Type: Application/Stream+JSON;charset=UTF-8\r\n", BYTES("{}\n[1,2]\n"), 204, "{}|[1,2]|" },
	{ "j/0", "Content-Type: application/jsonlines\r\n", BYTES("{}\n{}"), 204, "{}|{}|" },
	{ "j/0", "Content-Type: application/geo+json\r\n", BYTES("{}\n{}"), 204, "{}\n{}|" },
	{ "t/0", "Content-Type: application/stream+json\r\n", BYTES("{}\n{}"), 204, "{}\n{}|" },
	/* Only a signature, or a NUL in a body without a type, makes it binary: */
	{ "t/0", NULL, BYTES("GIF89a is old\n\xfc"), 204, "GIF89a is old|\xfc|" },
	{ "t/0", NULL, BYTES("%PDF-1.7 is new"), 204, "%PDF-1.7 is new|" },
	{ "t/0", NULL, BYTES("GIF87a\1\0\1\0"), 415, "framing=none" },
	{ "t/0", NULL, BYTES("%PDF-1.7\n%\xe2\xe3"), 415, "framing=none" },
	{ "t/0", NULL, BYTES("\xff\xd8\xff\xe0"), 415, "framing=none" },
	{ "t/0", NULL, BYTES("\177ELF\2\1\1\0"), 415, "framing=none" },
	{ "t/0", NULL, BYTES("PAR1\x15\x04\n"), 415, "framing=none" },
	{ "t/0", NULL, BYTES("Obj\x01\x04\x14" "avro\n"), 415, "framing=none" },
	{ "t/0", NULL, BYTES("ORC\n\x07\x12\x05\x08\xe8\x07P\0"), 415, "framing=none" },
	{ "t/0", NULL, BYTES("\0\0\0\x18" "ftypheic\0\0\0\0\n"), 415, "framing=none" },
	{ "t/0", "Content-Type: application/x-www-form-urlencoded\r\n", BYTES("II*\0\x08\0\0\0\n"), 415, "framing=none" },
	{ "t/0", TEXT, BYTES("\xff\xd8\xff\xe0\n"), 415, "framing=none" },
	{ "t/0", TEXT, BYTES("%PDF-1.4 \n%\xe2\xe3"), 415, "framing=none" },
	{ "t/0?framing=none", TEXT, BYTES("PAR1\x15\x04\nx"), 204, "PAR1\x15\x04\nx|" },
	{ "t/0", NULL, BYTES("ORC\nPAR1\nObj\n"), 204, "ORC|PAR1|Obj|" },
	/* Forms and charsets: */
	{ "t/0", "Content-Type: text/plain; charset=US-ASCII\r\n", BYTES("a\n\xa5"), 204, "a|\xa5|" },
	{ "t/0", "Content-Type: text/plain; charset=unknown-8bit\r\n", BYTES("\xa5"), 204, "\xa5|" },
	{ "t/0", "Content-Type: text/plain; charset=\r\n", BYTES("\xa5"), 204, "\xa5|" },
	{ "t/0", "Content-Type: multipart/mixed; boundary=x\r\n", BYTES("--x\n"), 204, "--x\n|" },
	{ "t/0", FORM, BYTES("--x"), 415, "--data-binary" },
	{ "j/0", "Content-Type: Multipart/Form-Data\r\n", BYTES("--x"), 415, "--data-binary" },
	{ "b/0", FORM, BYTES("--x\n"), 204, "--x\n|" },
	{ "t/0?framing=none", FORM, BYTES("--x\n"), 204, "--x\n|" },
	{ "t/0", LATIN, BYTES("\xfc"), 415, "charset" },
	{ "t/0", "Content-Type: text/plain; charset=\"UTF-16LE\"\r\n", BYTES("a\0\n\0"), 415, "charset" },
	{ "l/0", TEXT, BYTES("\xc3\xbc"), 415, "charset" },
	{ "l/0", TEXT, BYTES("a"), 204, "a|" },
	{ "l/0", LATIN, BYTES("\xfc"), 204, "\xfc|" },
	{ "t/0", LATIN, BYTES("\xc3\xbc"), 204, "\xc3\xbc|" },
	{ "t/0", "Content-Type: text/plain; charset=utf8\r\n", BYTES("\xfc"), 204, "\xfc|" },
	{ "t/0?framing=lines", LATIN, BYTES("\xfc"), 204, "\xfc|" },
	/* The parameter overrides the type: */
	{ "t/0?framing=lines", JSON, BYTES("[1,2]"), 204, "[1,2]|" },
	{ "t/0?framing=nul", NULL, BYTES("a\nb\0c\0"), 204, "a\nb|c|" },
	{ "t/0?framing=none", NULL, BYTES("a\nb"), 204, "a\nb|" },
	{ "t/0?framing=len32", NULL, BYTES("\0\0\0\1a\0\0\0\2bc"), 204, "a|bc|" },
	{ "t/0?framing=len32", NULL, BYTES("\0\0\0\1a\0\0\0\x64xy"), 400, "inside the record that begins at byte 5" },
	{ "t/0?framing=len32", NULL, BYTES("\0\0\0\0"), 400, "a length of 0 at byte 0" },
	{ "t/0?framing=jsonl", NULL, BYTES("{\"payload\":\"a\\nb\"}\n{\"payload_base64\":\"/w==\"}"), 204, "a\nb|\xff|" },
	{ "t/0?framing=jsonl", NULL, BYTES("{\"payload\":\"a\"}\n{}\n"), 400, "line 2" },
	/* Encodings: */
	{ "t/0", CHUNKED, BYTES("1\r\na\r\n4;x=y\r\nb\r\nc\r\n0\r\nOrigin: trailer\r\n\r\n"), 204, "ab\r|c|" },
	{ "t/0", CHUNKED, BYTES("0\r\n\r\n"), 204, "" },
	{ "t/0", CHUNKED, BYTES("1\r\na\r\n0\r\nA: b;c d\r\n\r\n"), 204, "a|" },
	{ "t/0", CHUNKED, BYTES("1\r\na\r\n0\r\nA: b;\2\r\n\r\n"), 400, "not a valid HTTP request" },
	{ "t/0", CHUNKED, BYTES("2\r\na\n\r\nz\r\n"), 400, "not a valid HTTP request" },
	{ "t/0", CHUNKED, BYTES("1\r\nabc0\r\n\r\n"), 400, "not a valid HTTP request" },
	{ "t/0", CHUNKED, BYTES("1;\nx\r\na\r\n0\r\n\r\n"), 400, "not a valid HTTP request" },
	{ "t/0", CHUNKED "Content-Length: 5\r\n", BYTES("0\r\n\r\n"), 400, "not a valid HTTP request" },
	{ "t/0", "Content-Length: 1\r\nContent-Length: 2\r\n", BYTES("ab"), 400, "not a valid HTTP request" },
	{ "t/0", "Content-Length: 1\r\n\rX", BYTES("a"), 400, "not a valid HTTP request" },
	{ "t/0", "Content-Length : 1\r\n", BYTES("a"), 400, "not a valid HTTP request" },
	{ "t/0", GZIP, BYTES(GZIP_AB), 204, "a|b|" },
	{ "t/0", GZIP, BYTES(GZIP_AB GZIP_AB), 204, "a|b|a|b|" },
	{ "t/0", GZIP CHUNKED, BYTES("18\r\n" GZIP_AB "\r\n0\r\n\r\n"), 204, "a|b|" },
	{ "t/0", GZIP, GZIP_AB, sizeof(GZIP_AB) - 2, 400, "gzip" },
	{ "t/0", GZIP, BYTES("a\n"), 400, "gzip" },
	{ "t/0", "Content-Encoding: identity\r\n", BYTES("a"), 204, "a|" },
	{ "t/0", "Content-Encoding: br\r\n", BYTES("a"), 415, "gzip" },
	{ "t/0", "Content-Encoding: zstd\r\n", BYTES("a"), 415, "only gzip" },
	{ "t/0", "Transfer-Encoding: gzip, chunked\r\n", BYTES("0\r\n\r\n"), 415, "unknown encoding" },
	{ "t/0", "Content-Length: 16777217\r\nExpect: 100-continue\r\n", BYTES(""), 413, "logbroker produce" },
	/* Refusals: */
	{ "t/0?ack=none", NULL, BYTES("a"), 400, "written or forced" },
	{ "t/0?akc=forced", NULL, BYTES("a"), 400, "unknown parameter 'akc'" },
	{ "t/0?token=%&_=1&a%5B%5D&_=2", NULL, BYTES("a"), 204, "a|" },
	{ "t/0?tokens=1", NULL, BYTES("a"), 400, "ignore_parameters" },
	{ "t/0?ack=forced&ack=written", NULL, BYTES("a"), 400, "twice" },
	{ "t/0?offset=0", NULL, BYTES("a"), 400, "unknown parameter" },
	{ "t/0?key=k", NULL, BYTES("a"), 400, "chooses a partition" },
	{ "t?key=%f", NULL, BYTES("a"), 400, "hex digits" },
	{ "t/0?framing=csv", NULL, BYTES("a"), 400, "lines, nul" },
	{ "t/1", NULL, BYTES("a"), 404, "no partition 1" },
	{ "tt/0", "Expect: 100-continue\r\n", BYTES("a"), 404, "unknown topic 'tt'" },
	{ "t/0", "Stream-Seq: 1\r\n", BYTES("a"), 405, "Stream-Seq" },
	{ "t/0", "Producer-Id: p\r\n", BYTES("a"), 405, "Producer-Id" },
	{ "t/0", "Stream-Closed: true\r\n", BYTES("a"), 405, "cannot be closed" },
	{ "t/0", "If-Match: \"0:0:0\"\r\n", BYTES("a"), 412,
	    "If-Match is not supported; nothing was stored; for a conditional append, use" },
	{ "t/0", "If-Match:\r\n", BYTES("a"), 204, "a|" },
	{ "t/0", "If-None-Match: *\r\n", BYTES("a"), 412, "If-None-Match" },
	{ "t/0", "If-Unmodified-Since: Sat, 01 Jan 2000 00:00:00 GMT\r\n", BYTES("a"), 412, "If-Unmodified-Since" },
	{ "t/0", "Expect: 0\r\n", BYTES("a"), 412, "?expect=" },
	{ "t/0", "Expect: \"0\"\r\n", BYTES("a"), 412, "?expect=" },
	{ "t/0?expect=0", NULL, BYTES("a"), 409, "did not end at offset 0" },
	{ "t/0?expect=9223372036854775807", NULL, BYTES("a"), 409, "did not end at offset 9223372036854775807" },
	{ "t/0?expect=9223372036854775808", NULL, BYTES("a"), 400, "expect: must be the offset" },
	{ "t/0?expect=-1", NULL, BYTES("a"), 400, "expect: must be the offset" },
	{ "t/0?expect=", NULL, BYTES("a"), 400, "expect: must be the offset" },
	{ "t/0?expect", NULL, BYTES("a"), 400, "expect: must be the offset" },
	{ "t/0?expect=1&expect=1", NULL, BYTES("a"), 400, "twice" },
	{ "t/0?expect=1&ack=none", NULL, BYTES("a"), 400, "written or forced" },
	{ "t/0?expect=1", NULL, BYTES(""), 400, "at least one record" },
	{ "j/0?expect=1", NULL, BYTES("[]"), 400, "at least one record" },
	{ "t?expect=1", NULL, BYTES("a"), 400, "only to POST /topics/TOPIC/PARTITION" },
	{ "t/records?key=k&expect=1", NULL, BYTES("a"), 400, "only to POST /topics/TOPIC/PARTITION" },
	{ "t/0", "Content-Range: bytes 5-5/6\r\n", BYTES("a"), 400, "Content-Range" },
	{ "t/0", "X-HTTP-Method-Override: DELETE\r\n", BYTES("a"), 405, "X-HTTP-Method-Override" },
	{ "t/0", "If-Match: *\r\nIf-Modified-Since: 0\r\nX-HTTP-Method-Override: POST\r\n", BYTES("a"), 204, "a|" },
};

START_TEST(each_body_is_stored_whole_or_not_at_all)
{
	int fd = session_open(&config);

	for (const struct append_row *row = appends; row < appends + sizeof(appends) / sizeof(*row); row++) {
		const char *topic = strchr("jbl", row->target[0]) != NULL ? (char[]){ row->target[0], '\0' } : "t";
		int64_t first = wire_high_watermark(fd, topic, 0), end;
		struct wire_bytes stored = { 0 };
		struct web web = web_open();
		char line[WEB_TEXT_BYTES];

		snprintf(line, sizeof(line), "POST /topics/%s", row->target);
		ck_assert_int_eq(web_send(&web, line, row->headers, row->body, row->size), 0);
		web_receive(&web);
		snprintf(line, sizeof(line), "row %d", (int)(row - appends));
		check_answer(&web, line, row->status, row->status == 204 ? "Logbroker-Partition: 0\r\n" : row->result);
		end = read_stored(fd, topic, first, &stored);
		wire_put_i8(&stored, 0);
		ck_assert_str_eq((char *)stored.data, row->status == 204 ? row->result : "");
		ck_assert(row->status != 204 ||
		    (web_number(&web, "Logbroker-First-Offset") == first && web_number(&web, "Stream-Next-Offset") == end));
		wire_bytes_free(&stored);
		web_close(&web);
	}
	session_close(fd);
}
END_TEST

static void
produce_text(int fd, const char *topic, const char *text)
{
	ck_assert_int_eq(wire_produce_one(fd, topic, 0, WIRE_WRITTEN, text, strlen(text), NULL), WIRE_OK);
}

static int
open_filled(void)
{
	static const char *const records[][2] = {
		{ "t", "a" }, { "t", "b" }, { "t", "c" }, { "j", "{\"a\":\r\n1}" }, { "j", "no json" },
		{ "j", "1,2" }, { "b", "\xff\n" },
		{ "b", "bc" }, { "odd", "x\n\nevent: control" }, { "odd", "\n" }, { "odd", "y\rid: 9" }, { "odd", " \xff" },
	};
	int fd = session_open(&config);

	for (size_t i = 0; i < sizeof(records) / sizeof(records[0]); i++)
		produce_text(fd, records[i][0], records[i][1]);
	return fd;
}

/* `text` is a part of the answer. The body is compared unless it is NULL. */
static const struct read_row {
	const char *line, *headers;
	int status;
	const char *text, *body;
	size_t size;
} reads[] = {
	{ "GET /topics/t/0", NULL, 200, NEXT(3) "Content-Type: text/plain; charset=utf-8\r\n" UP_TO_DATE, BYTES("a\nb\nc\n") },
	{ "GET /topics/t/0?offset=-1", NULL, 200, NEXT(3), BYTES("a\nb\nc\n") },
	{ "GET /topics/t/0?offset=0000000000000000000000001", NULL, 200, NEXT(3), BYTES("b\nc\n") },
	{ "GET /topics/t/0?offset=3", NULL, 200, UP_TO_DATE, BYTES("") },
	{ "GET /topics/t/0?offset=now", NULL, 200, NEXT(3), BYTES("") },
	{ "GET /topics/j/0?offset=now", NULL, 200, UP_TO_DATE, BYTES("[]") },
	{ "GET /topics/t/0?offset=2 HTTP/1.0", NULL, 200, "Connection: close", BYTES("c\n") },
	{ "GET /topics/t/0?offset=2", "Last-Event-ID: 0\r\n", 200, NEXT(3), BYTES("c\n") },
	{ "GET /topics/t/0?offset=2", "If-None-Match: \"0:2:3\"\r\n", 304, NEXT(3), BYTES("") },
	{ "GET /topics/t/0?offset=1", "If-None-Match: \"0:2:3\"\r\n", 200, "ETag: \"0:1:3\"", BYTES("b\nc\n") },
	{ "GET /topics/t/0?since=10m", NULL, 200, NEXT(3), BYTES("a\nb\nc\n") },
	{ "GET /topics/t/0?since=2100-01-01+00:00+UTC&offset=-1", NULL, 200, NEXT(3), BYTES("") },
	{ "GET /topics/t/0?since=2100-01-01+00:00+UTC&offset=2", NULL, 200, NEXT(3), BYTES("c\n") },
	{ "GET /topics/t/0?offset=2&live=long-poll&cursor=99999999999", NULL, 200,
	    "Stream-Cursor: 100000000000\r\n", BYTES("c\n") },
	{ "GET /topics/t/0?offset=now&live=long-poll&timeout=0", NULL, 204, NEXT(3) UP_TO_DATE, BYTES("") },
	{ "HEAD /topics/t/0", NULL, 200, NEXT(3), BYTES("") },
	{ "HEAD /topics/t/0?offset=0&live=sse", NULL, 200, NEXT(3), BYTES("") },
	{ "HEAD /topics/t/1", NULL, 404, "", BYTES("") },
	{ "GET /topics/t/0?lastEventId=2&offset=now&_=1", NULL, 200, NEXT(3), BYTES("c\n") },
	{ "GET /topics/t?_=1", NULL, 200, "\"partitions\"", NULL, 0 },
	{ "GET /topics/l/0", NULL, 200, "Content-Type: text/plain;charset=iso-8859-1\r\n", BYTES("") },
	/* A whole URL; nothing connects to its host: */
	{ "GET HTTP://localhost:1/topics/t/0?offset=2", "Host: other.test\r\n", 200, NEXT(3), BYTES("c\n") },
	{ "GET https://localhost:1@other.test/topics/t/0", NULL, 403, "Host 'other.test'", NULL, 0 },
	{ "GET http://localhost", NULL, 404, "unknown path", NULL, 0 },
	/* Forms, and records that they cannot carry: */
	{ "GET /topics/j/0", NULL, 200, "Content-Type: application/json\r\n", BYTES("[{\"a\":\r\n1},\"no json\",\"1,2\"]") },
	{ "GET /topics/b/0", NULL, 200, "Content-Type: image/png\r\n", BYTES("\xff\nbc") },
	{ "GET /topics/odd/0", NULL, 200, NEXT(4), BYTES("\"x\\u000a\\u000aevent: control\"\n\ny\rid: 9\n \xff\n") },
	{ "GET /topics/b/0?framing=lines", NULL, 200, "text/plain", BYTES("\"\xef\xbf\xbd\\u000a\"\nbc\n") },
	{ "GET /topics/b/0?framing=nul", NULL, 200, "application/octet-stream", BYTES("\xff\n\0bc\0") },
	{ "GET /topics/b/0?framing=len32", NULL, 200, "application/octet-stream", BYTES("\0\0\0\2\xff\n\0\0\0\2bc") },
	{ "GET /topics/t/0?framing=none", NULL, 200, "application/octet-stream", BYTES("abc") },
	{ "GET /topics/t/0?framing=jsonl&offset=2", NULL, 200, "application/x-ndjson; charset=utf-8",
	    BYTES("{\"topic\":\"t\",\"partition\":0,\"offset\":2,\"payload\":\"c\"}\n") },
	/* Topics: */
	{ "GET /topics/t", NULL, 200, "application/json", BYTES("{\"topic\":\"t\",\"content_type\":\"text/plain\",\"partitions\":"
	    "[{\"partition\":0,\"start\":0,\"watermark\":3,\"status\":\"open\"}]}\n") },
	{ "GET /topics", NULL, 200, "{\"partition\":3,\"start\":0,\"watermark\":0,\"status\":\"open\"}]},\n{\"topic\":", NULL, 0 },
	{ "GET /topics/", NULL, 200, "{\"topics\":[{\"topic\":\"", NULL, 0 },
	/* Errors: */
	{ "GET /topics/t/0?offset=4", NULL, 416, "beyond the end of the log, 3", NULL, 0 },
	{ "GET /topics/t/0?offset=4&live=long-poll", NULL, 416, "beyond the end", NULL, 0 },
	{ "GET /topics/t/0?offset=9223372036854775807&live=sse", NULL, 416, "beyond the end", NULL, 0 },
	{ "GET /topics/t/0?offset=9223372036854775808", NULL, 400, "offset: must be", NULL, 0 },
	{ "GET /topics/t/0?offset=-2", NULL, 400, "offset: must be", NULL, 0 },
	{ "GET /topics/t/0?offset=", NULL, 400, "offset: must be", NULL, 0 },
	{ "GET /topics/t/0?offset=1%00", NULL, 400, "NUL", NULL, 0 },
	{ "GET /topics/t/0?since=soon", NULL, 400, "since: ", NULL, 0 },
	{ "GET /topics/t/0?live=yes", NULL, 400, "long-poll or sse", NULL, 0 },
	{ "GET /topics/t/0?live=long-poll&timeout=3601", NULL, 400, "3600", NULL, 0 },
	{ "GET /topics/t/0?live=sse", "Last-Event-ID: x\r\n", 400, "Last-Event-ID", NULL, 0 },
	{ "GET /topics/t?offset=0", NULL, 400, "/topics/t/records", NULL, 0 },
	{ "GET /topics/t/0 HTTP/1.1 x", NULL, 400, "not a valid HTTP request", NULL, 0 },
	{ "GET /", NULL, 404, "use /topics", NULL, 0 },
	{ "GET /topics/u", NULL, 404, "unknown topic 'u'", NULL, 0 },
	{ "GET /topics/a%0Ab/0", NULL, 404, "topic name", NULL, 0 },
	{ "GET /topics/t/-1", NULL, 404, "unknown path", NULL, 0 },
	{ "GET /topics/t/0/0", NULL, 404, "unknown path", NULL, 0 },
	{ "GET /topics/many/4", NULL, 404, "its last is 3", NULL, 0 },
	{ "PUT /topics/t/0", NULL, 405, "use POST", NULL, 0 },
	{ "DELETE /topics/t/0", NULL, 405, "Allow: GET, HEAD, POST, OPTIONS\r\n", NULL, 0 },
	{ "POST /topics", NULL, 405, "name a topic", NULL, 0 },
	{ "POST /topics/__ds/subscriptions/s", NULL, 405, "subscriptions", NULL, 0 },
	{ "OPTIONS /topics/t/0", NULL, 204, "Allow: GET", BYTES("") },
};

START_TEST(each_read_has_its_answer)
{
	int fd = open_filled();
	struct web web = web_open();

	for (const struct read_row *row = reads; row < reads + sizeof(reads) / sizeof(*row); row++) {
		web_ask(&web, row->line, row->headers, NULL);
		check_answer(&web, row->line, row->status, row->text);
		ck_assert_msg(row->body == NULL ||
		    (web.body.length == row->size && memcmp(web.body.data, row->body, row->size) == 0),
		    "%s: got '%s'", row->line, web.body.data);
		/* Only rows whose line has its own HTTP version make the gateway close the connection. */
		if (strstr(row->line, " HTTP/") != NULL) {
			ck_assert(wire_ended_orderly(web.fd, WIRE_DEADLINE_MS));
			web_close(&web);
			web = web_open();
		}
	}
	web_close(&web);
	session_close(fd);
}
END_TEST

static const struct stream_row {
	const char *line, *headers, *data;
	int next;
	bool base64;
} streams[] = {
	{ "GET /topics/t/0?live=sse", NULL, "a\nb\nc\n", 3, false },
	{ "GET /topics/t/0?live=sse HTTP/1.0", NULL, "a\nb\nc\n", 3, false },
	{ "GET /topics/t/0?live=sse&offset=now", NULL, NULL, 3, false },
	{ "GET /topics/t/0?live=sse&offset=now", "Last-Event-ID: 00000000000000000002\r\n", "c\n", 3, false },
	{ "GET /topics/t/0?live=sse&since=10m", "Last-Event-ID: 3\r\n", NULL, 3, false },
	{ "GET /topics/t/0?live=sse&offset=now&lastEventId=00000000000000000002", NULL, "c\n", 3, false },
	{ "GET /topics/t/0?live=sse&lastEventId=1", "Last-Event-ID: 2\r\n", "c\n", 3, false },
	{ "GET /topics/t/0?live=sse&lastEventId=&offset=2", NULL, "c\n", 3, false },
	{ "GET /topics/j/0?live=sse", NULL, "[{\"a\":  1},\"no json\",\"1,2\"]", 3, false },
	{ "GET /topics/b/0?live=sse", NULL, "/wpiYw==", 2, true },
	{ "GET /topics/t/0?live=sse&framing=len32&offset=2", NULL, "AAAAAWM=", 3, true },
	{ "GET /topics/odd/0?live=sse", NULL,
	    "\"x\\u000a\\u000aevent: control\"\n\n\"y\\u000did: 9\"\n\" \xef\xbf\xbd\"\n", 4, false },
	{ "GET /topics/odd/0?live=sse&framing=jsonl&offset=3", NULL,
	    "{\"topic\":\"odd\",\"partition\":0,\"offset\":3,\"payload_base64\":\"IP8=\"}\n", 4, false },
};

START_TEST(each_stream_begins_with_its_events)
{
	int fd = open_filled();

	for (const struct stream_row *row = streams; row < streams + sizeof(streams) / sizeof(*row); row++) {
		struct web web = web_require_stream(row->line, row->headers);

		check_answer(&web, row->line, 200, "Content-Type: text/event-stream; charset=utf-8\r\n");
		ck_assert_int_eq(strstr(web.head, "Stream-SSE-Data-Encoding: base64\r\n") != NULL, row->base64);
		if (row->data != NULL)
			web_expect_event(&web, "data", row->next, row->data);
		web_expect_event(&web, "control", row->next, "\"upToDate\":true");
		web_close(&web);
	}
	session_settle("logbroker_gateway_followers", NULL, 0);
	session_close(fd);
}
END_TEST

/* The hashes are from vectors/partitioner-fnv1a.tsv. */
START_TEST(a_key_or_round_robin_chooses_the_partition)
{
	static const struct { const char *query; int partition; } rows[] = {
		{ "", 0 }, { "", 1 }, { "?key=", 1 }, { "?key=%00", 3 }, { "?key=%ff", 2 }, { "?key=%FF", 2 },
		{ "?key=\xff", 2 }, { "", 2 }, { "", 3 }, { "", 0 },
	};
	int fd = session_open(&config);
	struct web web = web_open();
	char line[WEB_TEXT_BYTES];

	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		snprintf(line, sizeof(line), "POST /topics/many%s", rows[i].query);
		ck_assert_int_eq(web_ask(&web, line, NULL, "a\nb\n"), 204);
		ck_assert_int_eq(web_number(&web, "Logbroker-Partition"), rows[i].partition);
		ck_assert_int_eq(web_number(&web, "Stream-Next-Offset"), wire_high_watermark(fd, "many", rows[i].partition));
	}
	web_close(&web);
	session_close(fd);
}
END_TEST

/* Row 1 sends each byte by itself. */
START_TEST(pipelined_requests_are_answered_in_order_after_a_half_close)
{
	static const char requests[] = "POST /topics/t/0?ack=forced HTTP/1.1\r\nContent-Length: 1\r\n\r\na\r\n"
	    "GET /no HTTP/1.1\r\n\r\nHEAD /topics HTTP/1.1\r\n\r\nPOST /topics/t/0 HTTP/1.1\r\n" CHUNKED "\r\n1\r\nb\r\n0\r\n\r\n"
	    "GET /topics/t/0 HTTP/1.1\r\n\r\nPOST /topics/t/0 HTTP/1.1\r\nContent-Length: 9\r\n\r\ncut\n";
	size_t step = _i == 0 ? strlen(requests) : 1;
	int fd = session_open(&config);
	struct web web = web_open();

	for (size_t at = 0; at < strlen(requests); at += step) {
		ck_assert_int_eq(wire_send(web.fd, requests + at, step), 0);
		usleep(100);
	}
	shutdown(web.fd, SHUT_WR);
	web_expect(&web, 204, NEXT(1));
	web_expect(&web, 404, NULL);
	ck_assert_int_eq(web_receive_head(&web), 200);
	web_expect(&web, 204, NEXT(2));
	web_expect(&web, 200, "a\nb\n");
	web_expect(&web, WIRE_LOST, NULL);
	ck_assert_int_eq(wire_high_watermark(fd, "t", 0), 2);
	web_close(&web);
	session_close(fd);
}
END_TEST

/* http-parser and llhttp differ here by default. */
START_TEST(loose_requests_get_the_same_answer_from_each_parser)
{
	static const struct { const char *request; int status; const char *text; } rows[] = {
		{ "POST /topics/t?key=Gr\xc3\xbc\xc3\x9f" "e\t HTTP/1.1\r\n\r\n", 204, NULL },
		{ "\r\nPOST /topics/t HTTP/1.1\nContent-Length: 1\nX:\n\na", 204, NEXT(1) },
		{ "POST  /topics/t HTTP/1.2\r\nX: \t\xff\r\n folded\r\nContent-Length: 1 \r\n\r\na", 204, NEXT(2) },
		{ "POST /topics/t HTTP/1.1\r\n" CHUNKED "\r\n01 \r\na\r\n0; b=c/d\r\nX: e f\r\n\r\n", 204, NEXT(3) },
		{ "GET /topics HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n", 200, "HTTP/1.1 200 OK\r\n" },
		{ "POST /topics/t HTTP/1.1\r\nContent-Length: 1\r\n" CHUNKED "\r\n0\r\n\r\n", 400, NULL },
		{ "POST /topics/t HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: h2c\r\nContent-Length: 1\r\n\r\na", 204, NEXT(4) },
		{ "POST /topics/t HTTP/1.1\r\nConnection: close\r\nX: a\nContent-Length: 1\r\n\r\na\r\nb", 204, NEXT(5) },
		{ "POST /topics/t HTTP/1.1\r\n" CHUNKED CHUNKED "\r\n1\r\na\r\n0\r\n\r\n", 204, NEXT(6) },
		{ "POST /topics/t HTTP/1.1\r\n" CHUNKED "Transfer-Encoding: gzip\r\n\r\n0\r\n\r\n", 400, NULL },
		{ "POST /topics/t HTTP/1.1\r\n" CHUNKED "Content-Length: 1\r\n\r\n0\r\n\r\n", 400, NULL },
		{ "POST /topics/t HTTP/1.1\r\nTransfer-Encoding: chunked, chunked\r\n\r\n0\r\n\r\n", 400, NULL },
		{ "POST /topics/t HTTP/1.1\r\nTransfer-Encoding: identity\r\n\r\na", 400, NULL },
		{ "POST /topics/t HTTP/1.1\r\nTransfer-Encoding:\r\nContent-Length: 1\r\n\r\na", 400, NULL },
		{ "POST /topics/t HTTP/1.1\r\nContent-Length: 1\r\nContent-Length: 1\r\n\r\na", 400, NULL },
		{ "QUERY /topics/t HTTP/1.1\r\n\r\n", 400, NULL },
		{ "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", 400, NULL },
		{ "\x16\x03\x01\x02", 400, "it is TLS" },
	};
	int fd = session_open(&config);

	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		struct web web = web_open();

		ck_assert_int_eq(wire_send(web.fd, rows[i].request, strlen(rows[i].request)), 0);
		web_expect(&web, rows[i].status, rows[i].text);
		web_close(&web);
	}
	session_close(fd);
}
END_TEST

START_TEST(the_head_is_checked_before_the_body_is_sent)
{
	static const char with_nul[] = "GET /topics HTTP/1.1\r\nX: \0x\r\nOrigin: http://a\r\n\r\n";
	static char header[65 * 1024];
	int fd = session_open(&config);
	struct web web = web_open();

	web_send(&web, "POST /topics/t/0", "Expect: 100-continue\r\nContent-Length: 2\r\n", NULL, 0);
	web_expect(&web, 100, NULL);
	wire_send(web.fd, "a\n", 2);
	web_expect(&web, 204, NEXT(1));
	wire_send(web.fd, with_nul, sizeof(with_nul) - 1);
	web_expect(&web, 400, NULL);
	web_close(&web);
	snprintf(header, sizeof(header), "X: %0*d\r\n", 63 * 1024, 0);
	web_expect_answer("GET /topics", header, NULL, 200, NULL);
	snprintf(header, sizeof(header), "X: %0*d\r\n", 64 * 1024, 0);
	web_expect_answer("GET /topics", header, NULL, 431, "64 KiB");
	session_close(fd);
}
END_TEST

START_TEST(a_refusal_is_logged_once_and_as_plain_text)
{
	int fd = session_open(&config);

	web_expect_answer("GET /favicon.ico", NULL, NULL, 404, NULL);
	for (int i = 0; i < 3; i++)
		web_expect_answer("POST /topics/\xc2\x9b%n\xff?token=secret", NULL, "a", 404, NULL);
	web_expect_answer("POST /topics/t", "Origin: \xc2\x9b[2J\r\n", "a", 403, NULL);
	ck_assert(broker_wait_log(&broker, "POST /topics/t from 127.0.0.1 got 403: pages from '\\xc2\\x9b[2J'", WIRE_DEADLINE_MS));
	ck_assert_int_eq(broker_count_log(&broker, "POST /topics/\\xc2\\x9b%n\\xff from 127.0.0.1 got 404: unknown path"), 1);
	ck_assert_int_eq(broker_count_log(&broker, "secret"), 0);
	session_close(fd);
}
END_TEST

/* Returns numbered lines of 1000 bytes, the last perhaps shorter. */
static char *
make_lines(size_t size)
{
	char *lines = malloc(size + 1);

	memset(lines, 'x', size);
	for (size_t at = 0; at + 1000 <= size; at += 1000) {
		lines[at + (size_t)snprintf(lines + at, 20, "%zu", at)] = ' ';
		lines[at + 999] = '\n';
	}
	lines[size - 1] = '\n';
	lines[size] = '\0';
	return lines;
}

static void
expect_lines(struct web *web, const char *lines)
{
	int64_t offset = 0;
	char line[WEB_TEXT_BYTES];

	for (size_t at = 0, size = strlen(lines); at < size; at += web->body.length) {
		snprintf(line, sizeof(line), "GET /topics/t/0?offset=%lld", (long long)offset);
		ck_assert_int_eq(web_ask(web, line, NULL, NULL), 200);
		ck_assert(web->body.length > 0 && web->body.length <= MIB && at + web->body.length <= size);
		ck_assert_int_eq(memcmp(web->body.data, lines + at, web->body.length), 0);
		ck_assert_int_eq(web_number(web, "Stream-Up-To-Date") >= 0, at + web->body.length == size);
		offset = web_number(web, "Stream-Next-Offset");
	}
}

START_TEST(a_body_above_max_frame_bytes_goes_in_order)
{
	size_t size = _i == 0 ? BODY_MAX_BYTES : 100000;
	char *lines = make_lines(size);
	int fd = session_open(&(struct broker_config){ .gateway = "", .in_memory = true,
	    .broker = _i == 0 ? "" : "max_frame_bytes = 4KiB\n" });
	struct web web = web_open();

	ck_assert_int_eq(web_ask(&web, "POST /topics/t/0", NULL, lines), 204);
	expect_lines(&web, lines);
	/* The last record is too large, so the others are not stored either. */
	memset(lines + size / 4, 'x', size - size / 4);
	web_expect_answer("POST /topics/t/0", NULL, lines, 413, "nothing was stored; send smaller records; no setting allows more "
	    "than 8 MiB, and below that see max_frame_bytes and segment_bytes in broker.ini\n");
	ck_assert_int_eq(wire_high_watermark(fd, "t", 0), web_number(&web, "Stream-Next-Offset"));
	free(lines);
	web_close(&web);
	session_close(fd);
}
END_TEST

START_TEST(a_record_larger_than_an_answer_comes_whole)
{
	enum { SIZE = 3 * MIB };
	static char record[SIZE + 2];
	int fd = session_open(&config);
	struct web stream = web_require_stream("GET /topics/t/0?live=sse", NULL), web = web_open();

	web_expect_event(&stream, "control", 0, "upToDate");
	memset(record, 'x', SIZE);
	produce_text(fd, "t", record);
	record[SIZE] = '\n';
	web_expect_event(&stream, "data", 1, record);
	web_expect_event(&stream, "control", 1, "upToDate");
	produce_text(fd, "t", "after");
	web_expect_event(&stream, "data", 2, "after\n");
	ck_assert_int_eq(web_ask(&web, "GET /topics/t/0?offset=-1", NULL, NULL), 200);
	ck_assert(strcmp((char *)web.body.data, record) == 0 && strstr(web.head, UP_TO_DATE) == NULL);
	web_close(&web);
	web_close(&stream);
	session_close(fd);
}
END_TEST

static bool
has_lost_its_start(void *fd)
{
	return wire_log_start(*(int *)fd, "t", 0) > 0;
}

START_TEST(an_offset_below_the_log_start_is_gone)
{
	char *lines = make_lines(8000);
	int fd = session_open(&(struct broker_config){ .gateway = "", .in_memory = true,
	    .log = "segment_bytes = 2KiB\nretention_bytes = 4KiB\n" });

	web_expect_answer("POST /topics/t/0", NULL, lines, 204, NEXT(8));
	ck_assert(broker_wait(has_lost_its_start, &fd, WIRE_DEADLINE_MS));
	web_expect_answer("GET /topics/t/0?offset=0", NULL, NULL, 410, "the log starts at ");
	web_expect_answer("GET /topics/t/0?offset=0&live=long-poll", NULL, NULL, 410, "the log starts at ");
	web_expect_answer("GET /topics/t/0?live=sse", "Last-Event-ID: 0\r\n", NULL, 410, "the log starts at ");
	web_expect_answer("GET /topics/t/0?offset=-1", NULL, NULL, 200, "000 xxx");
	free(lines);
	session_close(fd);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_requests");
	TCase *requests = unit_add_case(suite, "requests", 120);

	tcase_add_test(requests, each_body_is_stored_whole_or_not_at_all);
	tcase_add_test(requests, each_read_has_its_answer);
	tcase_add_test(requests, each_stream_begins_with_its_events);
	tcase_add_test(requests, a_key_or_round_robin_chooses_the_partition);
	tcase_add_loop_test(requests, pipelined_requests_are_answered_in_order_after_a_half_close, 0, 2);
	tcase_add_test(requests, loose_requests_get_the_same_answer_from_each_parser);
	tcase_add_test(requests, the_head_is_checked_before_the_body_is_sent);
	tcase_add_test(requests, a_refusal_is_logged_once_and_as_plain_text);
	tcase_add_loop_test(requests, a_body_above_max_frame_bytes_goes_in_order, 0, 2);
	tcase_add_test(requests, a_record_larger_than_an_answer_comes_whole);
	tcase_add_test(requests, an_offset_below_the_log_start_is_gone);
	return broker_main(suite);
}
