#!/bin/bash
# run.sh PREVIOUS PACKAGE...: tests the packages of "make deb" under systemd, in an emulated Debian 12 guest without a network.
# PREVIOUS is the directory of tests/install/packages/previous.sh.
# With logbroker-kafka among them, it builds the mock cluster in the directory of that package.
#
# The first run needs root: it makes the guest's image and keeps it in ~/.cache/logbroker. Remove that for a new one.
# Each test builds on the previous ones, so the first failure ends the run. The guest's files are then kept.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
# shellcheck source=tests/install/vm/host.sh
. "$here/host.sh"

kafka_programs=()

count_acks() {
	grep -c "^$1" acks
}

kill_during_forced_writes() {
	local partition deadline=$((SECONDS + 120))
	guest start_forced_writes || return
	for partition in 0 1 2 3; do
		until [ "$(count_acks $partition)" -ge 500 ]; do
			[ $SECONDS -lt $deadline ] || { echo "error: too few acknowledgements for forced/$partition"; return 1; }
			sleep 0.2
		done
	done
	machine_kill
}

: "${2:?usage: run.sh PREVIOUS PACKAGE...}"
prepare_work
add_previous "$1"
for package in "${@:2}"; do
	add_package "$package"
	if [ "$(dpkg-deb -f "$package" Package)" = logbroker-kafka ]; then
		make -s -C "$(dirname "$package")" tests/kafka/{mock,logbroker-kafka}
		kafka_programs=("$(dirname "$(realpath "$package")")"/tests/kafka/{mock,logbroker-kafka})
	fi
done
cd "$work"
machine_create "$image" "$here"/agent.* "$here"/guest-*.sh "$here"/../../../man/logbroker-{tutorial,consumers}.7 ./*.deb \
    "${kafka_programs[@]}"
trap machine_kill EXIT

check machine_start
check guest an_upgrade_fails_no_post
check guest adding_topics_fails_no_post
check guest a_reinstall_fails_no_post
check guest changes_of_another_address_fail_no_post
check guest a_killed_supervisor_comes_back_and_refuses_no_client
check guest a_stopped_service_refuses_clients
check guest a_start_with_a_bad_file_refuses_clients
check guest starts_that_keep_failing_refuse_clients
check guest going_back_needs_no_stop
check guest remove_the_installation

check guest a_producer_continues_across_the_upgrade_from_the_release
check guest the_tutorial_works_as_printed
check guest the_mailer_goes_from_three_processes_to_two
check guest a_restart_of_the_mailer_lets_its_child_finish
check guest remove_the_mailer
check guest a_producer_continues_across_the_way_back
check guest remove_the_installation

check guest the_installed_service_runs_unprivileged_on_loopback
check guest the_commands_of_the_readme_work
check guest the_page_and_its_files_are_served
check guest a_restart_adds_topics_and_a_unix_socket
check guest the_gateway_works_in_the_sandbox_and_is_restarted
check guest access_rules_see_users_and_groups
check guest the_journal_unit_ships_the_whole_journal
check guest the_journal_unit_resumes_after_a_stop_and_a_kill
check guest a_producer_continues_across_a_reload
check guest a_producer_continues_across_a_restart
check guest a_producer_continues_across_an_upgrade_that_keeps_broker_ini
check guest the_watchdog_replaces_a_hung_supervisor
check guest each_journal_entry_is_shipped_once

check machine_reboot
check guest the_last_boot_stopped_the_broker_cleanly
check guest the_broker_is_healthy_and_has_its_records
check guest each_journal_entry_is_shipped_once

check kill_during_forced_writes
check machine_start
for partition in 0 1 2 3; do
	check guest has_forced_records $partition "$(count_acks $partition)"
done
check guest the_broker_is_healthy_and_has_its_records
check guest the_journal_unit_resumes_after_a_power_cut

check guest purge_keeps_the_data_and_says_where
check guest a_new_installation_serves_the_kept_data

if [ ${#kafka_programs[@]} -gt 0 ]; then
	check guest the_kafka_units_wait_for_the_operator
	check guest a_follower_continues_across_the_move_to_kafka
	check guest the_serve_unit_sees_users_and_groups
	check guest http_works_after_the_move_and_a_reload_changes_its_rights
	check guest serve_restarts_its_gateway_in_the_sandbox
	check guest the_port_of_the_gateway_closes_with_serve
	check guest an_upgrade_restarts_serve_and_not_the_broker
	check machine_reboot
	check guest a_boot_starts_serve_and_not_the_broker
else
	echo 'SKIPPED the move to Kafka: built without librdkafka'
fi
rm -rf "$work"
echo "100%: Checks: $checks, Failures: 0, Errors: 0"
