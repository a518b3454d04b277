# shellcheck shell=bash
# The checks of checks.sh that start from an earlier release. /tmp/build has the packages of all versions.
: "${configuration:?}"
version=	# of the new packages; checks.sh sets it

# Version 0.1.0 shipped broker.ini as a conffile with four partitions and no gateway. Version 1.0.0 left it as an obsolete one.
plan_upgrades() {
	local release state
	while read -r release; do
		plan+=("the_release_stores_records $release" the_manual_upgrades_it_and_keeps_records_partitions_and_ports
			"the_manual_goes_back_to $release" a_new_installation_serves_the_partitions_that_a_purge_kept)
	done </tmp/previous/versions
	for state in unchanged edited linked; do
		plan+=("an_upgrade_ends_the_conffile $state 0.1.0" "an_upgrade_ends_the_conffile $state 0.1.0 1.0.0")
	done
	plan+=(an_aborted_upgrade_keeps_the_configuration an_installation_after_a_removal_ends_the_conffile
		an_unfinished_upgrade_can_be_repeated_undone_or_purged an_upgrade_keeps_a_configuration_written_meanwhile
		an_upgrade_keeps_the_copy_of_an_interrupted_one an_upgrade_does_not_bring_back_a_deleted_configuration)
}

# run_manual_command OPTION [SED_SCRIPT]: runs the manual's apt command with that option, and accepts each default answer.
run_manual_command() {
	local command
	command=$(grep "^# apt install $1 " logbroker-operations.7 | sed "s/^# //; ${2-}")
	(cd build && bash -c "$command") < <(yes '')
}

describe_configuration() {
	stat -c '%N %U:%G %a %y' "$configuration"
	cat "$configuration"
}

the_configuration_is_kept() {
	describe_configuration | diff described -
	[ ! -e "$configuration.dpkg-upgrade" ]
}

dpkg_lists_no_conffile() {
	[ -z "$(dpkg-query -W -f '${Conffiles}' logbroker)" ]
}

a_purge_leaves_no_configuration() {
	dpkg --purge logbroker
	[ ! -e /etc/logbroker ]
}

# install_releases unchanged|edited|linked VERSION...: installs each over the one before, and leaves broker.ini in that state.
install_releases() {
	local release
	dpkg --purge logbroker
	for release in "${@:2}"; do
		dpkg -i previous/logbroker_"$release"_*.deb
	done
	if [ "$1" = edited ]; then
		echo '; edited' >>"$configuration"
		chown nobody:logbroker "$configuration"
		chmod 640 "$configuration"
	elif [ "$1" = linked ]; then
		mv "$configuration" /etc/linked.ini
		ln -s ../linked.ini "$configuration"
	fi
	describe_configuration >described
}

the_release_stores_records() {
	rm -rf /var/lib/logbroker position*
	install_releases unchanged "$1"
	dpkg -i previous/liblogbroker*_"$1"_*.deb
	start_service
	ports=$(list_ports)
	seq 4 | logbroker produce events
	logbroker consume --checkpoint position events
	seq 5 8 | logbroker produce -a forced events
	stop_broker
}

the_manual_upgrades_it_and_keeps_records_partitions_and_ports() {
	run_manual_command --reinstall
	[ "$(logbroker --version)" = "logbroker $version" ]
	dpkg -L logbroker | grep -x /usr/share/doc/logbroker/NEWS.gz
	dpkg -L logbroker | grep -x /usr/share/doc/logbroker/UPGRADING.gz
	the_configuration_is_kept
	start_service
	[ "$(list_ports)" = "$ports" ]
	[ "$(logbroker consume --checkpoint position events | sort | xargs)" = '5 6 7 8' ]
	seq 9 12 | logbroker produce -a forced events
	stop_broker
}

# The manual names the latest release. The edit makes dpkg ask about the conffile of 0.1.0.
the_manual_goes_back_to() {
	echo '; edited' >>"$configuration"
	describe_configuration >described
	logbroker verify /var/lib/logbroker
	run_manual_command --allow-downgrades "s/_$(tail -1 previous/versions)_/_$1_/"
	[ "$(dpkg-query -W -f '${Version}\n' logbroker liblogbroker0 liblogbroker-dev | uniq)" = "$1" ]
	the_configuration_is_kept
	start_service
	[ "$(logbroker consume --checkpoint position events | sort -n | xargs)" = '9 10 11 12' ]
	stop_broker
}

a_new_installation_serves_the_partitions_that_a_purge_kept() {
	dpkg -i logbroker_*.deb
	a_purge_leaves_no_configuration
	dpkg -i next.deb
	start_service
	[ "$(logbroker consume events | wc -l)" -eq 12 ]
	stop_broker
}

# Takes the arguments of install_releases.
an_upgrade_ends_the_conffile() {
	install_releases "$@"
	dpkg -i logbroker_*.deb
	dpkg_lists_no_conffile
	the_configuration_is_kept
	a_purge_leaves_no_configuration
}

# dpkg aborts after preinst, because this package contains a file of another one.
an_aborted_upgrade_keeps_the_configuration() {
	install -D /dev/null next/usr/bin/curl
	dpkg-deb -Znone -b next conflict.deb
	install_releases edited 0.1.0
	dpkg -i conflict.deb 2>&1 | tee output || true
	grep -q 'trying to overwrite' output
	[ "$(dpkg-query -W -f '${Version} ${Status}' logbroker)" = '0.1.0 install ok installed' ]
	the_configuration_is_kept
	dpkg --remove logbroker
	dpkg -i conflict.deb 2>&1 | tee output || true
	grep -q 'trying to overwrite' output
	the_configuration_is_kept
}

an_installation_after_a_removal_ends_the_conffile() {
	dpkg -i logbroker_*.deb
	dpkg_lists_no_conffile
	the_configuration_is_kept
}

an_unfinished_upgrade_can_be_repeated_undone_or_purged() {
	local action
	for action in '-i next.deb' '-i previous/logbroker_1.0.0_*.deb' '--remove logbroker'; do
		install_releases edited 0.1.0
		dpkg --unpack logbroker_*.deb
		# shellcheck disable=SC2086 # an option and a pattern
		dpkg $action
		the_configuration_is_kept
	done
	install_releases edited 0.1.0
	dpkg --unpack logbroker_*.deb
	a_purge_leaves_no_configuration
}

an_upgrade_keeps_a_configuration_written_meanwhile() {
	install_releases edited 0.1.0
	dpkg --unpack logbroker_*.deb
	echo '; new' >"$configuration"
	dpkg --configure logbroker
	[ "$(<"$configuration")" = '; new' ]
	a_purge_leaves_no_configuration
}

an_upgrade_keeps_the_copy_of_an_interrupted_one() {
	install_releases unchanged 0.1.0
	echo '; saved' >"$configuration.dpkg-upgrade"
	dpkg -i logbroker_*.deb
	grep -rqx '; saved' /etc/logbroker
	a_purge_leaves_no_configuration
}

an_upgrade_does_not_bring_back_a_deleted_configuration() {
	install_releases unchanged 0.1.0
	rm "$configuration"
	dpkg -i logbroker_*.deb
	dpkg_lists_no_conffile
	[ -z "$(ls /etc/logbroker)" ]
}
