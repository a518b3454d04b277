/* The forms of a broker's address. Nothing connects here. */
#include <sys/un.h>

#include <netdb.h>
#include <stdio.h>
#include <string.h>

#include "client/lib/connection/address.h"
#include "tests/kit/unit.h"

static const struct {
	const char *text, *place;
} accepted[] = {
	{ "127.0.0.2", "127.0.0.2 9092" },
	{ "[::1]", "::1 9092" },
	{ "::1", "::1 9092" },
	{ ":7", "127.0.0.1 7" },
	{ "7", "127.0.0.1 7" },
	{ "tcp://127.0.0.2:7", "127.0.0.2 7" },
	{ "TCP://[::1]:7/", "::1 7" },
	{ "tcp://127.0.0.2", "127.0.0.2 9092" },
	{ " 127.0.0.2:7\r\n", "127.0.0.2 7" },
	{ "/run/x.sock", "/run/x.sock" },
	{ "/run/a:7", "/run/a:7" },
	{ "unix:/run/x.sock", "/run/x.sock" },
	{ "unix:///run/x.sock", "/run/x.sock" },
	{ "./x.sock", "./x.sock" },
	{ "unix:../x.sock", "../x.sock" },
	{ "unix:@name", "@name" },
};

static const struct {
	const char *text, *reason;
} refused[] = {
	{ "", "it is empty" },
	{ "tcp://", "it is empty" },
	{ "http://host:7", "only tcp:// and unix://" },
	{ "a:7,b:7", "not a list" },
	{ "a:7 b:7", "not a list" },
	{ "user@host:7", "no user name" },
	{ "tcp://host:7/topic", "no path" },
	{ "run/x.sock", "begins with / or ./" },
	{ "::1:7", "needs brackets" },
	{ "[::1", "needs brackets" },
	{ "a:7:8", "more than one colon" },
	{ "70000", "from 1 to 65535" },
};

START_TEST(an_address_is_accepted_as_people_type_it)
{
	char host[INET6_ADDRSTRLEN], port[8], place[128];
	struct lb_address_list list;

	ck_assert_int_eq(lb_address_check("localhost", NULL), LB_OK);
	for (size_t i = 0; i < sizeof(accepted) / sizeof(accepted[0]); i++) {
		ck_assert_msg(lb_address_resolve(accepted[i].text, &list, NULL) == LB_OK, "%s", accepted[i].text);
		if (list.entries->ss_family == AF_UNIX) {
			const char *path = ((struct sockaddr_un *)list.entries)->sun_path;

			snprintf(place, sizeof(place), "%c%s", path[0] != '\0' ? path[0] : '@', path + 1);
		} else {
			ck_assert_int_eq(getnameinfo((struct sockaddr *)list.entries, list.lengths[0], host, sizeof(host), port,
			    sizeof(port), NI_NUMERICHOST | NI_NUMERICSERV), 0);
			snprintf(place, sizeof(place), "%s %s", host, port);
		}
		ck_assert_str_eq(place, accepted[i].place);
		lb_address_free(&list);
	}
}
END_TEST

START_TEST(a_refusal_names_the_true_reason)
{
	struct lb_error error;

	for (size_t i = 0; i < sizeof(refused) / sizeof(refused[0]); i++) {
		ck_assert_msg(lb_address_check(refused[i].text, &error) == LB_INVALID_ARGUMENT, "%s", refused[i].text);
		ck_assert_msg(strstr(error.text, refused[i].reason) != NULL, "%s", error.text);
	}
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("lib_address");
	TCase *tests = unit_add_case(suite, "lib_address", UNIT_TIMEOUT_S);

	tcase_add_test(tests, an_address_is_accepted_as_people_type_it);
	tcase_add_test(tests, a_refusal_names_the_true_reason);
	return unit_run(suite);
}
