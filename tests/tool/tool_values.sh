#!/bin/bash
# Option values as people write them.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/kit/tool.sh
. "$(dirname "$0")/../kit/tool.sh"

tail_n_0_writes_only_new_records() {
	start
	seq 3 | logbroker produce t
	logbroker tail -n 0 t
	printed
	logbroker tail -n 0 -f --checkpoint cp t >out &
	await grep -qs partition cp
	echo new | logbroker produce t
	await test -s out
	kill $!
	wait $!
	cat out
	printed new
}

# first_batch_has SIZE RECORDS
first_batch_has() {
	has_status 10 logbroker consume --max-bytes "$1" --exec-batch 'wc -l; false' t
	printed "$2"
}

sizes_have_decimal_and_binary_units() {
	start
	seq -f %02g 0 99 >in
	logbroker produce t in in
	first_batch_has 1000 100
	first_batch_has 1kB 100
	first_batch_has 1K 102
	first_batch_has 1KiB 102
	first_batch_has '1.5 KiB' 153
}

times_have_fractions_words_and_several_units() {
	local time
	start
	for time in 30 30.5 30m '2 days' 1h30min; do
		logbroker produce --linger 0.5s --timeout "$time" t <<<x
	done
	for time in 1w 99999999999999999999d; do
		has_status 2 logbroker produce --linger 0.5s --timeout $time t <<<x
	done
	said 'up to 6 days'
}

a_repeated_option_is_reported() {
	start
	seq 3 | logbroker produce t
	logbroker --timeout 5 consume -n 1 --timeout 6 -n2 -o text -o text t 2>&1
	printed "logbroker: --timeout is given twice; using '6' and ignoring '5'" \
	    "logbroker: -n is given twice; using '2' and ignoring '1'" 1 2
	has_status 2 logbroker consume -p 0 -p 1 t2
	said '-p is given twice'
}

a_partition_is_named_by_p_or_after_a_slash() {
	start
	echo a | logbroker produce t2/0
	echo b | logbroker produce --partition=1 t2
	logbroker consume -p 1 t2
	logbroker tail -p 1 t2
	logbroker follow --from beginning -n 1 -p 1 t2
	printed b b b
	has_status 2 logbroker consume -p 1 t2/0
	has_status 2 logbroker produce -p 1 t2/0
	has_status 2 logbroker bench fetch -p 1 t2/0
	said 'different partitions'
}

help_is_a_word_too() {
	[[ $(logbroker help) == 'usage: logbroker [opt'* ]]
	[[ $(logbroker help produce) == 'usage: logbroker prod'* ]]
	[[ $(logbroker --help tail) == 'usage: logbroker tail'* ]]
	[[ $(logbroker version) == 'logbroker '[0-9]* ]]
	has_status 2 logbroker help nothing
	said "no verb 'nothing'"
}

a_local_time_needs_a_known_zone() {
	start
	export TZ=Europe/Nowhere
	has_status 2 logbroker consume --since 14:05 t
	said 'TZ in the environment'
	logbroker consume --since '14:05 UTC' t
	logbroker consume --since 5m t
}

check tail_n_0_writes_only_new_records
check sizes_have_decimal_and_binary_units
check times_have_fractions_words_and_several_units
check a_repeated_option_is_reported
check a_partition_is_named_by_p_or_after_a_slash
check help_is_a_word_too
check a_local_time_needs_a_known_zone
finish
