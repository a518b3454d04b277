/* The input of `logbroker produce` as other programs write it: JSON in any layout, other encodings, compressed files. */
#include <string.h>
#include <unistd.h>

#include "client/shared/framing.h"
#include "tests/kit/unit.h"

#define ROWS(table) ((int)(sizeof(table) / sizeof((table)[0])))
#define BYTES(text) text, sizeof(text) - 1
#define A "{\"payload\":\"a\"}"
#define B "{\"payload\":\"b\"}"
#define PRETTY "{\n  \"more\": [\n    {}\n  ],\n  \"payload\": \"p\"\n}"
#define BOM "\xef\xbb\xbf"
#define ADVICE " (to send each line as it is, leave out --framing jsonl)"

static char transcript[1024];

static void
note_text(const void *text, size_t size)
{
	size_t used = strlen(transcript);

	snprintf(transcript + used, sizeof(transcript) - used, "%.*s", (int)size, (const char *)text);
}

static enum framing_result
note_records(struct framing_reader *reader)
{
	struct framing_record record;
	enum framing_result result;

	while ((result = framing_next(reader, &record)) == FRAMING_RECORD) {
		if (record.warning != NULL)
			note_text(record.warning, strlen(record.warning));
		else
			note_text(record.payload, record.size);
		note_text(BYTES("|"));
	}
	if (result == FRAMING_BAD)
		note_text(framing_problem(reader), strlen(framing_problem(reader)));
	return result;
}

/* Feeds `step` bytes at a time. Returns each record or its warning with '|', then '$' for the end of the input, and any error. */
static const char *
read_input(enum framing framing, const char *input, size_t size, size_t step)
{
	enum framing_result result = FRAMING_PAUSE;
	struct framing_reader *reader;
	int fds[2];

	transcript[0] = '\0';
	ck_assert_int_eq(pipe(fds), 0);
	reader = framing_open(framing, fds[0], 100);
	for (size_t at = 0; at < size && result == FRAMING_PAUSE; at += step) {
		ck_assert(write(fds[1], input + at, step) == (ssize_t)step);
		result = note_records(reader);
	}
	close(fds[1]);
	if (result == FRAMING_PAUSE) {
		note_text(BYTES("$"));
		note_records(reader);
	}
	framing_close(reader);
	close(fds[0]);
	return transcript;
}

static const struct {
	const char *input, *transcript;
} layouts[] = {
	{ "\n" A "\n \t\n\n" B "\n\n ", "a|b|$" },
	{ BOM A "\r\n\r\n" BOM B, "a|$b|" },
	{ A "\r" B "\r", "a|b|$" },
	{ "[" A ",\n" B "]\n", "a|b|$" },
	{ BOM "[]\n[" A "][ " B " ]", "a|b|$" },
	{ "[\n" PRETTY ",\n" PRETTY "\n]\n", "p|p|$" },
	{ PRETTY "\n" PRETTY "\n", "p|p|$" },
	{ "[{\"payload\":\"}\\\"],{\\\\\"}]", "}\"],{\\|$" },
	{ "[" A ",\n" B, "a|b|$line 2: the input ends before the array's ]; it may be cut off" },
	{ "[" A ",]", "a|line 1: a stray comma or ], at byte 17" },
	{ "[" A "\n" B "]", "a|line 2: a comma or ] is missing, at byte 17" },
	{ "{\"payload\":\"a\"\n" B "\n", "line 1: a comma or } is missing, at byte 15" },
	{ PRETTY "\r\n\r\n{\"payload\":\"a\r\n", "p|line 8: the string does not end, at byte 61" },
	{ "\n{\"level\":\"info\"}\n", "line 2: the object has neither payload nor payload_base64, at byte 1" ADVICE },
	{ "{\"payload\":{}}\n", "line 1: the payload has another type: a string is missing, at byte 11" ADVICE },
	{ "[1,2]\n", "line 1: a record is a JSON object, at byte 1" ADVICE },
};

START_TEST(json_is_read_in_any_layout_as_it_arrives)
{
	for (int i = 0; i < ROWS(layouts); i++) {
		size_t size = strlen(layouts[i].input);

		ck_assert_str_eq(read_input(FRAMING_JSONL, layouts[i].input, size, size), layouts[i].transcript);
		ck_assert_str_eq(read_input(FRAMING_JSONL, layouts[i].input, size, 1), layouts[i].transcript);
	}
}
END_TEST

#define COMPRESSED(command) "the input looks compressed (pipe it through " command ")"
#define BINARY(name) "the input looks like " name " (store it as one record with --framing none)"
#define HAS_NUL "the input looks binary (store it as one record with --framing none, or split it at NULs with --framing nul)"
#define ENCODED(name) "the input looks like " name " (pipe it through 'iconv -f " name " -t UTF-8')"

static const struct {
	enum framing framing;
	const char *input;
	size_t size;
	const char *transcript;
} signatures[] = {
	{ FRAMING_LINES, BYTES("\x1f\x8b\x08\nx\n"), COMPRESSED("zcat") "|x|$" },
	{ FRAMING_NUL, BYTES("\xfd" "7zXZ\0"), COMPRESSED("xzcat") "|$" },
	{ FRAMING_LEN32, BYTES("\x28\xb5\x2f\xfd"), COMPRESSED("zstdcat") },
	{ FRAMING_JSONL, BYTES("BZh91AY&SY\n"), COMPRESSED("bzcat") },
	{ FRAMING_JSONL, BYTES("\xff\xfe{\0\"\0"), ENCODED("UTF-16") },
	{ FRAMING_JSONL, BYTES("[\0{\0\"\0"), ENCODED("UTF-16LE") },
	{ FRAMING_LINES, BYTES("\xfe\xff\0a\0\n"), ENCODED("UTF-16") "|$" },
	{ FRAMING_LINES, BYTES("PAR1\x15\x04\nx\n"), BINARY("Parquet") "|x|$" },
	{ FRAMING_LINES, BYTES("Obj\x01\x04\x14" "avro\nx\n"), BINARY("Avro") "|x|$" },
	{ FRAMING_LINES, BYTES("ORC\x13\0\0\nx\n"), BINARY("ORC") "|x|$" },
	{ FRAMING_LINES, BYTES("\xff\xd8\xff\xe0\nx\n"), BINARY("JPEG") "|x|$" },
	{ FRAMING_LINES, BYTES("II*\0\x08\0\0\0\nx\n"), HAS_NUL "|x|$" },
	{ FRAMING_LINES, BYTES("RIFF\n\x01\0\0WEBP\n"), HAS_NUL "|\x01|$" },
	{ FRAMING_LINES, BYTES("\0\0\0\x18" "ftypheic\0\0\0\0\nx\n"), HAS_NUL "|x|$" },
	{ FRAMING_LINES, BYTES("P*M\x18\x04\0\0\0\nx\n"), HAS_NUL "|x|$" },
	{ FRAMING_LINES, BYTES("%PDF-1.4 \nx\n"), BINARY("PDF") "|x|$" },
	{ FRAMING_LINES, BYTES("%PDF-1.4\r%\nx\n"), BINARY("PDF") "|x|$" },
	{ FRAMING_LINES, BYTES("%PDF-1.4 %\nx\n"), BINARY("PDF") "|x|$" },
	{ FRAMING_LINES, BYTES("PAR1 is a gene\n"), "PAR1 is a gene|$" },
	{ FRAMING_LINES, BYTES("Object\n"), "Object|$" },
	{ FRAMING_LINES, BYTES("ORC\nELF\n"), "ORC|ELF|$" },
	{ FRAMING_NUL, BYTES("ORC\0ELF\0"), "ORC|ELF|$" },
	{ FRAMING_NONE, BYTES("\x1f\x8b\x08"), "$\x1f\x8b\x08|" },
	{ FRAMING_NUL, BYTES("a\0b\0c\0"), "a|b|c|$" },
	{ FRAMING_LINES, BYTES("BZh is a word\n"), "BZh is a word|$" },
	{ FRAMING_LINES, BYTES(BOM "a\r\n"), BOM "a\r|$" },
};

START_TEST(compression_wide_encodings_and_binary_files_are_named_once)
{
	for (int i = 0; i < ROWS(signatures); i++) {
		size_t size = signatures[i].size;

		ck_assert_str_eq(read_input(signatures[i].framing, signatures[i].input, size, size), signatures[i].transcript);
	}
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("input_forms");
	TCase *tests = unit_add_case(suite, "input_forms", UNIT_TIMEOUT_S);

	tcase_add_test(tests, json_is_read_in_any_layout_as_it_arrives);
	tcase_add_test(tests, compression_wide_encodings_and_binary_files_are_named_once);
	return unit_run(suite);
}
