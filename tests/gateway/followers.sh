#!/bin/bash
# The status remembers a follower that has died. tests/unit/test_consumers.c has the limits, and tests/blackbox/page the banner.
#
# shellcheck disable=SC2317 # check and await call the functions
set -u
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"
# shellcheck source=tests/kit/wallclock.sh
. "$(dirname "$0")/../kit/wallclock.sh"

topics=$'t = 1\nu = 1\n[gateway]\nlisten = 127.0.0.1:0'
broker_keys='show_readers = yes'
file=data/followers.seen

start() {
	pass_time 0
	start_broker
	await grep -q '^gateway:' broker.err
	url=http://$(grep -oP '^gateway: address=\K\S+' broker.err)/topics
}

# page PATH
page() {
	curl -fsS --unix-socket control.sock "http://localhost/$1"
}

# shows PATH PATTERN
shows() {
	page "$1" >page.err && grep -qE "$2" page.err
}

# is_active NAME: the supervisor has seen it in the last minute.
is_active() {
	logbroker clients --summary | grep -E " [1-5]?[0-9]s $1$" >/dev/null
}

# follow_over_http NAME OFFSET: waits at this offset of t, with a new connection for each request.
follow_over_http() {
	trap 'kill $! 2>/dev/null || :; exit' TERM
	while :; do
		curl -so /dev/null --noproxy '*' "$url/t/0?offset=$2&live=long-poll&timeout=3600&reader=$1" &
		wait $! || :
	done
}

# establish NAME COMMAND...: starts a follower, and lets five minutes pass.
establish() {
	"${@:2}" &
	follower=$!
	await is_active "$1"
	pass_time 301
	await is_active "$1"
}

is_unlisted_a_minute_later() {
	pass_time 61
	logbroker clients --summary >summary.err && ! grep -qF "$1" summary.err
}

# end_follower NAME: it has no lag, so it leaves the list.
end_follower() {
	kill "$follower"
	wait "$follower" || :
	await is_unlisted_a_minute_later "$1"
}

# expect_gone NAME LAG
expect_gone() {
	await shows status "^NOTICE +follower $1 is gone and has been silent for .*, with $2 unread records? in t$"
	grep -q '^NOTICE  *gone followers: .* check whether each still runs, and read its log' page.err
	await shows status.json "\"gone_followers\":\[\{\"topic\":\"t\",\"reader\":\"$1\",\"lag\":$2,"
	await shows metrics "^logbroker_gone_follower_lag_records\{topic=\"t\",reader=\"$1\"\} $2$"
	logbroker clients --summary | grep -E "^t +$2 +0 of 1 .* $1 \(gone\)$" >/dev/null
}

expect_no_alarm() {
	await shows metrics '^logbroker_gone_followers 0$'
}

# write_file LINE...
write_file() {
	mkdir -p data
	printf '%s\n' "$@" >$file
}

a_follower_that_died_without_a_lag_is_named_through_a_reload_a_restart_and_a_crash() {
	start
	establish mailer follow_over_http mailer 0
	end_follower mailer
	expect_no_alarm
	logbroker produce t <<<one
	expect_gone mailer 1
	await logbroker status --check >check.err	# the workers' heartbeats are old after the step of the clock
	logbroker reload >reload.err
	logbroker produce t <<<two
	expect_gone mailer 2
	stop_broker
	start
	expect_gone mailer 2
	logbroker clients -o json | grep -q '"connection":null,"protocol":null,"address":null,.*"position":0,'
	kill_broker
	start
	logbroker produce t <<<three
	expect_gone mailer 3
	curl -fsSo /dev/null --noproxy '*' "$url/t/0?offset=3&reader=mailer"
	expect_no_alarm
	stop_broker
}

is_reporting() {
	logbroker clients --summary | grep -E " 0s [^ ]*$1$" >/dev/null
}

# The tool reports at its start, and then by its own clock. So it starts again after each step of the broker's clock.
the_tools_follower_is_remembered_and_its_job_is_not() {
	start
	for _ in {0..7}; do
		pass_time 45
		logbroker consume --checkpoint job t >records 2>job.err
		logbroker follow --checkpoint mailer t >records 2>mailer.err &
		await is_reporting mailer
		kill $!
		wait $!
	done
	await is_unlisted_a_minute_later mailer
	stop_broker
	start
	logbroker produce t <<<one
	expect_gone '[^ "]*mailer' 1
	shows metrics '^logbroker_gone_followers 1$'
	stop_broker
}

# The follower has waited for longer than a name is kept.
an_idle_follower_causes_no_writes_and_has_a_minute_to_return_after_a_crash() {
	local before
	start
	establish mailer follow_over_http mailer 0
	await test -s $file
	before=$(stat -c '%i %y' $file)
	pass_time $((8 * 86400))
	await is_active mailer
	kill_broker
	kill "$follower"
	start
	logbroker produce t <<<one
	expect_no_alarm
	stop_broker
	[ "$(stat -c '%i %y' $file)" = "$before" ]
	start
	pass_time 61
	expect_gone mailer 1
	stop_broker
}

positions_are_saved_every_ten_minutes_and_at_a_stop() {
	write_file 't 0 mailer 0 0'
	start
	logbroker produce t <<<one
	follow_over_http mailer 1 &
	follower=$!
	await is_active mailer
	pass_time 30
	await is_active mailer
	[ "$(<$file)" = 't 0 mailer 0 0' ]
	pass_time 600
	await is_active mailer
	await grep -qx 't 0 mailer 1 0' $file
	kill "$follower"
	wait "$follower" || :
	logbroker produce t <<<two
	curl -fsSo /dev/null --noproxy '*' "$url/t/0?offset=2&reader=mailer"
	stop_broker
	[ "$(<$file)" = 't 0 mailer 2 0' ]
}

a_job_raises_no_alarm_and_leaves_no_file() {
	start
	for _ in 1 2; do
		curl -fsSo /dev/null --noproxy '*' "$url/t/0?offset=0&reader=nightly"
		await is_active nightly
		logbroker produce t <<<record
		pass_time 3600
	done
	expect_no_alarm
	stop_broker
	[ ! -e $file ]
}

forget_retires_names_for_good() {
	write_file "t 0 test-1 0 $EPOCHSECONDS" "u 0 test-1 0 0" 't 0 test-2 0 0' 't 0 a"&[b]%41 0 0'
	start
	[ "$(logbroker clients --forget 'test-*' t)" = $'forgot test-1 in t\nforgot test-2 in t' ]
	[ "$(logbroker clients --forget 'a"&[b]%41' -o json)" = '{"done":true,"forgotten":[{"topic":"t","reader":"a\"&[b]%41"}]}' ]
	has_status 3 logbroker clients --forget test-2 2>forget.err
	grep -q 'no reader has this name' forget.err
	has_status 3 logbroker clients --forget test-1 typo 2>forget.err
	has_status 2 logbroker clients --forget '' 2>forget.err
	has_status 2 logbroker clients --forget x --summary 2>forget.err
	stop_broker
	[ "$(<$file)" = 'u 0 test-1 0 0' ]
	start
	logbroker clients --forget '*' >forget.err
	await test ! -e $file
	stop_broker
}

without_show_readers_the_pages_name_only_the_topic() {
	write_file "t 0 secret-1 0 $EPOCHSECONDS" "t 0 secret-2 0 $EPOCHSECONDS"
	broker_keys='' start
	logbroker produce t <<<one
	await shows metrics '^logbroker_gone_followers 2$'
	[ "$(grep '^logbroker_gone_follower_lag' page.err)" = 'logbroker_gone_follower_lag_records{topic="t",reader=""} 1' ]
	shows status 'a follower is gone and has been silent for .* in t$'
	page '{metrics,status,status.json,history.json}' >page.err
	has_status 1 grep -q secret page.err
	stop_broker
}

# The valid position is beyond the end, as after a restore.
a_damaged_file_gives_its_valid_lines() {
	write_file 't 0 cut' 't -1 a 0 0' 't 0 b 99999999999999999999 0' $'t 0 \e[2J 0 0' "t 0 $(printf %0999d 0) 0 0" \
	    't 1 c 0 0' 'removed 0 d 0 0' 't 0 mailer 500 9000000000000000000'
	start
	grep -q 'followers.seen in data_dir is damaged' broker.err
	logbroker produce t <<<one
	expect_gone mailer 1
	stop_broker
	[[ $(<$file) =~ ^'t 0 mailer 0 '[0-9]{10}$ ]]
}

a_failed_save_keeps_the_old_file_and_is_repeated() {
	write_file 't 0 a 0 0' 't 0 b 0 0'
	mkdir $file.tmp
	start
	logbroker clients --forget a >forget.err
	await eval "pass_time 5; logbroker status >status.err; grep -q 'cannot write followers.seen' broker.err"
	grep -q ' a ' $file
	rmdir $file.tmp
	await eval "pass_time 61; logbroker status >status.err; ! grep -q ' a ' $file"
	stop_broker
	[ "$(grep -c 'cannot write followers.seen' broker.err)" -eq 1 ]
}

verify_backup_and_restore_accept_the_file() {
	write_file 't 0 mailer 0 0'
	cp $file $file.tmp
	start
	logbroker produce t <<<one
	logbroker backup copy >tool.err 2>&1
	stop_broker
	{
		logbroker verify data
		logbroker restore copy restored
		logbroker verify restored
	} >>tool.err 2>&1
	has_status 1 grep -q followers tool.err
}

echo "Running suite(s): followers"
check a_follower_that_died_without_a_lag_is_named_through_a_reload_a_restart_and_a_crash
check the_tools_follower_is_remembered_and_its_job_is_not
check an_idle_follower_causes_no_writes_and_has_a_minute_to_return_after_a_crash
check positions_are_saved_every_ten_minutes_and_at_a_stop
check a_job_raises_no_alarm_and_leaves_no_file
check forget_retires_names_for_good
check without_show_readers_the_pages_name_only_the_topic
check a_damaged_file_gives_its_valid_lines
check a_failed_save_keeps_the_old_file_and_is_repeated
check verify_backup_and_restore_accept_the_file
finish
