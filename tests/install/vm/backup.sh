#!/bin/bash
# backup.sh PACKAGE: follows logbroker-backup(7) under systemd, destroys the machine, and follows the page on a new one.
# PACKAGE is logbroker_*.deb of "make deb". The image and the handling of failures are those of run.sh.
#
# A guest has no network, so it also runs the SFTP server and the forwarder's central broker. Their files are on far-disk, which is
# all that the second machine gets from the first.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
# shellcheck source=tests/install/vm/host.sh
. "$here/host.sh"

start_a_new_machine() {
	machine_kill
	rm -f disk agent.in agent.out
	machine_create "$image" "$here"/agent.* "$here"/guest-*.sh \
	    "$here"/../../../man/logbroker-{backup,consumers,operations}.7 ./*.deb &&
	    machine_start && guest install_with_the_far_servers
}

: "${1:?usage: backup.sh PACKAGE}"
prepare_work
add_package "$1"
cd "$work"
mke2fs -q -t ext4 far-disk 256M
trap machine_kill EXIT

check start_a_new_machine
check guest the_backup_is_off_and_needs_a_destination
check guest start_the_consumers_of_the_manual
check guest a_planned_move_through_a_plain_directory_loses_nothing
check guest a_move_after_a_crash_fails_and_can_be_repeated
check guest call_off_the_move
check guest the_setup_leads_to_an_encrypted_copy
check guest the_drill_restores_records_and_positions first
check guest the_backup_outlasts_a_stop_of_the_broker
check guest an_upgrade_restarts_the_backup
check machine_reboot
check guest the_shutdown_has_let_the_last_round_finish
check guest leave_unread_records_and_unsent_ones

check start_a_new_machine
check guest the_empty_machine_leaves_the_copy_alone
check guest the_restored_consumers_continue_at_their_positions
check guest the_backup_continues_in_a_new_destination
check guest the_drill_restores_records_and_positions second
check guest an_earlier_point_has_trimmed_records
check guest the_consumers_and_the_backup_run
rm -rf "$work"
echo "100%: Checks: $checks, Failures: 0, Errors: 0"
