/* Bytes as text. */
#include "client/shared/text.h"

#include <stdio.h>
#include <string.h>

#include "common/utf8.h"

enum {
	STRETCH = 4096,		/* bytes that are turned at a time */
	ESCAPE_MAX = 8,		/* what one of them becomes at most */
	CHUNK = 16,		/* bytes that are tested at once */
	BASE64_STRETCH = 4095,	/* a multiple of three */
};

/* How many of the first bytes are ASCII, in eights. */
static size_t
skip_ascii(const uint8_t *bytes, size_t size)
{
	size_t i = 0;

	for (uint64_t eight; i + sizeof(eight) <= size; i += sizeof(eight)) {
		memcpy(&eight, bytes + i, sizeof(eight));
		if ((eight & UINT64_C(0x8080808080808080)) != 0)
			break;
	}
	return i;
}

size_t
text_utf8_bytes(const uint8_t *bytes, size_t size)
{
	size_t i = skip_ascii(bytes, size), length;

	for (; i < size; i += length) {
		length = bytes[i] < 0x80 ? 1 : utf8_length(bytes + i, size - i);
		if (length == 0)
			break;
	}
	return i;
}

/* U+0000 to U+001F, U+007F to U+009F. */
static bool
is_control(const uint8_t *p, size_t length)
{
	return (length == 1 && (p[0] < ' ' || p[0] == 0x7F)) || (length == 2 && p[0] == 0xC2 && p[1] < 0xA0);
}

static size_t
escape_for_terminal(char *to, const uint8_t *p, size_t length)
{
	static const char names[] = { ['\n'] = 'n', ['\t'] = 't', ['\r'] = 'r' };
	size_t used = 0;

	if (length == 1 && p[0] < sizeof(names) && names[p[0]] != '\0')
		return (size_t)sprintf(to, "\\%c", names[p[0]]);
	if (length > 0 && !is_control(p, length)) {
		memcpy(to, p, length);
		return length;
	}
	for (size_t i = 0; i == 0 || i < length; i++)
		used += (size_t)sprintf(to + used, "\\x%02x", p[i]);
	return used;
}

static size_t
escape_for_json(char *to, const uint8_t *p, size_t length)
{
	if (length == 0)
		return (size_t)sprintf(to, UTF8_REPLACEMENT);
	if (is_control(p, length)) {
		static const char hex[] = "0123456789abcdef";
		const char escape[] = { '\\', 'u', '0', '0', hex[p[length - 1] >> 4], hex[p[length - 1] & 0xF] };

		memcpy(to, escape, sizeof(escape));
		return sizeof(escape);
	}
	memcpy(to, p, length);
	return length;
}

typedef int8_t chunk_bytes __attribute__((vector_size(CHUNK)));
typedef int8_t unaligned_chunk __attribute__((vector_size(CHUNK), aligned(1), may_alias));
typedef uint64_t chunk_words __attribute__((vector_size(CHUNK)));

/* SHUFFLE picks bytes by index. COLLECT_BITS turns the result of a comparison into one bit per byte. */
#if defined(__x86_64__)
#include <tmmintrin.h>
#define TARGET __attribute__((target("ssse3,popcnt")))
#define HAS_SHUFFLE() (__builtin_cpu_supports("ssse3") && __builtin_cpu_supports("popcnt"))
#define SHUFFLE(bytes, indexes) _mm_shuffle_epi8((__m128i)(bytes), (__m128i)(indexes))
#define COLLECT_BITS(matches) ((unsigned)_mm_movemask_epi8((__m128i)(matches)))
#elif defined(__AARCH64EL__)
#include <arm_neon.h>
#define TARGET
#define HAS_SHUFFLE() true
#define SHUFFLE(bytes, indexes) vqtbl1q_u8((uint8x16_t)(bytes), (uint8x16_t)(indexes))
#define COLLECT_HALF(matches, half) ((unsigned)vaddv_u8(vcreate_u8(((chunk_words)(matches))[half] & 0x8040201008040201)))
#define COLLECT_BITS(matches) (COLLECT_HALF(matches, 0) | COLLECT_HALF(matches, 1) << 8)
#else
#define TARGET
#define HAS_SHUFFLE() false
#define SHUFFLE(bytes, indexes) (bytes)
#define COLLECT_BITS(matches) ((void)(matches), 0U)
#endif

/* i386 without SSE passes vectors in another way. Only static functions take them. */
#pragma GCC diagnostic ignored "-Wpsabi"

/* For each set of marks on eight bytes, the index of each output byte. Index 8 is the backslash. */
static int8_t expansions[256][CHUNK];

__attribute__((constructor)) static void
fill_expansions(void)
{
	for (int marks = 0; marks < 256; marks++)
		for (int i = 0, used = 0; i < 8; i++) {
			if (marks >> i & 1)
				expansions[marks][used++] = 8;
			expansions[marks][used++] = (int8_t)i;
		}
}

static inline chunk_bytes
load_chunk(const void *bytes)
{
	return *(const unaligned_chunk *)bytes;
}

/* Copies a chunk whose first `overlap` bytes are already in the output. Overwrites up to eight bytes after the copy. */
TARGET static inline char *
copy_chunk(char *to, chunk_bytes chunk, size_t overlap)
{
	unsigned marks = COLLECT_BITS((chunk == '"') | (chunk == '\\'));
	chunk_words low = { ((chunk_words)chunk)[0], '\\' }, high = { ((chunk_words)chunk)[1], '\\' };

	if (marks == 0) {
		memcpy(to - overlap, &chunk, CHUNK);
		return to - overlap + CHUNK;
	}
	low = (chunk_words)SHUFFLE(low, load_chunk(expansions[marks & 0xFF]));
	high = (chunk_words)SHUFFLE(high, load_chunk(expansions[marks >> 8]));
	to -= overlap + (size_t)__builtin_popcount(marks & ((1U << overlap) - 1));
	memcpy(to, &low, CHUNK);
	memcpy(to + 8 + __builtin_popcount(marks & 0xFF), &high, CHUNK);
	return to + CHUNK + __builtin_popcount(marks);
}

/* Adding 1 moves the printable bytes to the top of the signed range. */
static inline bool
is_printable(chunk_bytes chunk)
{
	typedef uint8_t unsigned_bytes __attribute__((vector_size(CHUNK)));

	return COLLECT_BITS((chunk_bytes)((unsigned_bytes)chunk + 1) > ' ') == 0xFFFF;
}

/* Like copy_printable, but stops before the first chunk that is not all printable. CHUNK <= size. */
TARGET static size_t
copy_chunks(char **out, const uint8_t *bytes, size_t size)
{
	size_t last = size - CHUNK, i = 0;
	chunk_bytes chunk = load_chunk(bytes);
	char *to = *out;

	for (; i < last && is_printable(chunk); i += CHUNK) {
		/* Load first: a later load may have to wait for the addresses of the stores. */
		chunk_bytes next = load_chunk(bytes + (i + CHUNK < last ? i + CHUNK : last));

		to = copy_chunk(to, chunk, 0);
		chunk = next;
	}
	if (is_printable(chunk)) {
		to = copy_chunk(to, chunk, i - last);
		i = size;
	}
	*out = to;
	return i;
}

/* Copies the leading printable ASCII, with a backslash before quotes and backslashes. Advances *out; returns the bytes read. */
static inline size_t
copy_printable(char **out, const uint8_t *bytes, size_t size)
{
	size_t i = size >= CHUNK && is_printable(load_chunk(bytes)) && HAS_SHUFFLE() ? copy_chunks(out, bytes, size) : 0;
	char *to = *out;

	for (uint8_t byte; i < size && (byte = bytes[i]) >= ' ' && byte < 0x7F; i++) {
		*to = '\\';
		to += byte == '"' || byte == '\\';
		*to++ = (char)byte;
	}
	*out = to;
	return i;
}

static void
put(struct output *output, const uint8_t *bytes, size_t size,
    size_t (*escape)(char *to, const uint8_t *p, size_t length))
{
	for (size_t i = 0; i < size;) {
		size_t end = size - i < STRETCH ? size : i + STRETCH;
		char *room = (char *)output_room(output, (STRETCH + 4) * ESCAPE_MAX), *to = room;

		if (room == NULL)
			return;
		while (i < end) {
			size_t length;

			if (bytes[i] < 0x7F)
				i += copy_printable(&to, bytes + i, end - i);
			if (i == end)
				break;
			length = utf8_length(bytes + i, size - i);
			to += escape(to, bytes + i, length);
			i += length == 0 ? 1 : length;
		}
		output_advance(output, (size_t)(to - room));
	}
}

void
text_put_escaped(struct output *output, const void *bytes, size_t size)
{
	put(output, bytes, size, escape_for_terminal);
}

void
text_put_json(struct output *output, const void *bytes, size_t size)
{
	output_put(output, "\"", 1);
	put(output, bytes, size, escape_for_json);
	output_put(output, "\"", 1);
}

static const char base64_digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

/* Up to three bytes as four digits. */
static void
encode_base64(char *to, const uint8_t *bytes, size_t size)
{
	uint32_t group = (uint32_t)bytes[0] << 16;

	group |= size > 1 ? (uint32_t)bytes[1] << 8 : 0;
	group |= size > 2 ? bytes[2] : 0;
	for (int i = 0; i < 4; i++)
		to[i] = base64_digits[group >> (18 - 6 * i) & 0x3F];
	if (size < 3)
		to[3] = '=';
	if (size < 2)
		to[2] = '=';
}

void
text_put_base64(struct output *output, const uint8_t *bytes, size_t size)
{
	for (size_t i = 0; i < size;) {
		size_t end = size - i < BASE64_STRETCH ? size : i + BASE64_STRETCH, used = 0;
		char *room = (char *)output_room(output, BASE64_STRETCH / 3 * 4);

		if (room == NULL)
			return;
		for (; i < end; i += 3, used += 4)
			encode_base64(room + used, bytes + i, end - i);
		output_advance(output, used);
	}
}

void
text_put_payload(struct output *output, const uint8_t *payload, size_t size)
{
	static const char text[] = "\"payload\":\"", base64[] = "\"payload_base64\":\"";
	char *room = (char *)output_room(output, sizeof(text) + 2 * STRETCH + CHUNK), *to;
	size_t done;

	if (room == NULL)
		return;
	/* Printable ASCII needs no separate test for UTF-8. The copy counts only if the rest passes that test. */
	memcpy(room, text, sizeof(text));
	to = room + sizeof(text) - 1;
	done = copy_printable(&to, payload, size < STRETCH ? size : STRETCH);
	if (done == size) {
		output_advance(output, (size_t)(to - room));
	} else if (text_utf8_bytes(payload + done, size - done) == size - done) {
		output_advance(output, (size_t)(to - room));
		put(output, payload + done, size - done, escape_for_json);
	} else {
		output_put(output, base64, sizeof(base64) - 1);
		text_put_base64(output, payload, size);
	}
	output_put(output, "\"", 1);
}

static int
base64_digit(uint8_t digit)
{
	if (digit >= 'A' && digit <= 'Z')
		return digit - 'A';
	if (digit >= 'a' && digit <= 'z')
		return digit - 'a' + 26;
	if (digit >= '0' && digit <= '9')
		return digit - '0' + 52;
	return digit == '+' ? 62 : digit == '/' ? 63 : -1;
}

bool
text_decode_base64(uint8_t *text, size_t *size)
{
	size_t digits = *size, used = 0;

	if (digits % 4 != 0)
		return false;
	for (int i = 0; i < 2 && digits > 0 && text[digits - 1] == '='; i++)
		digits--;
	for (size_t i = 0; i < digits; i += 4) {
		size_t here = digits - i < 4 ? digits - i : 4;
		uint32_t group = 0;

		for (size_t k = 0; k < here; k++) {
			int digit = base64_digit(text[i + k]);

			if (digit < 0)
				return false;
			group |= (uint32_t)digit << (18 - 6 * k);
		}
		for (size_t k = 0; k + 1 < here; k++)
			text[used++] = (uint8_t)(group >> (16 - 8 * k));
	}
	*size = used;
	return true;
}
