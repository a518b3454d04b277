#!/bin/bash
# A checkpoint moves only after a flush of the output file, or after a command that has succeeded undisturbed.
# The checks of a refusal run what its message advises. checkpoint_files.sh has the flushes, and read_waiting.sh an outage.
#
# shellcheck disable=SC2317,SC2016 # check calls the functions; "$" in single quotes is for the commands
set -u
# No check needs a disk.
[ ! -w /dev/shm ] || export TMPDIR=/dev/shm
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"

topics='t = 1'

# start_with COUNT [FORMAT]: the records are numbers from 1 on, and also in the file "sent".
start_with() {
	start_broker
	seq -f "${2:-%g}" "$1" | tee sent | logbroker produce t
}

job() {
	logbroker consume --checkpoint pos "$@" 2>job.err
}

positions_are() {
	[ "$(sed -n 's/^partition [0-9]* //p' pos | xargs)" = "$1" ]
}

said() {
	grep -q -e "$1" job.err
}

# quote PATTERN: prints that part of the messages.
quote() {
	grep -o -e "$1" job.err
}

# with_1k_of_space COMMAND...
with_1k_of_space() (
	trap '' XFSZ
	ulimit -f 1
	"$@"
)

# ---- pipes and files ----

a_pipe_or_socket_is_refused_before_any_file_is_made() {
	start_with 3
	has_status 2 job t | cmp - /dev/null
	said 'standard output is a pipe or socket'
	has_status 2 job t >"/dev/tcp/${address/://}"
	said 'standard output is a pipe or socket'
	has_status 1 compgen -G 'pos*'
	stop_broker
}

each_advised_replacement_of_a_pipe_works() {
	local all batch file allow advice
	start_with 3
	has_status 2 job t | cat
	all=$(quote "--exec-all 'PROGRAM'") file=$(quote '>>FILE') allow=$(quote '--allow-pipe')
	has_status 2 job --to never t | cat
	batch=$(quote "--exec-batch 'PROGRAM';")
	eval "has_status 10 job t ${all/PROGRAM/gzip >/dev/full}"
	for advice in "${all/PROGRAM/cat >FILE}" "${batch/PROGRAM/cat >>FILE}" "$file" "$allow | cat >FILE"; do
		eval "job t $advice"
		cmp FILE sent
		positions_are 3
		rm pos FILE
	done
	stop_broker
}

the_advice_for_a_follower_keeps_the_output_of_each_batch() {
	local advice
	start_with 3
	has_status 2 job --to never t | cat
	advice=$(quote "--exec-batch 'PROGRAM' >>OUTPUT")
	eval "job --max-bytes 10 t ${advice/PROGRAM/cat}"
	cmp OUTPUT sent
	stop_broker
}

# job_into_program OPTION...: like `job | cat >piped`, but the job starts only when cat has its input.
job_into_program() {
	rm -f reading
	{ await test -e reading; job "$@"; } | { touch reading; cat >piped; }
}

# a_command_that_is_piped_onward_is_refused OPTION
a_command_that_is_piped_onward_is_refused() {
	local advice
	start_with 3
	has_status 2 job_into_program "$1" 'grep .' t
	[ ! -s piped ]
	has_status 1 compgen -G 'pos*'
	advice=$(quote "$1 'set -o pipefail; COMMAND | PROGRAM' >>OUTPUT")
	advice=${advice/COMMAND/grep .}
	eval "has_status 10 job t ${advice/PROGRAM/gzip >/dev/full}"
	eval "job --max-bytes 10 t ${advice/PROGRAM/gzip}"
	zcat <OUTPUT | cmp - sent
	stop_broker
}

# A shell starts the programs of a pipeline one after the other, so on a busy machine the tool can be first.
a_program_that_starts_after_the_tool_prevents_the_command() {
	start_with 3
	mkfifo pipe
	exec 4<>pipe
	signal_broker STOP
	{ await compgen -G 'pos*' >/dev/null; { signal_broker CONT; head -n 1 >piped; } <pipe; } &
	has_status 2 job --exec-all 'touch started' t >pipe
	echo >&4
	wait $!
	said 'piped to another program'
	[ ! -e started ]
	stop_broker
}

a_program_that_starts_after_the_command_is_noticed() {
	start_with 3
	mkfifo pipe
	exec 4<>pipe
	{ await test -e started; { touch reading; head -n 1 >piped; } <pipe; } &
	has_status 2 job --exec-all 'touch started; until [ -e reading ]; do sleep 0.05; done' t >pipe
	said 'piped to another program'
	positions_are 0
	echo >&4
	wait $!
	stop_broker
}

a_command_may_write_to_a_log_or_to_its_caller() {
	start_with 4
	has_status 2 job_into_program --exec cat t
	job_into_program "$(quote --allow-pipe)" -n 2 --exec cat t
	seq 2 | cmp - piped
	[ "$(job -n 1 --exec cat t)" = 3 ]
	[ "$(logbroker consume --checkpoint pos --exec cat t 2>&1 | cat)" = 4 ]
	positions_are 4
	stop_broker
}

# a_torn_record_is_ended_before_the_next_run_repeats_it FRAMING DELIMITER
a_torn_record_is_ended_before_the_next_run_repeats_it() {
	start_with 20 %099g
	head -c 1024 sent | tr '\n' "$2" >out
	job --framing "$1" -n 5 t >>out
	job --framing "$1" t >>out
	{ head -c 1024 sent && echo && cat sent; } | tr '\n' "$2" | cmp - out
	stop_broker
}

# a_full_disk_leaves_no_torn_record FRAMING
a_full_disk_leaves_no_torn_record() {
	start_with 20 %099g
	job --framing "$1" -n 2 t >>out
	has_status 1 with_1k_of_space job --framing "$1" t >>out
	positions_are 2
	job --framing "$1" t >>out
	logbroker consume --framing "$1" t | cmp - out
	stop_broker
}

# a_framing_without_a_delimiter_gets_none_between_runs FRAMING
a_framing_without_a_delimiter_gets_none_between_runs() {
	start_with 3
	job --framing "$1" -n 1 t >>out
	job --framing "$1" t >>out
	logbroker consume --framing "$1" t | cmp - out
	stop_broker
}

# ---- commands ----

a_command_ends_at_its_first_failure() {
	start_with 3
	for option in --exec --exec-batch --exec-all; do
		has_status 10 job $option 'false; cat' t
	done
	positions_are 0
	stop_broker
}

a_pipeline_needs_pipefail() {
	local line filter
	start_with 3
	logbroker consume --exec 'cat | cat' t | cmp - sent
	for option in --exec --exec-batch --exec-all; do
		has_status 2 job $option 'false | cat' t
		line=$(quote "$option 'set -o pipefail; A | B'")
	done
	has_status 1 compgen -G 'pos*'
	filter=$(quote '{ grep PATTERN.*}')
	line=${line/B/cat}
	eval "has_status 10 job t ${line/A/false}"
	has_status 10 job --exec 'set -o pipefail; false | cat; true' t
	has_status 10 job --exec "bash -eo pipefail -c 'false | cat'" t
	positions_are 0
	eval "job t ${line/A/${filter/PATTERN/none}}"
	positions_are 3
	stop_broker
}

# a_hidden_pipeline_needs_pipefail_too COMMAND
a_hidden_pipeline_needs_pipefail_too() {
	start_with 3
	has_status 2 job --exec "$1" t
	has_status 10 job --exec "$(quote 'set -o pipefail;') $1" t
	positions_are 0
	stop_broker
}

# bash_hides_no_failure COMMAND
bash_hides_no_failure() {
	start_with 3
	has_status 10 job --exec "$1" t
	positions_are 0
	stop_broker
}

# The output of seq exceeds a pipe, so head ends first.
a_broken_pipeline_is_explained_without_a_seek() {
	local advice
	start_with 3
	has_status 10 job --exec-batch 'set -o pipefail; seq 500000 | head -n 1' t >out
	said SIGPIPE
	has_status 1 said seek
	advice=$(quote 'A | {.*}')
	advice=${advice/A/seq 500000}
	[ "$(job --exec-batch "set -o pipefail; ${advice/B/head -n 1}" t)" = 1 ]
	positions_are 3
	stop_broker
}

a_closed_output_is_explained_without_a_seek() {
	start_with 3
	has_status 10 job --allow-pipe --exec 'seq 500000' t | true
	said 'the reader of standard output has ended'
	has_status 1 said seek
	positions_are 0
	stop_broker
}

# a_partly_read_input_is_a_failure OPTION
a_partly_read_input_is_a_failure() {
	local advice
	start_with 3
	has_status 10 job "$1" 'head -n 1' t >out
	positions_are 0
	has_status 1 said seek
	said 'use --exec;'
	advice=$(quote "'COMMAND && .*'")
	eval "job t $1 ${advice/COMMAND/head -n 1}" >out
	positions_are 3
	stop_broker
}

# The command's trap hides the signal. setsid keeps "kill 0" within the job.
a_record_repeats_only_if_its_command_got_the_signal_too() {
	local follow=(setsid -w logbroker follow --since @0 --checkpoint pos t --exec)
	start_with 3
	has_status 7 "${follow[@]}" 'trap "exit 0" TERM; read n; [ $n != 2 ] || kill 0; echo $n' >out 2>job.err
	said 'got the signal too'
	positions_are 1
	"${follow[@]}" 'trap "exit 0" TERM; kill $PPID; cat' >>out 2>job.err
	positions_are 2
	seq 2 | cmp - out
	stop_broker
}

# A script's background job begins with SIGINT ignored. The tool catches it anyway, so the command gets it too.
a_signal_that_was_ignored_at_the_start_repeats_the_record_too() {
	start_with 3
	has_status 7 setsid -w env --ignore-signal=INT logbroker consume --checkpoint pos t \
	    --exec 'trap "exit 0" INT; read n; [ $n != 2 ] || kill -INT 0' 2>job.err
	positions_are 1
	stop_broker
}

# count_saves OPTION...: each command notes the saved position, and causes the next record.
count_saves() {
	logbroker follow --since @0 --checkpoint pos -n 20 --exec-batch 'grep ^partition pos >>seen; echo a' "$@" \
	    --allow-pipe t 2>job.err | logbroker produce --linger 0 t
	positions_are 20
	uniq seen | wc -l >saves
}

a_follower_of_small_batches_saves_once_a_second() {
	local began=$SECONDS
	start_with 1
	count_saves
	[ "$(<saves)" -le $((SECONDS - began + 2)) ]
	stop_broker
}

# a_follower_that_lingers_saves_each_batch TIME
a_follower_that_lingers_saves_each_batch() {
	start_with 1
	count_saves --linger "$1"
	[ "$(<saves)" -eq 20 ]
	stop_broker
}

# The command fails as soon as it has seen both partitions. One fetch of 1 MiB would hold all records of a partition.
a_slow_command_takes_turns_between_partitions() {
	topics='t = 2' start_broker
	seq -f %0100g 10000 | logbroker produce t
	has_status 10 job --exec 'echo >>$LOGBROKER_PARTITION; [ ! -e 0 ] || [ ! -e 1 ]' t
	[ "$(cat 0 1 | wc -l)" -lt 4000 ]
	stop_broker
}

# ---- --exec-all ----

one_command_gets_all_partitions_from_a_file_without_a_name() {
	topics='t = 2' start_with 1000 %0300g
	mkdir spool
	LOGBROKER_OFFSET=inherited TMPDIR=$PWD/spool job --max-bytes 20K t --exec-all \
	    'env >>variables; readlink /proc/self/fd/0 >input; ls -A spool >left; cp pos during; sort >out'
	cmp out sent
	positions_are '500 500'
	[ "$(grep -c '^partition . 0$' during)" -eq 2 ]
	[ "$(grep -E '^LOGBROKER_(TOPIC|PARTITION|.*OFFSET|RECORDS)=' variables | sort | xargs)" = \
	    'LOGBROKER_RECORDS=1000 LOGBROKER_TOPIC=t' ]
	grep -qF "$PWD/spool/" input
	[ ! -s left ]
	stop_broker
}

the_example_of_the_help_gets_an_empty_input_after_an_empty_run() {
	start_with 3
	printf '#!/bin/sh\necho $LOGBROKER_RECORDS; cat' >report
	chmod +x report
	logbroker consume -h | sed -n 's,/srv/job/\(.* --exec-all .*\) events,\1 t,p' >example
	{ sh example && sh example; } >out 2>job.err
	[ "$(xargs <out)" = '3 1 2 3 0' ]
	[ "$(job -o json --exec-all cat t)" = '[]' ]
	stop_broker
}

a_failed_first_run_keeps_its_start_and_nothing_more() {
	start_with 5
	has_status 10 logbroker tail -n 2 --checkpoint pos --exec-all 'cat; false' t >out 2>job.err
	has_status 1 said seek
	positions_are 3
	echo 6 | logbroker produce t
	[ "$(logbroker tail -n 2 --checkpoint pos --exec-all xargs t 2>job.err)" = '4 5 6' ]
	stop_broker
}

# starts_no_command STATUS COMMAND...
starts_no_command() {
	has_status "$@" --exec-all 'touch started' t
	said 'was not started'
	[ ! -e started ]
	positions_are 0
}

a_record_of_several_lines_starts_no_command() {
	start_with 2
	printf '{\n}' | logbroker produce --framing none t
	starts_no_command 2 job
	said 'offset 2 has several lines'
	for advice in '--framing nul' '-o jsonl' '--framing lines'; do
		said "$advice"
		eval "logbroker consume $advice --exec-all cat t | cmp - <(logbroker consume $advice t)"
	done
	[ "$(job -n 2 --exec-all xargs t)" = '1 2' ]
	stop_broker
}

a_signal_starts_no_command() {
	start_with 3
	(await grep -qs 'waiting for more records' job.err && kill "$(<pid)") &
	starts_no_command 7 sh -c 'echo $$ >pid; exec "$@" 2>job.err' sh logbroker consume --checkpoint pos --to 5
	stop_broker
}

a_full_disk_starts_no_command() {
	start_with 1000 %099g
	starts_no_command 1 with_1k_of_space job
	said TMPDIR
	TMPDIR=missing has_status 1 job --exec-all true t
	said 'cannot create .* in missing (TMPDIR'
	stop_broker
}

a_gap_starts_no_command_and_gets_no_advice_to_seek() {
	start_broker
	job t >out
	echo 1 | logbroker produce t
	logbroker trim --all --apply t/0 >out
	seq 2 3 | logbroker produce t
	starts_no_command 8 job
	has_status 1 said seek
	[ "$(eval "job $(quote '--on-gap earliest') --exec-all xargs t")" = '2 3' ]
	positions_are 3
	stop_broker
}

# The run ends with the gap, so its last batch has no records.
a_skipped_gap_is_saved_only_after_the_command() {
	local run=(job --on-gap earliest --to 20 t/0 --exec-all)
	topics=$'t = 1\n[log]\nsegment_bytes = 1KiB\nskippable_gaps = yes'
	start_broker
	seq -f %092g 25 | tee sent | logbroker produce --batch-records 5 t
	stop_broker
	rm "data/t-0/$(printf %020d 10).log"
	has_status 6 logbroker repair --apply data >repair.err 2>&1
	start_broker
	has_status 10 "${run[@]}" false
	positions_are 0
	"${run[@]}" cat >out
	head -n 10 sent | cmp - out
	positions_are 20
	stop_broker
}

the_advice_at_a_damaged_record_skips_only_that_record() {
	topics=$'t = 1\n[log]\nsegment_bytes = 1KiB'
	start_broker
	seq -f %092g 15 | tee sent | logbroker produce --batch-records 5 t
	stop_broker
	printf x | dd of="data/t-0/$(printf %020d 0).log" bs=1 seek=350 conv=notrunc status=none
	start_broker
	starts_no_command 6 job
	has_status 1 said seek
	eval "job --exec-all cat $(quote 't/0 with --to .*' | sed 's/ with//')" >out
	has_status 6 job --exec-all cat t >>out
	eval "$(quote 'logbroker seek [^;]*') --apply" >moved 2>&1
	job --exec-all cat t >>out
	sed 4d sent | cmp - out
	stop_broker
}

a_mistyped_topic_does_not_spoil_a_new_checkpoint() {
	start_with 3
	has_status 3 job --exec-all cat tt
	job --exec-all cat t >out
	cmp out sent
	has_status 2 job --exec-all cat tt
	said 'pos is a checkpoint of the topic t, not of tt'
	stop_broker
}

a_follower_needs_an_end() {
	start_with 3
	has_status 2 logbroker follow --checkpoint pos --exec-all cat t 2>job.err
	said 'use consume, or --exec-batch'
	has_status 1 compgen -G 'pos*'
	logbroker follow --from earliest -n 3 --exec-all cat t | cmp - sent
	stop_broker
}

echo "Running suite(s): sinks"
check a_pipe_or_socket_is_refused_before_any_file_is_made
check each_advised_replacement_of_a_pipe_works
check the_advice_for_a_follower_keeps_the_output_of_each_batch
check a_command_that_is_piped_onward_is_refused --exec
check a_command_that_is_piped_onward_is_refused --exec-batch
check a_command_that_is_piped_onward_is_refused --exec-all
check a_program_that_starts_after_the_tool_prevents_the_command
check a_program_that_starts_after_the_command_is_noticed
check a_command_may_write_to_a_log_or_to_its_caller
check a_torn_record_is_ended_before_the_next_run_repeats_it lines '\n'
check a_torn_record_is_ended_before_the_next_run_repeats_it nul '\0'
check a_full_disk_leaves_no_torn_record lines
check a_full_disk_leaves_no_torn_record len32
check a_framing_without_a_delimiter_gets_none_between_runs len32
check a_framing_without_a_delimiter_gets_none_between_runs none
check a_command_ends_at_its_first_failure
check a_pipeline_needs_pipefail
check a_hidden_pipeline_needs_pipefail_too 'bash -o pipefail -c false | cat'
check a_hidden_pipeline_needs_pipefail_too 'false | cat # without pipefail'
check a_hidden_pipeline_needs_pipefail_too $'id="$(tr -d \'"\')"; false | cat'
check a_hidden_pipeline_needs_pipefail_too $'cat >note <<END\nit\'s late\nEND\nfalse | cat'
check bash_hides_no_failure 'set -o pipefail; id=$(false; echo sent)'
check bash_hides_no_failure 'false | cat; set -o pipefail'
check bash_hides_no_failure $'set -u # no pipefail\nfalse | cat'
check a_broken_pipeline_is_explained_without_a_seek
check a_closed_output_is_explained_without_a_seek
check a_partly_read_input_is_a_failure --exec-batch
check a_partly_read_input_is_a_failure --exec-all
check a_record_repeats_only_if_its_command_got_the_signal_too
check a_signal_that_was_ignored_at_the_start_repeats_the_record_too
check a_follower_of_small_batches_saves_once_a_second
check a_follower_that_lingers_saves_each_batch 1ms
check a_follower_that_lingers_saves_each_batch 0
check a_slow_command_takes_turns_between_partitions
check one_command_gets_all_partitions_from_a_file_without_a_name
check the_example_of_the_help_gets_an_empty_input_after_an_empty_run
check a_failed_first_run_keeps_its_start_and_nothing_more
check a_record_of_several_lines_starts_no_command
check a_signal_starts_no_command
check a_full_disk_starts_no_command
check a_gap_starts_no_command_and_gets_no_advice_to_seek
check a_skipped_gap_is_saved_only_after_the_command
check the_advice_at_a_damaged_record_skips_only_that_record
check a_mistyped_topic_does_not_spoil_a_new_checkpoint
check a_follower_needs_an_end
finish
