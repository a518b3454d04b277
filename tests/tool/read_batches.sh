#!/bin/bash
# How the reading verbs size and print their batches.
#
# shellcheck disable=SC2317,SC2016 # check calls the functions; "$" in single quotes is for the commands
set -u
# shellcheck source=tests/kit/tool.sh
. "$(dirname "$0")/../kit/tool.sh"

the_option_memory_limits_the_size_of_a_batch() {
	start
	seq 100000 120000 >in
	logbroker produce -p 0 t2 <in
	logbroker replay --memory 64K --exec-batch 'test $(tee -a out | wc -c) -le 32768' t2
	cmp in out
	has_status 2 logbroker replay --memory 63K t2
	said 'at least 64KiB'
}

json_has_every_offset_in_batches_that_begin_anywhere() {
	start
	seq 0 1100 | logbroker produce -p 1 t2
	seq 0 1100 | sed 's/.*/{"topic":"t2","partition":1,"offset":&,"payload":"&"}/' >expected
	logbroker replay -o jsonl --max-bytes 777 t2 | cmp - expected
}

json_escapes_a_character_at_every_position() {
	local character position
	start
	for character in '"' \\ $'\x1f' $'\x7f' $'\xc2\x85' é; do
		for position in {0..36} 4095 4096; do
			printf '%*s%s%*s\n' "$position" '' "$character" $((36 - position % 37)) ''
		done
	done >in
	logbroker produce -p 0 t2 <in
	sed 's/["\\]/\\&/; s/\x1f/\\u001f/; s/\x7f/\\u007f/; s/\xc2\x85/\\u0085/; s/.*/"&"}/' in >expected
	[ "$(wc -l <expected)" -eq 234 ]
	logbroker replay -o jsonl t2 | cut -d : -f 5 | cmp - expected
}

check the_option_memory_limits_the_size_of_a_batch
check json_has_every_offset_in_batches_that_begin_anywhere
check json_escapes_a_character_at_every_position
finish
