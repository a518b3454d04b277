/* Paths that the unit's sandbox protects or hides. The mounts imitate systemd's, inside the broker's directory. */
#include <errno.h>
#include <string.h>

#include "tests/kit/admin.h"
#include "tests/kit/procs.h"
#include "common/service/sandbox.h"
#include "tests/kit/unit.h"

static const struct {
	const char *lines, *message;
	int count;
	bool starts;
} paths[] = {
	{ "data_dir = srv\n", "ReadWritePaths=", 1, false },
	{ "data_dir = srv/logs\n", "ReadWritePaths=", 1, false },
	{ "control = srv/x\n", "ReadWritePaths=", 1, false },
	{ "listen = 127.0.0.1:0, unix:tmp/x\n", "private /tmp (PrivateTmp=): other programs cannot reach", 1, true },
	{ "control = tmp/missing/x\n", "private /tmp", 1, false },
	{ "data_dir = tmp/logs\n", "private /tmp (PrivateTmp=): systemd deletes", 1, false },
	{ "control = tmp/shared/x\ndata_dir = tmp2\n", "private /tmp", 0, true },
};

START_TEST(the_start_names_the_setting_of_the_unit)
{
	static struct broker broker;

	if (!procs_may_mount()) {
		unit_skip("cannot mount");
		return;
	}
	broker_prepare(&broker, &(struct broker_config){ .broker = paths[_i].lines });
	admin_run(&broker, "mkdir -p srv tmp shared systemd-private-1/tmp/shared; mount -t tmpfs -o ro srv srv; "
	    "mount --bind systemd-private-1/tmp tmp; mount --bind shared tmp/shared");
	if (paths[_i].starts) {
		broker_restart(&broker, NULL);
		broker_stop(&broker);
	} else {
		ck_assert_int_eq(broker_start_fails(&broker, NULL), 1);
	}
	ck_assert_int_eq(broker_count_log(&broker, paths[_i].message), paths[_i].count);
	broker_end(&broker);
}
END_TEST

START_TEST(a_hidden_home_directory_names_protect_home)
{
	ck_assert_ptr_nonnull(strstr(sandbox_advice("/home/ann/logs", EACCES), "ProtectHome="));
	ck_assert_str_eq(sandbox_advice("/homework", EACCES), "");
	ck_assert_str_eq(sandbox_advice("/home/ann/logs", EIO), "");
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("sandbox");
	TCase *tests = unit_add_case(suite, "sandbox", 120);

	tcase_add_loop_test(tests, the_start_names_the_setting_of_the_unit, 0, sizeof(paths) / sizeof(paths[0]));
	tcase_add_test(tests, a_hidden_home_directory_names_protect_home);
	return broker_main(suite);
}
