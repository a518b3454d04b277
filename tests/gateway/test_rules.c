/* Who may use the gateway: the topics' access rules, Origin and Host. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/kit/admin.h"
#include "tests/kit/web.h"

/* On a Unix socket, the test appends its user or group ID to `own`. */
static const struct peer_row {
	bool on_unix;
	const char *own, *others;
} peers[] = {
	{ true, "user:", "user:4000000 0.0.0.0/0 ::/0" },
	{ true, "group:", "group:4000000" },
	{ false, "127.0.0.0/8", "127.0.0.2 ::/0 user:0 group:0" },
	{ false, "127.0.0.1", "none" },
};

static const struct topic_row {
	const char *name;
	bool reads, writes;
} topics[] = { { "both", true, true }, { "read", true, false }, { "write", false, true }, { "neither", false, false } };

static char unix_path[2 * BROKER_PATH_BYTES];

static void
start_for_peer(const struct peer_row *peer)
{
	static char sections[512], listen[3 * BROKER_PATH_BYTES];
	struct broker_config config = { .topics = "both = 1\nread = 1\nwrite = 1\nneither = 1\n", .sections = sections,
		.gateway = listen, .in_memory = true };
	char own[32];

	broker_prepare(&broker, &config);	/* It may enter a user namespace, which changes the uid. */
	snprintf(own, sizeof(own), "%s", peer->own);
	if (peer->on_unix)
		snprintf(own, sizeof(own), "%s%u", peer->own, *peer->own == 'u' ? geteuid() : getegid());
	snprintf(sections, sizeof(sections), "[log]\nallow_read = %s\nallow_write = %s\n[topic both]\nallow_write = ::9, %s\n"
	    "[topic write]\nallow_read = %s\nallow_write = all\n[topic neither]\nallow_read = %s\n", own, peer->others, own,
	    peer->others, peer->others);
	snprintf(unix_path, sizeof(unix_path), "%s/web", broker.directory);
	snprintf(listen, sizeof(listen), "listen = 127.0.0.1:0, unix:%s\n", unix_path);
	broker_restart(&broker, &config);
}

static void
try_request(const struct peer_row *peer, const char *method, const char *topic, const char *rest, int status)
{
	struct web web = peer->on_unix ? (struct web){ .fd = wire_connect_unix(unix_path) } : web_open();
	char line[WEB_TEXT_BYTES];

	snprintf(line, sizeof(line), "%s /topics/%s%s", method, topic, rest);
	web_ask(&web, line, "X-Forwarded-For: 127.0.0.2\r\n", *method == 'P' ? "x" : NULL);
	ck_assert_msg(web.status == status, "%s: %d", line, web.status);
	web_close(&web);
}

START_TEST(the_rules_apply_to_the_http_client)
{
	const struct peer_row *peer = &peers[_i];
	struct web web;

	start_for_peer(peer);
	web = peer->on_unix ? (struct web){ .fd = wire_connect_unix(unix_path) } : web_open();
	for (const struct topic_row *topic = topics; topic < topics + sizeof(topics) / sizeof(*topic); topic++) {
		char listed[WEB_TEXT_BYTES];

		try_request(peer, "POST", topic->name, "/0", topic->writes ? 204 : 403);
		try_request(peer, "POST", topic->name, "?key=k", topic->writes ? 204 : 403);
		try_request(peer, "GET", topic->name, "/0", topic->reads ? 200 : 403);
		try_request(peer, "GET", topic->name, "/0?live=sse", topic->reads ? 200 : 403);
		try_request(peer, "HEAD", topic->name, "/0", topic->reads ? 200 : 403);
		try_request(peer, "GET", topic->name, "", topic->reads || topic->writes ? 200 : 403);
		ck_assert_int_eq(web_ask(&web, "GET /topics", NULL, NULL), 200);
		snprintf(listed, sizeof(listed), "{\"topic\":\"%s\"", topic->name);
		ck_assert_int_eq(strstr((char *)web.body.data, listed) != NULL, topic->reads || topic->writes);
	}
	session_settle("logbroker_gateway_records_appended_total", NULL, 4);
	web_close(&web);
	session_end();
}
END_TEST

START_TEST(a_reload_ends_only_the_requests_that_it_forbids)
{
	struct web stream, poll, body, other;
	struct web_event event = { 0 };

	broker_start(&broker, &(struct broker_config){ .gateway = "", .in_memory = true, .topics = "t = 1\nu = 1\n",
	    .sections = "[topic t]\nallow_read = all\nallow_write = all\n" });
	broker.workers_may_die = true;
	stream = web_require_stream("GET /topics/t/0?live=sse", NULL);
	other = web_require_stream("GET /topics/u/0?live=sse", NULL);
	poll = web_open();
	body = web_open();
	web_send(&poll, "GET /topics/t/0?live=long-poll&timeout=100", NULL, NULL, 0);
	web_send(&body, "POST /topics/t/0", "Expect: 100-continue\r\nContent-Length: 1\r\n", NULL, 0);
	web_expect(&body, 100, NULL);
	session_settle("logbroker_gateway_followers", NULL, 3);
	admin_run(&broker, "sed -i 's/= all/= none/' broker.ini && logbroker reload >/dev/null");
	web_expect_event(&stream, "control", 0, "upToDate");
	web_expect_event(&stream, ":", -1, "403 127.0.0.1 is not in allow_read");
	ck_assert_int_eq(web_next_event(&stream, &event), WIRE_LOST);
	web_expect(&poll, 403, "allow_read");
	web_expect(&body, 403, "allow_write");
	web_expect_answer("POST /topics/u/0", NULL, "a", 204, NULL);
	web_expect_event(&other, "control", 0, "upToDate");
	web_expect_event(&other, "data", 1, "a\n");
	web_close(&stream);
	web_close(&other);
	web_close(&poll);
	web_close(&body);
	session_end();
}
END_TEST

static const char *const browser_settings[] = { "",
	"allow_origin = https://app.test, http://localhost:3000\nallow_host = proxy.test\n", "allow_origin = *\n" };

/* Nothing connects to these names; they are only the values of headers. */
static const struct browser_row {
	const char *header;
	bool allowed[3];	/* by browser_settings */
} browsers[] = {
	{ "Origin: https://app.test\r\n", { false, true, true } },
	{ "Origin: http://localhost:3000\r\n", { false, true, true } },
	{ "origin: http://localhost:300\r\n", { false, false, true } },
	{ "Origin: http://app.test\r\n", { false, false, true } },
	{ "Origin: https://app.test.other.test\r\n", { false, false, true } },
	{ "Origin: null\r\n", { false, false, true } },
	{ "Origin: *\r\n", { false, false, true } },
	{ "Origin: none\r\n", { false, false, true } },
	{ "Host: LOCALHOST:9\r\n", { true, true, true } },
	{ "Host: 127.0.0.9\r\n", { true, true, true } },
	{ "Host: [::1]:9\r\n", { true, true, true } },
	{ "Host: proxy.test:443\r\n", { false, true, false } },
	{ "Host: other.test\r\n", { false, false, false } },
	{ "Host: localhost.other.test\r\n", { false, false, false } },
	{ "Host: 127.0.0.1.other.test\r\n", { false, false, false } },
	{ "Host: broker\r\n", { true, true, true } },
	{ "Host: [\r\n", { false, false, false } },
};

static void
try_browser(const char *line, int status, const char *header, bool allowed, bool listed)
{
	bool gets_cors = allowed && *header != 'H';
	struct web web = web_open();
	char echo[WEB_TEXT_BYTES];

	web_ask(&web, line, header, *line == 'P' ? "x" : NULL);
	ck_assert_msg(web.status == (allowed ? status : 403), "%s with %s: %d", line, header, web.status);
	snprintf(echo, sizeof(echo), "Access-Control-Allow-Origin%s", gets_cors ? strchr(header, ':') : "");
	ck_assert_int_eq(strstr(web.head, echo) != NULL, gets_cors);
	ck_assert_int_eq(strstr(web.head, "Access-Control-Expose-Headers: Stream-Next-Offset") != NULL, gets_cors);
	ck_assert_int_eq(strstr(web.head, "Access-Control-Allow-Credentials: true\r\n") != NULL, gets_cors && listed);
	ck_assert_int_eq(strstr(web.head, "Access-Control-Allow-Methods: GET, HEAD, POST") != NULL, allowed && *line == 'O');
	web_close(&web);
}

START_TEST(pages_need_a_listed_origin_and_a_loopback_name)
{
	int fd = session_open(&(struct broker_config){ .gateway = browser_settings[_i], .in_memory = true }), stored = 0;
	char long_list[2 * WEB_TEXT_BYTES];

	for (const struct browser_row *row = browsers; row < browsers + sizeof(browsers) / sizeof(*row); row++) {
		try_browser("OPTIONS /topics/t/0", 204, row->header, row->allowed[_i], _i == 1);
		try_browser("POST /topics/t/0", 204, row->header, row->allowed[_i], _i == 1);
		try_browser("GET /topics/t/0?live=sse", 200, row->header, row->allowed[_i], _i == 1);
		try_browser("GET /topics/u", 404, row->header, row->allowed[_i], _i == 1);
		stored += row->allowed[_i];
	}
	ck_assert_int_eq(wire_high_watermark(fd, "t", 0), stored);
	snprintf(long_list, sizeof(long_list), "Access-Control-Request-Headers: x%0600d, last\r\n", 0);
	web_expect_answer("OPTIONS /topics/t/0", long_list, NULL, 204, "0, last\r\nAccess-Control-Max-Age");
	web_expect_answer("OPTIONS /topics/t", "Access-Control-Request-Headers: content-type,x-id\r\n", NULL, 204,
	    "Access-Control-Allow-Headers: content-type,x-id\r\n");
	session_close(fd);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_rules");
	TCase *rules = unit_add_case(suite, "rules", 120);

	tcase_add_loop_test(rules, the_rules_apply_to_the_http_client, 0, sizeof(peers) / sizeof(peers[0]));
	tcase_add_test(rules, a_reload_ends_only_the_requests_that_it_forbids);
	tcase_add_loop_test(rules, pages_need_a_listed_origin_and_a_loopback_name, 0, 3);
	return broker_main(suite);
}
