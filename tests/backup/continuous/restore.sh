#!/bin/bash
# logbroker restore of a continuous backup: what it keeps, the choice of a point, and faulty pieces.
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
set -u
# shellcheck source=tests/backup/continuous/kit.sh
. "$(dirname "$0")/kit.sh"

# Fills $points with three pieces, which end at the records 5, 15 and 25. Each is a writer's only piece.
write_three_points() {
	local last
	start_broker
	for last in 5 15 25; do
		put $((last > 5 ? last - 9 : 1)) $last
		send_one_piece
	done
	mapfile -t points < <(pieces)
	[ ${#points[@]} -eq 3 ]
}

a_broker_continues_a_restored_log() {
	broker_keys+=$'\n'$1
	write_three_points
	rm -r state
	describe dest >before
	LOGBROKER_CONTROL=missing restores 1 25
	said "restored the point of $(time_of "${points[2]}")"
	describe dest | diff before -
	cmp broker.ini restored/broker.ini
	serve_restored
	put 26 30
	logbroker consume t | cmp - <(seq -f %092g 30)
}

records_and_segments_keep_their_times() {
	shift_clock $((-3 * day))
	start_broker
	put 1 15
	touch -d 2020-01-01 "$first_segment"
	start_writer
	shift_clock $((-day))
	send 16 25
	stop_broker	# stores the last times
	shift_clock 0
	start_broker
	stop_writer
	logbroker consume --times t >before
	restore 0
	diff <(stat -c %Y data/t-0/*.log) <(stat -c %Y restored/t-0/*.log)
	serve_restored
	logbroker consume --times t | diff before -
	[ "$(logbroker consume --since 2d t | wc -l)" -eq 10 ]
}

a_rebuilt_index_is_sent_anew() {
	start_broker
	put 1 3
	stop_broker	# writes the index
	start_broker
	back_up
	stop_broker
	rm data/t-0/*.index
	start_broker
	put 4 5
	stop_broker
	start_broker
	back_up
	restores 1 5
	cmp data/t-0/*.index restored/t-0/*.index
}

at_undoes_a_mistaken_trim() {
	local before
	write_three_points
	before=$(date +@%s.%N)
	exits 0 trim --before 20 --apply t/0
	back_up
	restores 21 25
	exits 0 trim --all --apply t
	back_up
	restores 26 25
	restores 1 25 --at "$before"
}

at_takes_a_printed_time_or_a_piece() {
	write_three_points
	restores 1 15 --at "$(time_of "${points[1]}")"
	restores 1 5 --at "$(($(date -d "$(time_of "${points[1]}")" +%s%N) / 1000000 - 1))"
	restores 1 15 --at "${points[1]##*/}"
	restores 1 25 --at tomorrow
	restore 8 --at 2d
	said 'no point'
	[ ! -e restored/t-0 ]
}

list_shows_the_runs_of_points() {
	local folder
	write_three_points
	folder=$(ls dest)
	exits 0 restore --list dest
	[ "$(tail -n +2 out | xargs)" = "$(time_of "${points[0]}") $(time_of "${points[2]}") 3 complete $folder" ]
	launch_writer --every 1h --checkpoint missing
	eventually test -s reports
	kill_writer
	back_up
	exits 0 restore --list dest
	[ "$(awk 'NR > 1 { print $4 }' out | xargs)" = 'complete late complete' ]
	rm "${points[1]}"
	exits 0 restore --list dest
	[ "$(awk 'NR > 1 { print $4 }' out | xargs)" = 'complete broken' ]
}

restore_and_list_write_json() {
	write_three_points
	restore 0 -o json
	jq -e 'length == 2 and (.[0] | .topic == "t" and .log_start == 0 and .log_end == 25)' out >/dev/null
	exits 0 restore --list -o json dest
	jq -e 'length == 1 and .[0].points == 3' out >/dev/null
	logbroker restore --list -o jsonl dest | diff - <(jq -c '.[]' out)
}

a_torn_last_piece_is_left_out_with_status_7() {
	local size
	write_three_points
	for size in -1 100 3 0; do
		truncate -s $size "${points[2]}"
		restore 7
		holds 1 15
		said "${points[2]##*/}"
		said "restored the point of $(time_of "${points[1]}")"
	done
	restore 7 --at now
	restores 1 15 --at "$(time_of "${points[1]}")"
}

a_faulty_earlier_piece_fails_and_names_the_latest_time_that_works() {
	local fault
	write_three_points
	cp "${points[1]}" good
	for fault in missing short flipped swapped; do
		cp good "${points[1]}"
		case $fault in
		missing) rm "${points[1]}" ;;
		short) truncate -s -1 "${points[1]}" ;;
		flipped) flip "${points[1]}" 100 ;;
		swapped) cp "${points[0]}" "${points[1]}" ;;
		esac
		restore 6
		said "the latest time that works is $(time_of "${points[0]}")"
		[[ ! -e restored || -z $(ls -A restored) ]]
	done
	restores 1 5 --at "$(time_of "${points[0]}")"
	rm "${points[0]}"
	restore 6
	has_status 1 said 'works is'
}

an_unfinished_first_copy_is_restored_with_status_7() {
	start_broker
	put 1 5
	for _ in {1..4}; do
		put_noise 600000
	done
	back_up
	rm dest/*/*/*.point
	restore 7
	said 'no point'
	holds 1 5
	exits 0 verify restored
}

stray_files_in_the_destination_are_ignored() {
	write_three_points
	mkdir dest/lost+found
	touch dest/no-mount
	touch dest/notes "${points[2]}.1a2b3c4d.partial"
	put 26 30
	back_up
	restores 1 30
	folders_are 1
}

a_restore_fills_only_empty_directories() {
	start_broker
	back_up
	mkdir used
	touch used/.mine
	exits 2 restore dest used
	said 'used is not empty'
	restore 2 --positions used
	said 'used is not empty'
	[ "$(ls -A used)" = .mine ]
	rm used/.mine
	exits 0 restore --positions used dest restored
}

a_restore_shows_its_progress_on_a_terminal() {
	start_broker
	back_up
	SHELL=/bin/sh script -qec 'logbroker restore dest restored' /dev/null </dev/null >command.err
	said 'restoring piece 1 of 1'
}

has_terminal() {
	SHELL=/bin/sh script -qec true /dev/null </dev/null
}

has_jq() {
	command -v jq
}

check a_broker_continues_a_restored_log 'record_format = crc32c'
check a_broker_continues_a_restored_log 'record_format = plain'
check a_broker_continues_a_restored_log 'write_mode = mapped'
check records_and_segments_keep_their_times
check a_rebuilt_index_is_sent_anew
check at_undoes_a_mistaken_trim
check at_takes_a_printed_time_or_a_piece
check list_shows_the_runs_of_points
check_if has_jq 'jq is missing' restore_and_list_write_json
check a_torn_last_piece_is_left_out_with_status_7
check a_faulty_earlier_piece_fails_and_names_the_latest_time_that_works
check an_unfinished_first_copy_is_restored_with_status_7
check stray_files_in_the_destination_are_ignored
check a_restore_fills_only_empty_directories
check_if has_terminal 'script cannot open a terminal' a_restore_shows_its_progress_on_a_terminal
finish
