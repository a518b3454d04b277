#!/bin/bash
# The checks of run.sh, which provides /tmp/source, /tmp/previous, and README and the manual in /tmp. They build on each other,
# so the first failure ends the run.
# No systemd runs here: tests/install/vm covers the start of the service, and its restart by the packages' scripts.
set -euo pipefail
if [ $$ -ne 1 ]; then
	echo "$0 installs and removes system files; start it with ./runtests packages" >&2
	exit 64
fi
way=$1
configuration=/etc/logbroker/broker.ini
# shellcheck source=tests/install/packages/upgrades.sh
. /tmp/upgrades.sh

as_user() {
	setpriv --reuid=nobody --regid=nogroup --clear-groups env PATH=/usr/bin "$@"
}

# read_commands TEXT: prints the first indented block after the line of README that contains TEXT.
read_commands() {
	awk -v text="$1" 'found && sub(/^    /, "") { print; seen = 1; next }
	    seen { exit } index($0, text) { found = 1 } END { exit !seen }' /tmp/README.md
}

# read_manual_commands TEXT: prints the first display after the line of the manual that contains TEXT, in README's form: one line
# for each command, and "sudo" for root's prompt.
read_manual_commands() {
	awk -v text="$1" 'inside && /^\.Ed/ { exit } inside; found && /^\.Bd/ { inside = 1 }
	    index($0, text) { found = 1 } END { exit !inside }' /tmp/logbroker-operations.7 |
	    sed -zE 's/\\e\n +//g' | sed 's/^# /sudo /; s/^\$ //'
}

# Runs each line of the input as a normal user, or as root after "sudo". Skips what needs the network or systemd.
run_commands() {
	local line
	while read -r line; do
		case $way:$line in
		*:'sudo apt install '[a-z]* | *:'sudo apt satisfy '* | *:'sudo systemctl '* | archive:*'only in a git clone') ;;
		*:'sudo '*) bash -c "${line//sudo /}" ;;
		*) as_user bash -o pipefail -c "$line" ;;
		esac </dev/null
	done
}

# Starts the command of the installed unit, as its user.
start_service() {
	local command user unit=/lib/systemd/system/logbroker.service
	read -ra command < <(sed -n 's/^ExecStart=//p' $unit)
	user=$(sed -n 's/^User=//p' $unit)
	install -d -o "$user" -g "$user" /var/lib/logbroker /run/logbroker
	setpriv --reuid="$user" --regid="$user" --clear-groups "${command[@]}" &
	broker=$!
	timeout 60 sh -c 'until logbroker status --check >/dev/null 2>&1; do sleep 0.1; done'
}

stop_broker() {
	kill "$broker"
	wait "$broker"
}

# The empty packages make apt fail if README's command picks them: a later version, and a leftover of this version.
a_normal_user_builds_packages_that_install() {
	version=$(dpkg-parsechangelog -S Version)
	as_user mkdir build
	as_user cp /tmp/previous/*.deb build
	as_user touch build/logbroker_99_all.deb "build/logbroker-kafka_${version}_all.deb"
	read_commands 'install the packages' | run_commands
	cp build/*_"$version"_*.deb /tmp
}

make_deb_keeps_the_packages_of_other_versions() {
	local package
	for package in /tmp/previous/*.deb; do
		cmp "$package" "build/${package##*/}"
	done
	mv build /tmp/build
}

the_units_are_where_pkg_config_says() {
	[ "$(dpkg -L logbroker | sed -n '\|^/usr/share/doc/|d; s|/[^/]*\.service$||p' | uniq)" = \
	    "$(pkg-config --variable=systemdsystemunitdir systemd)" ]
}

the_source_builds_and_installs() {
	read_manual_commands 'install from source' | CFLAGS=-O0 MAKEFLAGS=-j$(nproc) run_commands
}

the_six_commands_work_without_the_source() {
	cd /tmp
	rm -rf /tmp/source
	start_service
	[ "$(read_manual_commands 'six commands' | wc -l)" -eq 6 ]
	read_manual_commands 'six commands' | run_commands | tee output
	grep -qx hello output
	grep -qx world output
}

the_topic_has_one_partition() {
	grep -x 'events = 1' $configuration
	[ "$(echo /var/lib/logbroker/events-*)" = /var/lib/logbroker/events-0 ]
}

list_ports() {
	ss -Hltn | awk '{ print $4 }' | sort | xargs
}

the_broker_listens_only_on_loopback() {
	[ "$(list_ports)" = '127.0.0.1:9092 127.0.0.1:9093 127.0.0.1:9094' ]
}

the_gateway_serves_the_topic() {
	[ "$(curl -fsS -m 30 http://127.0.0.1:9094/topics/events/0 | xargs)" = 'hello world' ]
}

an_installed_example_links_with_both_libraries() {
	pkg-config --cflags --libs liblogbroker-event | xargs cc -o relay /usr/share/doc/logbroker/examples/relay.c
	[ "$(ldd relay | grep -c 'liblogbroker.* => /')" -eq 2 ]
}

# Only the compiler that wrote them can read the sections of link-time optimization.
the_static_libraries_have_only_plain_code() {
	local libraries=("$(pkg-config --variable=libdir liblogbroker)"/liblogbroker{-event,}.a)
	[[ $(readelf -SW "${libraries[@]}") != *[._]lto* ]]
	cc -fno-lto -o relay /usr/share/doc/logbroker/examples/relay.c "${libraries[@]}" -levent_core -pthread
}

the_examples_are_installed_uncompressed() {
	ls /usr/share/doc/logbroker/examples/{Worker.java,load_postgres.py}
}

the_markdown_manual_is_beside_the_readme() {
	ls /usr/share/doc/logbroker/{README.md,man/markdown/logbroker-tutorial.7.md}
}

the_libraries_are_installed() {
	ls /usr/share/logbroker/{python/pyproject.toml,go/go.mod,node/package.json}
	PYTHONPATH=/usr/share/logbroker/python python3.15 -B -c 'from logbroker import Topic'
	[ "$way" != package ] || dpkg -L logbroker | grep /man3/logbroker-libraries.3
}

man_finds_every_function() {
	nm -D --defined-only "$(pkg-config --variable=libdir liblogbroker)"/liblogbroker{,-event}.so |
	    grep -v LOGBROKER_PRIVATE | grep -o 'lb_[a-z0-9_]*' | xargs man -w
}

only_the_broker_is_enabled() {
	[ "$(systemctl --root=/ is-enabled logbroker logbroker-{backup,journal} | xargs)" = 'enabled disabled disabled' ]
}

# README's commands build this package only where librdkafka-dev is installed.
# The Markdown manual is whole, because its pages link to each other.
the_kafka_package_is_optional_and_enables_nothing() {
	local documents='/logbroker-kafka\.8\.md$|/logbroker-from-kafka\.7\.|/from_kafka\.py$'
	[[ $(dpkg-deb -f logbroker_*.deb Depends Recommends && dpkg -L logbroker | grep -vE "$documents") != *kafka* ]]
	if pkg-config --exists rdkafka; then
		logbroker-kafka --version
		getent group logbroker-kafka
		[ "$(systemctl --root=/ is-enabled logbroker-kafka-{mirror,serve} | xargs)" = 'disabled disabled' ]
		dpkg --purge logbroker-kafka
	fi
	[ ! -e /usr/bin/logbroker-kafka ]
}

an_upgrade_keeps_records_and_configuration() {
	stop_broker
	mv /var/lib/logbroker '/var/lib/my records'
	sed -i 's|^data_dir.*|Data_Dir = "/var/lib/my records" # moved|' $configuration
	cp $configuration edited.ini
	dpkg-deb -R logbroker_*.deb next
	sed -i 's/^Version: .*/&+1/' next/DEBIAN/control
	dpkg-deb -Znone -b next next.deb
	dpkg -i next.deb
	cmp $configuration edited.ini
	only_the_broker_is_enabled
	start_service
	[ "$(logbroker consume events | xargs)" = 'hello world' ]
}

a_purge_keeps_the_records_and_names_their_directory() {
	stop_broker
	cp -a '/var/lib/my records' records
	dpkg --remove logbroker
	dpkg --purge logbroker liblogbroker-dev liblogbroker0 | tee output
	grep -q 'kept the records in /var/lib/my records;' output
	diff -r '/var/lib/my records' records
	[ -z "$(find /etc /var/lib/misc -name '*logbroker*')" ]
}

a_broken_configuration_does_not_block_a_purge() {
	dpkg -i next.deb
	echo broken >$configuration
	dpkg --purge logbroker | tee output
	grep -q 'by default /var/lib/logbroker' output
}

lintian_has_no_complaint() {
	as_user lintian --pedantic --fail-on error,warning,pedantic ./*logbroker*.deb
}

report() {
	local failures=$(($? != 0))
	[ $failures -eq 0 ] || echo "tests/install/packages/checks.sh:1:F:$way:$check:0: failed"
	echo "$((100 - 100 * failures / checks))%: Checks: $checks, Failures: $failures, Errors: 0"
}

plan=(the_six_commands_work_without_the_source the_topic_has_one_partition the_broker_listens_only_on_loopback
	the_gateway_serves_the_topic an_installed_example_links_with_both_libraries the_examples_are_installed_uncompressed
	the_static_libraries_have_only_plain_code the_libraries_are_installed man_finds_every_function)
if [ "$way" = package ]; then
	plan=(a_normal_user_builds_packages_that_install make_deb_keeps_the_packages_of_other_versions "${plan[@]}"
		the_markdown_manual_is_beside_the_readme
		the_units_are_where_pkg_config_says only_the_broker_is_enabled the_kafka_package_is_optional_and_enables_nothing
		an_upgrade_keeps_records_and_configuration a_purge_keeps_the_records_and_names_their_directory
		a_broken_configuration_does_not_block_a_purge
		the_release_runs_under_load the_manual_upgrades_it the_manual_goes_back no_acknowledged_record_is_lost
		a_new_installation_serves_the_partitions_that_a_purge_kept an_upgrade_does_not_bring_back_a_deleted_configuration
		lintian_has_no_complaint)
else
	plan=(the_source_builds_and_installs "${plan[@]}")
fi
# Otherwise each run of dpkg indexes all manual pages of the machine.
rm -f /var/lib/man-db/auto-update
cd /tmp/source
checks=0
trap report EXIT
for check in "${plan[@]}"; do
	echo "== $check"
	checks=$((checks + 1))
	$check
done
