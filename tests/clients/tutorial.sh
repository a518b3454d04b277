#!/bin/bash
# The Python programs of logbroker-tutorial(7) as printed, apart from the ports.
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/clients/common.sh
. "$(dirname "$0")/common.sh"
page=logbroker-tutorial.7

the_page_names_the_tested_package() {
	grep -qF "pip install $(grep '^booblik==' "$here/requirements.txt") " "$top/man/$page"
}

booblik_appends_and_follows() {
	start_gateway
	echo old | logbroker produce events
	print_example 'from booblik' $page >follow.py
	PYTHONPATH=$tools/python python3 follow.py >followed 2>python.err &
	await grep -qsx two followed
	echo new | logbroker produce events
	await grep -qx new followed
	[ "$(xargs <followed)" = 'old one two new' ]
	logbroker consume events | cmp - followed
	kill $!
	stop_broker
}

python_reads_the_last_five_minutes_over_several_answers() {
	start_gateway
	print_example since=5m $page >recent.py
	timeout 120 python3 recent.py | cmp - /dev/null
	seq -f %0100g 25000 >lines
	logbroker produce events <lines
	timeout 120 python3 recent.py | cmp - lines
	stop_broker
}

install_once python "$here/requirements.txt"
check the_page_names_the_tested_package
check booblik_appends_and_follows
check python_reads_the_last_five_minutes_over_several_answers
finish
