/* The routes and headers of the live page. tests/blackbox/page tests it in a browser. */
#include <glob.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "tests/kit/admin.h"
#include "tests/kit/session.h"

enum { TEXT_BYTES = 64 * 1024 };

static char answer[TEXT_BYTES];

/* Reads the stream into `to`, and closes it. */
static void
read_text(FILE *from, char *to)
{
	ck_assert_ptr_nonnull(from);
	to[fread(to, 1, TEXT_BYTES - 1, from)] = '\0';
	fclose(from);
}

/* Expects the text in the answer, and returns the rest of the answer. */
static const char *
expect_text(const char *text)
{
	const char *found = strstr(answer, text);

	ck_assert_msg(found != NULL, "%s is not in %.900s", text, answer);
	return found + strlen(text);
}

static void
send_request(const char *method, const char *path, const char *status)
{
	int fd = wire_connect_tcp(broker.http_port);

	ck_assert_int_gt(dprintf(fd, "%s %s HTTP/1.0\r\nContent-Length: 0\r\n\r\n", method, path), 0);
	read_text(fdopen(fd, "r"), answer);
	expect_text(status);
}

static const struct {
	const char *sources, *route, *type;
} files[] = {
	{ "index.html", "/", "Content-Type: text/html; charset=utf-8\r\n" },
	{ "*.js", NULL, "Content-Type: text/javascript; charset=utf-8\r\n" },
	{ "*.css", NULL, "Content-Type: text/css; charset=utf-8\r\n" },
	{ "*.svg", NULL, "Content-Type: image/svg+xml\r\n" },
};

START_TEST(each_file_is_served_unchanged_with_a_strict_policy)
{
	char folder[BROKER_PATH_BYTES], pattern[2 * BROKER_PATH_BYTES], route[BROKER_PATH_BYTES], source[TEXT_BYTES];
	glob_t found;

	broker_start(&broker, NULL);
	broker_source_path("../supervisor/status/live/index.html", folder, sizeof(folder));
	*basename(folder) = '\0';
	snprintf(pattern, sizeof(pattern), "%s%s", folder, files[_i].sources);
	ck_assert_int_eq(glob(pattern, 0, NULL, &found), 0);
	for (size_t i = 0; i < found.gl_pathc; i++) {
		snprintf(route, sizeof(route), "/live/%s", basename(found.gl_pathv[i]));
		send_request("GET", files[_i].route != NULL ? files[_i].route : route, " 200 OK\r\n");
		expect_text(files[_i].type);
		expect_text("X-Content-Type-Options: nosniff\r\n");
		expect_text("Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
		    "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
		    "require-trusted-types-for 'script'\r\n");
		read_text(fopen(found.gl_pathv[i], "r"), source);
		ck_assert_msg(strcmp(expect_text("\r\n\r\n"), source) == 0, "%s differs from its source", route);
	}
	globfree(&found);
	session_end();
}
END_TEST

START_TEST(only_known_files_are_served_and_only_for_reading)
{
	broker_start(&broker, NULL);
	send_request("HEAD", "/", " 200 OK\r\n");
	ck_assert_str_eq(expect_text("\r\n\r\n"), "");
	send_request("POST", "/", " 405 ");
	send_request("GET", "/live/", " 404 ");
	send_request("GET", "/live/../broker.ini", " 404 ");
	session_end();
}
END_TEST

/* A browser sends the cookies of all other services on the same host name. */
START_TEST(the_page_is_served_with_60_kb_of_cookies)
{
	int fd;

	broker_start(&broker, NULL);
	fd = wire_connect_tcp(broker.http_port);
	ck_assert_int_gt(dprintf(fd, "GET / HTTP/1.0\r\nCookie: a=%060000d\r\n\r\n", 0), 0);
	read_text(fdopen(fd, "r"), answer);
	expect_text(" 200 OK\r\n");
	session_end();
}
END_TEST

START_TEST(the_history_shows_writes_and_the_retention_in_force)
{
	int fd = session_open(&(struct broker_config){ .log = "record_format = crc32c\nretention_age = 1h\n" });

	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, "hello", 5, NULL), 0);
	broker.workers_may_die = true;
	admin_run(&broker, "sed -i 's/= 1h/= 2h/' broker.ini; logbroker reload");
	send_request("GET", "/history.json", " 200 OK\r\n");
	expect_text("Content-Type: application/json\r\n");
	expect_text("\"retention_age_ms\":7200000,");
	expect_text("\"written_bytes\":[13]");
	session_close(fd);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("live");
	TCase *tests = unit_add_case(suite, "live", 120);

	tcase_add_loop_test(tests, each_file_is_served_unchanged_with_a_strict_policy, 0, sizeof(files) / sizeof(files[0]));
	tcase_add_test(tests, only_known_files_are_served_and_only_for_reading);
	tcase_add_test(tests, the_history_shows_writes_and_the_retention_in_force);
	tcase_add_test(tests, the_page_is_served_with_60_kb_of_cookies);
	return broker_main(suite);
}
