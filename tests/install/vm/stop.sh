#!/bin/bash
# stop.sh PREVIOUS PACKAGE: under systemd, a planned stop loses no record, and the backup never delays a start of the broker.
# PREVIOUS is the directory of tests/install/packages/previous.sh, and PACKAGE is logbroker_*.deb of "make deb".
# The image and the handling of failures are those of run.sh.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
# shellcheck source=tests/install/vm/host.sh
. "$here/host.sh"

: "${2:?usage: stop.sh PREVIOUS PACKAGE}"
prepare_work
add_previous "$1"
add_package "$2"
cd "$work"
mke2fs -q -t ext4 far-disk 256M
# The agent must also answer while a missing NAS holds up the boot.
sed /^After=/d "$here/agent.service" >agent.service
machine_create "$image" agent.service "$here"/agent.sh "$here"/guest-*.sh "$here"/../../../man/logbroker-backup.7 ./*.deb
trap machine_kill EXIT

check machine_start
check guest back_up_the_previous_release_to_a_nas
check guest a_hanging_nas_does_not_keep_the_broker_down_in apt-get install -qy ./next-logbroker.deb
check guest a_hanging_nas_does_not_keep_the_broker_down_in apt-get install -qy --reinstall ./next-logbroker.deb
check guest a_hanging_nas_does_not_keep_the_broker_down_in systemctl restart logbroker-backup logbroker
check guest a_hanging_nas_does_not_delay_a_start
check guest a_stop_of_the_backup_alone_leaves_the_broker_running
check guest a_stop_of_both_units_loses_nothing

check guest start_a_producer_and_a_slow_consumer
check machine_poweroff
check machine_start
check guest the_poweroff_has_lost_nothing

check guest the_broker_answers_while_the_nas_is_missing
check guest a_missing_nas_does_not_keep_the_broker_down_in systemctl restart logbroker-backup logbroker
check guest a_missing_nas_does_not_keep_the_broker_down_in apt-get install -qy --reinstall ./next-logbroker.deb
check guest the_backup_starts_when_the_nas_is_back
rm -rf "$work"
echo "100%: Checks: $checks, Failures: 0, Errors: 0"
