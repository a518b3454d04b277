/* The text of the gateway's position. */
#include <stdlib.h>
#include <string.h>

#include <logbroker.h>

#include "client/shared/position.h"
#include "common/crc32c.h"
#include "tests/kit/unit.h"

enum { ROUNDS = 200, NGINX_HEAD_BYTES = 4096, OTHER_HEADERS_BYTES = 900 };

static const struct place unresolved = { .offset = -1, .since_ms = -1, .back = -1 };

static int64_t
choose_number(uint32_t *state, int max_bits)
{
	uint64_t high = unit_random(state), bits = high << 32 | unit_random(state);

	return (int64_t)(bits >> (64 - max_bits) >> unit_random(state) % (uint32_t)max_bits);
}

static struct position
choose_position(uint32_t *state)
{
	struct position position = { .turn = (int32_t)choose_number(state, 17) };

	for (int64_t i = choose_number(state, 7); i >= 0; i--) {
		struct place place = { .offset = choose_number(state, 56) - 1 };

		if (place.offset < 0)
			place = (struct place){ .offset = -1, .since_ms = choose_number(state, 63) - 1,
				.back = choose_number(state, 63) - 1 };
		if (place.offset > 0 && (place.bytes = (uint32_t)choose_number(state, 22)) > 0)
			place.crc = unit_random(state);
		ck_assert(position_add(&position, (int32_t)choose_number(state, 17), &place));
	}
	return position;
}

static bool
is_accepted(const char *text, size_t size)
{
	struct position position = { 0 };
	bool accepted = position_parse(&position, "t", text, size);

	free(position.places);
	return accepted;
}

START_TEST(a_position_survives_its_text_which_is_safe_in_a_url)
{
	uint32_t state = unit_seed();
	char text[POSITION_TEXT_BYTES];

	for (int round = 0; round < ROUNDS; round++) {
		struct position written = choose_position(&state), read = { 0 };
		size_t size = strlen(position_format(&written, "t", text));

		ck_assert_uint_eq(strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"), size);
		ck_assert(position_parse(&read, "t", text, size) && read.count == written.count && read.turn == written.turn);
		for (struct place *a = written.places, *b = read.places; a < written.places + written.count; a++, b++)
			ck_assert(a->partition == b->partition && a->offset == b->offset &&
			    a->bytes == b->bytes && a->crc == b->crc &&
			    (a->offset >= 0 || (a->since_ms == b->since_ms && a->back == b->back)));
		free(written.places);
		free(read.places);
	}
}
END_TEST

START_TEST(a_text_that_is_cut_or_extended_is_refused)
{
	uint32_t state = unit_seed();
	struct position position = choose_position(&state);
	char text[POSITION_TEXT_BYTES];
	size_t size = strlen(position_format(&position, "t", text));

	for (size_t cut = 0; cut < size; cut++)
		ck_assert_msg(!is_accepted(text, cut), "%.*s", (int)cut, text);
	for (int byte = 0; byte < 256; byte++) {
		text[size] = (char)byte;
		ck_assert(!is_accepted(text, size + 1));
	}
	free(position.places);
}
END_TEST

/* Clients keep positions, so the first text must stay valid. The others have one fault each, but get a valid checksum. */
static const char *const texts[] = {
	"00000000000000000150002AB2EFH", "00000000000000000151002AB2EFH", "00000000000000000150003AB2EFH",
	"00000000000000000150002AB2EF=", "00000000000000000150002AB2EFnA", "00000000000000000150002AB2E_____BH",
	"00000000000000000150002A______D2EFH", "00000000000000000150002AB2EF_______________", "00000000000000000000002ABAFH",
	"00000000000000000000000A", "00000000000000000150", "-1",
};

START_TEST(only_the_exact_text_is_accepted)
{
	static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
	size_t size = strlen(texts[_i]);
	uint32_t check = crc32c_extend(crc32c("t", 1), texts[_i], size);
	char text[POSITION_TEXT_BYTES];

	memcpy(text, texts[_i], size);
	for (int shift = 0; shift < 24; shift += 6)
		text[size++] = digits[check >> shift & 63];
	ck_assert_int_eq(is_accepted(text, size), _i == 0);
}
END_TEST

START_TEST(a_typo_or_another_topic_is_refused)
{
	uint32_t state = 1;
	struct position position = choose_position(&state);
	char text[POSITION_TEXT_BYTES];
	size_t size = strlen(position_format(&position, "other", text));

	ck_assert(!is_accepted(text, size));
	for (size_t at = 0; at < size; at++) {
		position_format(&position, "t", text);
		text[at] = text[at] == 'B' ? 'C' : 'B';
		ck_assert_msg(!is_accepted(text, size), "%s", text);
	}
	free(position.places);
}
END_TEST

START_TEST(each_step_gives_a_greater_text)
{
	uint32_t state = unit_seed();
	struct position position = { 0 };
	char before[POSITION_TEXT_BYTES] = "", text[POSITION_TEXT_BYTES];

	for (int round = 0; round < 10 * ROUNDS; round++) {
		int32_t partition = (int32_t)(unit_random(&state) % POSITION_PLACES_MAX);
		struct place *place = position_find(&position, partition);

		if (place == NULL)
			position_add(&position, partition, &unresolved);
		else
			place->offset += 1 + choose_number(&state, 40);
		position.turn = partition;
		ck_assert_str_gt(position_format(&position, "t", text), before);
		memcpy(before, text, sizeof(text));
	}
	free(position.places);
}
END_TEST

START_TEST(a_full_position_passes_nginx)
{
	const struct place far = { .offset = INT64_C(1) << 49, .bytes = LB_FETCH_MAX_BYTES, .crc = UINT32_MAX };
	struct position position = { 0 };
	char text[POSITION_TEXT_BYTES];

	for (int i = 0; i < POSITION_PLACES_MAX; i++)
		ck_assert(position_add(&position, 500 * i, &far));
	ck_assert(position_add(&position, 0, &far) && !position_add(&position, 1, &far));
	ck_assert_uint_le(strlen(position_format(&position, "t", text)), NGINX_HEAD_BYTES - OTHER_HEADERS_BYTES);
	free(position.places);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("position");
	TCase *text = unit_add_case(suite, "text", UNIT_TIMEOUT_S);

	tcase_add_test(text, a_position_survives_its_text_which_is_safe_in_a_url);
	tcase_add_test(text, a_text_that_is_cut_or_extended_is_refused);
	tcase_add_loop_test(text, only_the_exact_text_is_accepted, 0, sizeof(texts) / sizeof(texts[0]));
	tcase_add_test(text, a_typo_or_another_topic_is_refused);
	tcase_add_test(text, each_step_gives_a_greater_text);
	tcase_add_test(text, a_full_position_passes_nginx);
	return unit_run(suite);
}
