/* The roster: rates, idle times, a full table, and memory that another process has spoiled. */
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/roster.h"
#include "tests/kit/unit.h"

enum { PARTITIONS = 1000, SMALL_ROWS = 256 };

#define AT(seconds) ((1000 + (seconds)) * (int64_t)CLOCK_NS_PER_S)

static struct roster_ticket ticket;
static struct roster_entry last;

/* The limit on file sizes gives a table of SMALL_ROWS. */
static void
set_up(void)
{
	struct rlimit before, small;
	int ends[2], result;

	getrlimit(RLIMIT_FSIZE, &before);
	small = (struct rlimit){ 65536, before.rlim_max };
	setrlimit(RLIMIT_FSIZE, &small);
	result = roster_create(PARTITIONS);
	setrlimit(RLIMIT_FSIZE, &before);
	ck_assert_int_eq(result, 0);
	ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
	ticket = (struct roster_ticket){ .socket = ends[0] };
}

/* With CK_FORK=no, the closed HTTP readers would otherwise point into the next test's table. */
static void
tear_down(void)
{
	roster_expire(INT64_MAX);
}

static int
count_rows(int64_t now_ns)
{
	int count = 0;

	for (uint32_t cursor = 0; roster_next(&cursor, now_ns, &last); count++)
		ck_assert(last.partition >= 0 && last.partition < PARTITIONS && last.position >= 0 && last.records_per_s >= 0);
	return count;
}

START_TEST(the_rate_covers_the_last_seconds)
{
	for (int64_t second = 0; second <= 23; second++) {
		roster_note_read(&ticket, 0, 5000 + second * 100, ROSTER_ACTIVE, AT(second));
		ck_assert_int_eq(count_rows(AT(second)), 1);
		ck_assert(second == 0 || (last.records_per_s >= 100 && last.records_per_s <= 120));
	}
	count_rows(AT(34));
	ck_assert(last.records_per_s == 0 && last.idle_ns == AT(34) - AT(23));
	roster_note_read(&ticket, 0, 0, ROSTER_WAITING, AT(34));
	count_rows(AT(37));
	ck_assert(last.records_per_s == 0 && last.idle_ns == 0);
}
END_TEST

/* Round 0 reads, and round 1 writes. The first two requests come at once, as when a reader fills its buffer. */
START_TEST(a_slow_client_keeps_its_rate_until_it_is_stuck)
{
	for (int64_t i = 0; i < 5; i++) {
		int64_t second = i > 0 ? (i - 1) * 200 : 0;

		if (_i == 0)
			roster_note_read(&ticket, 0, i * 10000, ROSTER_ACTIVE, AT(second));
		else
			roster_note_write(&ticket, 0, 10000, AT(second));
		count_rows(AT(second + 199));
		ck_assert_double_eq(last.records_per_s, i < 2 ? 0 : 50);
	}
	count_rows(AT(600 + 401));
	ck_assert_double_eq(last.records_per_s, 0);
}
END_TEST

static struct roster_ticket
read_page(int64_t from, int64_t to, int64_t second)
{
	struct roster_ticket http = { .socket = ticket.socket, .is_http = true };

	roster_note_read(&http, 0, from, ROSTER_ACTIVE, AT(second));
	roster_note_read(&http, 0, to, ROSTER_FINISHED, AT(second));
	return http;
}

/* Round 0 closes each connection, and round 1 leaves them open like a pool. */
START_TEST(an_http_reader_has_one_row_over_many_connections)
{
	for (int64_t i = 0; i < (_i == 0 ? 2 * SMALL_ROWS : 20); i++) {
		struct roster_ticket http = read_page(i * 100, (i + 1) * 100, i * 2);

		if (_i == 0)
			roster_close_http(&http, AT(i * 2));
		ck_assert_int_eq(count_rows(AT(i * 2 + 1)), 1);
		ck_assert(last.position == (i + 1) * 100 && (i < 6 || last.records_per_s == 50));
	}
}
END_TEST

START_TEST(an_http_reader_stays_while_it_is_open_and_a_minute_longer)
{
	struct roster_ticket paused = read_page(0, 100, 0), other = read_page(500, 600, 0);

	ck_assert_int_eq(count_rows(AT(200)), 2);
	roster_close_http(&other, AT(200));
	roster_close_http(&paused, AT(200));
	ck_assert_int_eq(count_rows(AT(260)), 1);
	ck_assert(last.position == 100 && last.idle_ns == AT(260) - AT(0));
	ck_assert_int_eq(count_rows(AT(261)), 0);
}
END_TEST

START_TEST(a_closed_http_reader_is_overtaken_only_when_it_returns)
{
	struct roster_ticket http = read_page(0, 100, 0);

	ck_assert(count_rows(AT(0)) == 1 && last.needs == 100);
	roster_close_http(&http, AT(0));
	ck_assert(count_rows(AT(1)) == 1 && last.needs == INT64_MAX);
	http = (struct roster_ticket){ .socket = ticket.socket, .is_http = true };
	roster_note_overtaken(&http, 0, 100, false, AT(2));
	ck_assert(count_rows(AT(2)) == 1 && last.needs == 100);
	ck_assert_int_eq(roster_overtaken(0), 1);
}
END_TEST

/* Notes a read with a limit, whose answer has 100 records. */
static void
read_batch(struct roster_ticket *http, const char *name, int64_t from, int64_t second)
{
	roster_set_name(http, name, AT(second));
	roster_note_read(http, 0, from, ROSTER_ACTIVE, AT(second));
	roster_note_read(http, 0, from, ROSTER_FINISHED, AT(second));
	roster_note_sent(http, 0, from + 100);
}

/* Three readers at the same position take turns on _i connections, as behind a proxy. */
START_TEST(each_name_keeps_one_row_and_its_rate_in_a_pool)
{
	static const char *const names[] = { "", "a", "a-name-with-thirty-two-character" };
	struct roster_ticket pool[8];

	for (int i = 0; i < _i; i++)
		pool[i] = (struct roster_ticket){ .socket = ticket.socket, .is_http = true };
	for (int64_t second = 0; second < SMALL_ROWS; second++) {
		size_t lengths = 0;

		for (int i = 0; i < 3; i++)
			read_batch(&pool[(second * 3 + i) % _i], names[i], second * 100, second);
		ck_assert_int_eq(count_rows(AT(second)), 3);
		for (uint32_t cursor = 0; roster_next(&cursor, AT(second), &last); lengths += strlen(last.name))
			ck_assert(last.position == second * 100 && (second == 0 || last.records_per_s == 100));
		ck_assert_uint_eq(lengths, 1 + ROSTER_NAME_BYTES);
	}
}
END_TEST

START_TEST(a_finished_request_is_shown_for_a_while)
{
	roster_note_read(&ticket, 0, 0, ROSTER_FINISHED, AT(0));
	ck_assert_int_eq(count_rows(AT(ROSTER_LINGER_S)), 1);
	ck_assert_int_eq(count_rows(AT(ROSTER_LINGER_S + 1)), 0);
}
END_TEST

START_TEST(a_producer_that_read_once_is_no_reader)
{
	roster_note_read(&ticket, 0, 0, ROSTER_ACTIVE, AT(0));
	roster_note_write(&ticket, 0, 1, AT(0));
	ck_assert_int_eq(count_rows(AT(60)), 1);
	ck_assert_int_eq(last.role, ROSTER_WRITER);
	roster_note_read(&ticket, 0, 0, ROSTER_ACTIVE, AT(60));
	roster_note_write(&ticket, 0, 1, AT(60));
	ck_assert_int_eq(count_rows(AT(120)), 2);
}
END_TEST

START_TEST(expired_http_rows_make_room_for_other_readers)
{
	struct roster_ticket http = { .socket = ticket.socket, .is_http = true };

	for (int i = 0; i < SMALL_ROWS / 2 - 1; i++)
		roster_note_read(&http, i, 0, ROSTER_FINISHED, AT(0));
	roster_close_http(&http, AT(0));
	roster_expire(AT(ROSTER_CLOSED_S));
	ck_assert_int_eq(count_rows(AT(ROSTER_CLOSED_S)), SMALL_ROWS / 2 - 1);
	roster_expire(AT(100));
	for (int i = 0; i < SMALL_ROWS - 1; i++)
		roster_note_read(&ticket, i, 0, ROSTER_ACTIVE, AT(100));
	/* When the address expires, its former rows must not be freed again. */
	roster_expire(AT(101));
	ck_assert_int_eq(count_rows(AT(101)), SMALL_ROWS - 1);
	ck_assert(!roster_is_incomplete(AT(101)));
}
END_TEST

static void
report_position(int64_t position, enum roster_state state, int64_t now_ns)
{
	roster_name_connection(&ticket, "job", 3, true, now_ns);
	roster_note_report(&ticket, 7, position, state, now_ns);
}

/* Another connection of that reader, as a worker gets it from the previous one. */
static struct roster_ticket
move_named_connection(int64_t now_ns)
{
	struct roster_ticket named = { .socket = ticket.socket };

	roster_note_read(&named, 7, 0, ROSTER_ACTIVE, now_ns);
	roster_name_connection(&named, "job", 3, true, now_ns);
	return (struct roster_ticket){ .socket = named.socket, .root = named.root };
}

START_TEST(a_reader_that_reports_has_one_row_with_its_saved_position)
{
	struct roster_ticket fetching = move_named_connection(AT(0));

	ck_assert_int_eq(count_rows(AT(0)), 0);
	roster_note_read(&fetching, 7, 30, ROSTER_ACTIVE, AT(0));
	ck_assert(count_rows(AT(0)) == 1 && last.position == 30 && last.kind == ROSTER_ENDLESS);
	report_position(10, ROSTER_ACTIVE, AT(1));
	roster_note_read(&fetching, 7, 50, ROSTER_WAITING, AT(2));
	report_position(10, ROSTER_ACTIVE, AT(6));
	ck_assert_int_eq(count_rows(AT(7)), 1);
	ck_assert_str_eq(last.name, "job");
	ck_assert(last.position == 10 && last.needs == 50 && last.idle_ns == AT(7) - AT(1) && !last.closed);
	roster_name_connection(&ticket, "job", 3, false, AT(8));
	roster_note_report(&ticket, 7, 50, ROSTER_WAITING, AT(8));
	ck_assert(count_rows(AT(12)) == 1 && last.position == 50 && last.idle_ns == 0 && last.kind == ROSTER_ENDS);
}
END_TEST

START_TEST(a_reported_row_outlives_its_connection_by_a_minute)
{
	struct roster_ticket fetching = move_named_connection(AT(0));

	report_position(10, ROSTER_WAITING, AT(0));
	roster_note_read(&fetching, 7, 50, ROSTER_ACTIVE, AT(0));
	roster_remove(fetching.root);
	roster_remove(ticket.root);
	ck_assert(count_rows(AT(ROSTER_REPORT_S)) == 1 && !last.closed);
	ck_assert(count_rows(AT(ROSTER_CLOSED_S)) == 1 && last.closed && last.received == 10);
	ck_assert_int_eq(last.idle_ns, AT(ROSTER_CLOSED_S) - AT(0));
	ck_assert_int_eq(count_rows(AT(ROSTER_CLOSED_S + 1)), 0);
	roster_expire(AT(ROSTER_CLOSED_S + 1));
	ck_assert_int_eq(count_rows(AT(0)), 0);
}
END_TEST

/* Round 0: the supervisor notices first. Round 1: the refused FETCH comes first. */
START_TEST(a_reader_that_reports_is_overtaken_once)
{
	struct roster_ticket fetching = move_named_connection(AT(0));
	uint32_t cursor = 0;

	report_position(10, ROSTER_ACTIVE, AT(0));
	ck_assert(roster_next(&cursor, AT(0), &last));
	if (_i == 0)
		ck_assert(roster_count_overtaken(cursor, &last));
	roster_note_overtaken(&fetching, 7, 20, true, AT(1));
	report_position(20, ROSTER_ACTIVE, AT(5));
	ck_assert(count_rows(AT(5)) == 1 && last.counted);
	ck_assert_int_eq(roster_overtaken(7), 1);
	roster_note_read(&fetching, 7, 90, ROSTER_ACTIVE, AT(6));
	ck_assert(count_rows(AT(6)) == 1 && !last.counted && last.needs == 90);
}
END_TEST

START_TEST(a_connection_that_changes_its_name_keeps_no_row)
{
	for (int i = 0; i < 2 * SMALL_ROWS; i++)
		roster_name_connection(&ticket, "0123456789abcdef0123456789abcdef", ROSTER_NAME_BYTES - i % 2, false, AT(0));
	ck_assert(!roster_is_incomplete(AT(0)));
	roster_note_report(&ticket, 7, 10, ROSTER_ACTIVE, AT(0));
	ck_assert_int_eq(count_rows(AT(0)), 1);
	ck_assert_str_eq(last.name, "0123456789abcdef0123456789abcde");
}
END_TEST

START_TEST(a_full_table_is_reported_and_its_rows_are_reused)
{
	for (int round = 0; round < 2; round++) {
		ck_assert(!roster_is_incomplete(AT(round * 100)));
		for (int i = 0; i < 2 * PARTITIONS; i++)
			roster_note_write(&ticket, i % PARTITIONS, 1, AT(round * 100));
		ck_assert_int_eq(count_rows(AT(round * 100)), SMALL_ROWS / 2 - 1);
		for (int i = 0; i < PARTITIONS; i++)
			roster_note_read(&ticket, i, 0, ROSTER_ACTIVE, AT(round * 100));
		ck_assert_int_eq(count_rows(AT(round * 100)), SMALL_ROWS - 1);
		ck_assert(roster_is_incomplete(AT(round * 100)));
		roster_remove_holder(getpid());
		ck_assert_int_eq(count_rows(AT(round * 100)), 0);
		ticket.root = 0;
	}
}
END_TEST

/* Small values make links that form circles. */
START_TEST(nonsense_in_the_table_does_no_harm)
{
	struct stat file;
	uint32_t *words;

	ck_assert_int_eq(fstat(roster_descriptor(), &file), 0);
	words = mmap(NULL, (size_t)file.st_size, PROT_READ | PROT_WRITE, MAP_SHARED, roster_descriptor(), 0);
	srandom((unsigned)_i);
	for (int round = 0; round < 20; round++) {
		for (size_t i = 0; i < (size_t)file.st_size / sizeof(*words); i++)
			words[i] = _i == 0 ? (uint32_t)random() * 3 : (uint32_t)(random() % 3);
		ticket.root = 1;
		roster_note_read(&ticket, round, round, ROSTER_ACTIVE, AT(0));
		roster_note_write(&ticket, round, 1, AT(0));
		count_rows(AT(0));
		roster_remove(1);
		roster_remove_holder(2);
	}
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("roster");
	TCase *roster = unit_add_case(suite, "roster", 60);

	tcase_add_checked_fixture(roster, set_up, tear_down);
	tcase_add_test(roster, the_rate_covers_the_last_seconds);
	tcase_add_loop_test(roster, a_slow_client_keeps_its_rate_until_it_is_stuck, 0, 2);
	tcase_add_loop_test(roster, an_http_reader_has_one_row_over_many_connections, 0, 2);
	tcase_add_test(roster, an_http_reader_stays_while_it_is_open_and_a_minute_longer);
	tcase_add_test(roster, a_closed_http_reader_is_overtaken_only_when_it_returns);
	tcase_add_loop_test(roster, each_name_keeps_one_row_and_its_rate_in_a_pool, 1, 9);
	tcase_add_test(roster, a_finished_request_is_shown_for_a_while);
	tcase_add_test(roster, a_producer_that_read_once_is_no_reader);
	tcase_add_test(roster, expired_http_rows_make_room_for_other_readers);
	tcase_add_test(roster, a_reader_that_reports_has_one_row_with_its_saved_position);
	tcase_add_test(roster, a_reported_row_outlives_its_connection_by_a_minute);
	tcase_add_loop_test(roster, a_reader_that_reports_is_overtaken_once, 0, 2);
	tcase_add_test(roster, a_connection_that_changes_its_name_keeps_no_row);
	tcase_add_test(roster, a_full_table_is_reported_and_its_rows_are_reused);
	tcase_add_loop_test(roster, nonsense_in_the_table_does_no_harm, 0, 2);
	return unit_run(suite);
}
