/*
 * CRC-32C by the processor's instructions (x86-64, arm64), or by a table. The first call chooses.
 *
 * An instruction takes up to three cycles, but one can start in each cycle. So long data is summed as three interleaved
 * streams. A short record is one stream; crc32c_check_three interleaves three of them.
 */
#include "common/crc32c.h"

#include <endian.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/param.h>

enum { POLYNOMIAL_REFLECTED = 0x82F63B78 };

struct method {
	uint32_t (*extend)(uint32_t sum, const uint8_t *from, size_t size);
	uint32_t (*copy)(uint8_t *to, const uint8_t *from, size_t size);
	bool (*check_three)(const struct crc32c_piece *pieces);
};

/* ---- by table ---- */

static uint32_t table[8][256];

static void
fill_table(void)
{
	for (uint32_t i = 0; i < 256; i++) {
		uint32_t c = i;

		for (int bit = 0; bit < 8; bit++)
			c = (c & 1) ? (c >> 1) ^ (uint32_t)POLYNOMIAL_REFLECTED : c >> 1;
		table[0][i] = c;
	}
	for (uint32_t i = 0; i < 256; i++)
		for (int row = 1; row < 8; row++)
			table[row][i] = (table[row - 1][i] >> 8) ^ table[0][table[row - 1][i] & 0xFF];
}

static uint32_t
extend_by_table(uint32_t sum, const uint8_t *p, size_t size)
{
	uint32_t c = ~sum;

	for (; size >= 8; size -= 8, p += 8) {
		uint64_t v;

		memcpy(&v, p, sizeof(v));
		v = le64toh(v) ^ c;
		c = 0;
		for (int row = 7; row >= 0; row--, v >>= 8)
			c ^= table[row][v & 0xFF];
	}
	while (size-- > 0)
		c = (c >> 8) ^ table[0][(c ^ *p++) & 0xFF];
	return ~c;
}

static uint32_t
copy_by_table(uint8_t *to, const uint8_t *from, size_t size)
{
	memcpy(to, from, size);
	return extend_by_table(0, from, size);
}

static bool
check_three_by_table(const struct crc32c_piece *pieces)
{
	for (int i = 0; i < 3; i++)
		if (extend_by_table(0, pieces[i].data, pieces[i].size) != pieces[i].sum)
			return false;
	return true;
}

static const struct method by_table = { extend_by_table, copy_by_table, check_three_by_table };

/* ---- by instruction ---- */

#if defined(__x86_64__)
typedef uint64_t crc_register;
#define TARGET __attribute__((target("sse4.2")))
#define HAS_INSTRUCTIONS() (__builtin_cpu_init(), __builtin_cpu_supports("sse4.2"))
#define INSTRUCTION(x86, arm_clang, arm_gcc) __builtin_ia32_crc32##x86
#elif defined(__aarch64__)
typedef uint32_t crc_register;
#define HAS_INSTRUCTIONS() (getauxval(AT_HWCAP) & HWCAP_CRC32)
#if defined(__clang__)
#define TARGET __attribute__((target("crc")))
#define INSTRUCTION(x86, arm_clang, arm_gcc) __builtin_arm_crc32c##arm_clang
#else
#define TARGET __attribute__((target("+crc")))
#define INSTRUCTION(x86, arm_clang, arm_gcc) __builtin_aarch64_crc32c##arm_gcc
#endif
#endif

#if defined(TARGET)

/* In these functions `copies` and `width` are constants, so their conditions cost nothing. */
#define INLINE TARGET __attribute__((always_inline)) static inline

enum { STREAM_BYTES = 128, BLOCK_BYTES = 3 * STREAM_BYTES };

struct pass {
	const uint8_t *from;
	uint8_t *to;
	bool copies;
};

/* What STREAM_BYTES zeros turn each byte of the register into. */
static uint32_t shifts[4][256];

INLINE crc_register
add_word(crc_register c, struct pass pass, size_t at, size_t width)
{
	uint64_t word = 0;

	memcpy(&word, pass.from + at, width);
	if (pass.copies)
		memcpy(pass.to + at, &word, width);
	word = le64toh(word);
	if (width == 8)
		return INSTRUCTION(di, d, x)(c, word);
	if (width == 4)
		return INSTRUCTION(si, w, w)((uint32_t)c, (uint32_t)word);
	if (width == 2)
		return INSTRUCTION(hi, h, h)((uint32_t)c, (uint16_t)word);
	return INSTRUCTION(qi, b, b)((uint32_t)c, (uint8_t)word);
}

INLINE crc_register
add_two_words(crc_register c, struct pass pass, size_t at)
{
	return add_word(add_word(c, pass, at, 8), pass, at + 8, 8);
}

INLINE uint32_t
extend_short(uint32_t sum, struct pass pass, size_t size)
{
	crc_register c = ~sum;
	size_t at = 0;

	for (; at < (size & ~31UL); at += 32)
		c = add_two_words(add_two_words(c, pass, at), pass, at + 16);
	if (size & 16)
		c = add_two_words(c, pass, at);
	if (size & 8)
		c = add_word(c, pass, size & ~15UL, 8);
	if (size & 4)
		c = add_word(c, pass, size & ~7UL, 4);
	if (size & 2)
		c = add_word(c, pass, size & ~3UL, 2);
	if (size & 1)
		c = add_word(c, pass, size - 1, 1);
	return ~(uint32_t)c;
}

INLINE uint32_t
join_stream(uint32_t c, crc_register stream)
{
	return shifts[0][c & 0xFF] ^ shifts[1][(c >> 8) & 0xFF] ^ shifts[2][(c >> 16) & 0xFF] ^ shifts[3][c >> 24] ^ (uint32_t)stream;
}

/* Each stream starts at zero, so that a block does not wait for the previous one. */
INLINE uint32_t
add_block(uint32_t c, struct pass pass, size_t start)
{
	struct pass block = { .from = pass.from + start };
	crc_register first = 0, second = 0, third = 0;

#pragma GCC unroll 8
	for (size_t at = 0; at < STREAM_BYTES; at += 16) {
		first = add_two_words(first, block, at);
		second = add_two_words(second, block, at + STREAM_BYTES);
		third = add_two_words(third, block, at + 2UL * STREAM_BYTES);
		if (pass.copies)
			memcpy(pass.to + start + 3 * at, block.from + 3 * at, 3UL * 16);
	}
	return join_stream(join_stream(join_stream(c, first), second), third);
}

/* Copies unless `to` is NULL. A separate function, so that short records do not pay for its registers. */
TARGET __attribute__((noinline)) static uint32_t
extend_long(uint32_t sum, uint8_t *to, const uint8_t *from, size_t size)
{
	uint32_t c = ~sum;
	size_t at = 0;

	for (; size - at >= BLOCK_BYTES; at += BLOCK_BYTES)
		c = to != NULL ? add_block(c, (struct pass){ from, to, true }, at) : add_block(c, (struct pass){ .from = from }, at);
	if (to != NULL)
		return extend_short(~c, (struct pass){ from + at, to + at, true }, size - at);
	return extend_short(~c, (struct pass){ .from = from + at }, size - at);
}

TARGET static uint32_t
extend_by_instruction(uint32_t sum, const uint8_t *from, size_t size)
{
	return size < BLOCK_BYTES ? extend_short(sum, (struct pass){ .from = from }, size) : extend_long(sum, NULL, from, size);
}

TARGET static uint32_t
copy_by_instruction(uint8_t *to, const uint8_t *from, size_t size)
{
	return size < BLOCK_BYTES ? extend_short(0, (struct pass){ from, to, true }, size) : extend_long(0, to, from, size);
}

/* Returns 0 if the piece has its sum. `c` is the register after its first `at` bytes. */
INLINE uint32_t
finish_piece(crc_register c, const struct crc32c_piece *piece, size_t at)
{
	return extend_short(~(uint32_t)c, (struct pass){ .from = piece->data + at }, piece->size - at) ^ piece->sum;
}

TARGET static bool
check_three_by_instruction(const struct crc32c_piece *pieces)
{
	size_t shared = MIN(MIN(pieces[0].size, pieces[1].size), pieces[2].size) & ~15UL;
	crc_register first = UINT32_MAX, second = UINT32_MAX, third = UINT32_MAX;

	for (size_t at = 0; at < shared; at += 16) {
		first = add_two_words(first, (struct pass){ .from = pieces[0].data }, at);
		second = add_two_words(second, (struct pass){ .from = pieces[1].data }, at);
		third = add_two_words(third, (struct pass){ .from = pieces[2].data }, at);
	}
	return (finish_piece(first, &pieces[0], shared) | finish_piece(second, &pieces[1], shared) |
	    finish_piece(third, &pieces[2], shared)) == 0;
}

static const struct method *
prepare_best_method(void)
{
	static const struct method by_instruction = { extend_by_instruction, copy_by_instruction, check_three_by_instruction };
	static const uint8_t zeros[STREAM_BYTES];

	if (!HAS_INSTRUCTIONS())
		return &by_table;
	for (int row = 0; row < 4; row++)
		for (uint32_t i = 0; i < 256; i++)
			shifts[row][i] = ~extend_by_instruction(~(i << (8 * row)), zeros, sizeof(zeros));
	return &by_instruction;
}

#else

static const struct method *
prepare_best_method(void)
{
	return &by_table;
}

#endif

/* ---- the choice ---- */

static uint32_t extend_first(uint32_t sum, const uint8_t *from, size_t size);
static uint32_t copy_first(uint8_t *to, const uint8_t *from, size_t size);
static bool check_three_first(const struct crc32c_piece *pieces);

static const struct method undecided = { extend_first, copy_first, check_three_first };
static const struct method *_Atomic chosen = &undecided;
static pthread_once_t once = PTHREAD_ONCE_INIT;

static void
choose_method(void)
{
	fill_table();
	atomic_store(&chosen, prepare_best_method());
}

static uint32_t
extend_first(uint32_t sum, const uint8_t *from, size_t size)
{
	pthread_once(&once, choose_method);
	return crc32c_extend(sum, from, size);
}

static uint32_t
copy_first(uint8_t *to, const uint8_t *from, size_t size)
{
	pthread_once(&once, choose_method);
	return crc32c_copy(to, from, size);
}

static bool
check_three_first(const struct crc32c_piece *pieces)
{
	pthread_once(&once, choose_method);
	return crc32c_check_three(pieces);
}

uint32_t
crc32c_by_table(const void *data, size_t size)
{
	pthread_once(&once, choose_method);
	return extend_by_table(0, data, size);
}

uint32_t
crc32c(const void *data, size_t size)
{
	return atomic_load(&chosen)->extend(0, data, size);
}

uint32_t
crc32c_extend(uint32_t sum, const void *data, size_t size)
{
	return atomic_load(&chosen)->extend(sum, data, size);
}

uint32_t
crc32c_copy(void *to, const void *from, size_t size)
{
	return atomic_load(&chosen)->copy(to, from, size);
}

bool
crc32c_check_three(const struct crc32c_piece *pieces)
{
	return atomic_load(&chosen)->check_three(pieces);
}
