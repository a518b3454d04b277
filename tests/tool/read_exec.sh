#!/bin/bash
# --exec and --exec-batch: records count as read only after their command has exited with 0.
#
# shellcheck disable=SC2317,SC2016 # check calls the functions; "$" in single quotes is for the commands
set -u
# shellcheck source=tests/kit/tool.sh
. "$(dirname "$0")/../kit/tool.sh"

# start_with COUNT: the records of t are the numbers from 1 on.
start_with() {
	start
	seq "$1" | logbroker produce t
}

# write_job LINE...: into the program ./job.
write_job() {
	printf '%s\n' "$@" >job
	chmod +x job
}

every_reader_gives_its_records_to_the_command() {
	local verb
	start_with 2
	for verb in consume replay tail; do
		logbroker $verb --exec-batch 'paste -s -d+' t
		printed 1+2
	done
	logbroker follow --from 0 -n 2 --exec-batch 'paste -s -d+' t
	printed 1+2
}

the_environment_describes_the_records_given() {
	start
	seq 9 | logbroker produce -p 1 t2
	logbroker consume --from 2 -n 3 --checkpoint cp t2/1 \
	    --exec-batch 'echo $LOGBROKER_TOPIC $LOGBROKER_PARTITION $LOGBROKER_OFFSET $LOGBROKER_NEXT_OFFSET $LOGBROKER_RECORDS'
	printed 't2 1 2 5 3'
	positions_are 5
}

each_batch_is_a_json_array() {
	start_with 2
	logbroker consume -o json --max-bytes 9 --exec-batch cat t | sed 's/{[^}]*}/R/'
	printed '[R]' '[R]'
}

the_next_run_repeats_the_batch_of_a_failed_command() {
	start_with 3
	has_status 10 logbroker consume --checkpoint cp --max-bytes 9 --exec-batch 'grep -v 2' t
	printed 1
	said 'exited with status 1; offset 1 does not'
	has_status 10 logbroker consume --checkpoint cp --exec-batch 'kill -9 $$' t
	printed
	logbroker consume --checkpoint cp --exec-batch cat t
	printed 2 3
}

in_a_backlog_the_position_is_saved_before_the_next_command_starts() {
	start_with 3
	logbroker consume --checkpoint cp --max-bytes 9 --exec-batch 'grep ^partition cp' t
	printed 'partition 0 '{0,1,2}
}

a_command_need_not_read_its_input() {
	start
	seq -f %0999g 300 | logbroker produce t
	logbroker consume --checkpoint cp --exec-batch true t
	positions_are 300
}

a_partly_read_batch_fails_in_each_framing_and_also_if_the_command_seeks_back() {
	start_with 7
	has_status 10 logbroker consume t --exec-batch 'bash -c read' >out
	has_status 10 logbroker consume t -o jsonl --exec-batch 'read r' >out
	has_status 10 logbroker consume t --framing len32 --exec-batch 'dd bs=5 count=1' >out
	said 'read only a part of its input'
}

a_command_that_reads_all_reads_nothing_reopens_its_input_or_fails_gets_no_such_message() {
	local form command
	start_with 7
	for form in -o{text,json} --framing=len32; do
		for command in cat 'while read n; do :; done' true 'cat /dev/stdin'; do
			logbroker consume "$form" --exec-batch "$command" t
		done
		has_status 10 logbroker consume "$form" --exec-batch 'read n; false' t
	done >out
	has_status 1 said 'read only'
}

the_examples_of_the_help_run_a_job_for_each_record_and_stop_at_a_failure() {
	start
	printf '%s\n' ' a\n  *' '' -n bad last | logbroker produce t
	write_job 'r=$(cat); printf "[%s]\n" "$r"; [ "$r" != bad ]'
	logbroker consume -h | sed -n 's,/srv/job/pos --exec ./job events,cp --exec ./job t,p' >example
	has_status 10 sh example
	printed '[ a\n  *]' '[]' '[-n]' '[bad]'
	positions_are 3
}

a_command_that_handles_one_record_gets_each() {
	start_with 20
	logbroker consume --exec 'head -n 1' t
	printed {1..20}
	logbroker tail -n 20 --exec 'head -n 1' t
	printed {1..20}
	logbroker follow --from 0 -n 20 --exec 'head -n 1' t
	printed {1..20}
}

# compare_with_batches_of_one OPTION...
compare_with_batches_of_one() {
	local show='env | grep ^LOGBROKER_ | sort; od -c'
	logbroker consume -n 2 "$@" --exec "$show" t2/1 >each
	logbroker consume -n 2 "$@" --max-bytes 9 --exec-batch "$show" t2/1 | diff each -
	has_lines 2 RECORDS=1 each
}

a_record_has_the_input_and_the_variables_of_a_batch_of_one() {
	start
	printf 'a\nb\0c\0d\0' | logbroker produce --framing nul t2/1
	compare_with_batches_of_one --framing lines
	compare_with_batches_of_one --framing len32
	compare_with_batches_of_one -o json
	compare_with_batches_of_one -o jsonl --times
}

a_failing_record_repeats_no_other_and_the_advised_seek_skips_only_it() {
	local job=(logbroker consume --checkpoint cp --exec 'grep -v 3' t)
	start_with 5
	has_status 10 "${job[@]}"
	printed 1 2
	has_status 10 "${job[@]}" 2>job.err
	printed
	grep -q 't/0: the command of --exec exited with status 1; offset 2 does not count' job.err
	eval "$(sed -n 's/.*to skip it, run //p' job.err) --apply" >moved
	"${job[@]}"
	printed 4 5
}

a_command_that_cannot_start_gets_no_advice_to_skip_the_record() {
	local command
	start_with 1
	touch locked
	for command in missing ./locked; do
		has_status 10 logbroker consume --checkpoint cp --exec $command t 2>job.err
		has_lines 0 ' seek ' job.err
	done
	grep -q 'check its path, mode and #! line' job.err
	positions_are 0
}

a_signal_waits_for_one_record_and_none_repeats() {
	start_with 5
	logbroker follow --since @0 --checkpoint cp --exec 'read n; [ $n != 2 ] || kill $PPID; echo $n' t
	printed 1 2
	logbroker consume --checkpoint cp --exec cat t
	printed 3 4 5
}

earlier_records_are_saved_while_a_slow_command_runs() {
	start_with 5
	logbroker consume --checkpoint cp --exec 'grep -v 4 || until [ -e go ]; do sleep 0.05; done' t >out &
	await grep -qs '^partition 0 3' cp
	touch go
	wait $!
	positions_are 5
}

a_command_for_each_record_causes_about_one_save_a_second() {
	local began
	start_with 100
	began=$EPOCHSECONDS
	logbroker consume --checkpoint cp --max-bytes 9 --exec 'grep ^partition cp' t >seen
	[ "$(wc -l <seen)" -eq 100 ]
	[ "$(uniq seen | wc -l)" -le $((EPOCHSECONDS - began + 2)) ]
	positions_are 100
}

# advises_batches COUNT OPTION...
advises_batches() {
	logbroker consume t "${@:2}" cat >job.err 2>&1 || :
	has_lines "$1" 'for whole batches, use --exec-batch' job.err
}

an_option_for_batches_names_the_other_option() {
	start_with 1
	advises_batches 1 --linger 5s --exec
	advises_batches 0 --max-bytes 1K --exec
	advises_batches 0 --exec
	advises_batches 0 --linger 5s --exec-batch
}

# command_gives COMMAND [LINE]: the line is the command's output, or the status that the tool reports.
command_gives() {
	logbroker consume --exec "$1" t 2>job.err || :
	grep -o 'status [0-9]*' job.err || :
	printed "${@:2}"
}

a_command_without_a_shell_does_what_the_shell_would_do() {
	start_with 1
	write_job 'echo $# $A "$@"'
	touch locked
	command_gives ' ./job  a=b c ' '2 a=b c'
	command_gives 'A=1 ./job' '0 1'
	command_gives './job j*b' '1 job'
	command_gives 'exit 3' 'status 3'
	command_gives :
	command_gives ./missing 'status 127'
	command_gives ./locked 'status 126'
}

a_plain_command_is_the_tools_own_child() {
	start_with 1
	write_job '#!/bin/sh' 'echo $PPID'
	logbroker consume --exec ./job t &
	wait $!
	printed $!
}

a_record_of_several_lines_stops_a_batch_of_lines_after_the_records_before_it() {
	start
	printf 'a\0b\n\0{\n}\0c\0' | logbroker produce --framing nul t
	has_status 2 logbroker consume --checkpoint cp --exec-batch cat t
	printed a b ''
	said 't/0: the record at offset 2 has several lines'
	positions_are 2
	has_status 2 logbroker consume --checkpoint cp --exec-batch cat t
	printed
	positions_are 2
}

a_record_of_several_lines_passes_where_its_end_is_clear_or_on_request() {
	start
	printf '{\n}\0c\0' | logbroker produce --framing nul t
	logbroker consume t --exec 'wc -l'
	printed 2 1
	logbroker consume t --framing lines --exec-batch 'wc -l'
	printed 3
	logbroker consume t --framing nul --exec-batch 'wc -l'
	printed 1
	logbroker consume t -o jsonl --exec-batch 'wc -l'
	printed 2
	logbroker consume t
	printed '{' '}' c
}

a_second_command_is_refused_because_the_first_would_miss_its_records() {
	local second
	start
	for second in --exec --exec-batch --exec-all; do
		has_status 2 logbroker consume --exec cat $second wc t
	done
	said 'only one command can get the records'
}

a_signal_lets_the_command_finish_and_starts_no_other() {
	start_with 3
	logbroker follow --from 0 --checkpoint cp --max-bytes 9 --exec-batch 'kill $PPID; cat' t
	printed 1
	positions_are 1
}

a_signal_that_also_ends_the_command_leaves_the_position() {
	start_with 3
	has_status 7 logbroker follow --from 0 --checkpoint cp --exec-batch 'kill $PPID $$' t
	said 'killed by signal 15'
	positions_are 0
}

a_later_signal_reaches_the_command() {
	start_with 3
	has_status 143 logbroker consume --checkpoint cp t \
	    --exec-batch 'trap "touch ended; exit" TERM; while kill $PPID; do sleep 0.1; done'
	await test -e ended
	positions_are 0
}

the_command_inherits_no_descriptor_limit_or_ignored_signal() {
	local show='ls /proc/self/fd; ulimit -n; sh -c "kill -PIPE \$\$" || echo $?'
	start_with 3
	ulimit -S -n 200
	env --default-signal=PIPE sh -c "$show" >expected
	env --ignore-signal=CHLD logbroker consume --checkpoint cp --exec-batch "$show" t >out
	diff expected out
}

an_empty_command_is_refused() {
	start
	has_status 2 logbroker consume --exec-batch ' ' t
	said 'must be a shell command'
}

check every_reader_gives_its_records_to_the_command
check the_environment_describes_the_records_given
check each_batch_is_a_json_array
check the_next_run_repeats_the_batch_of_a_failed_command
check in_a_backlog_the_position_is_saved_before_the_next_command_starts
check a_command_need_not_read_its_input
check a_partly_read_batch_fails_in_each_framing_and_also_if_the_command_seeks_back
check a_command_that_reads_all_reads_nothing_reopens_its_input_or_fails_gets_no_such_message
check the_examples_of_the_help_run_a_job_for_each_record_and_stop_at_a_failure
check a_command_that_handles_one_record_gets_each
check a_record_has_the_input_and_the_variables_of_a_batch_of_one
check a_failing_record_repeats_no_other_and_the_advised_seek_skips_only_it
check a_command_that_cannot_start_gets_no_advice_to_skip_the_record
check a_signal_waits_for_one_record_and_none_repeats
check earlier_records_are_saved_while_a_slow_command_runs
check a_command_for_each_record_causes_about_one_save_a_second
check an_option_for_batches_names_the_other_option
check a_command_without_a_shell_does_what_the_shell_would_do
check a_plain_command_is_the_tools_own_child
check a_record_of_several_lines_stops_a_batch_of_lines_after_the_records_before_it
check a_record_of_several_lines_passes_where_its_end_is_clear_or_on_request
check a_second_command_is_refused_because_the_first_would_miss_its_records
check a_signal_lets_the_command_finish_and_starts_no_other
check a_signal_that_also_ends_the_command_leaves_the_position
check a_later_signal_reaches_the_command
check the_command_inherits_no_descriptor_limit_or_ignored_signal
check an_empty_command_is_refused
finish
