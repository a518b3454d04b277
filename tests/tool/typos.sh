#!/bin/bash
# What the tool says about a mistyped command, and about lines that a consumer of JSON cannot parse.
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/kit/shell.sh
. "${srcdir:-.}/tests/kit/shell.sh"

# fails_with STATUS END_OF_MESSAGE ARGUMENT...
fails_with() {
	local status=0
	logbroker "${@:3}" 2>run.err </dev/null || status=$?
	[ $status -eq "$1" ]
	[[ $(<run.err) == *"$2" ]]
}

an_unknown_topic_gets_fitting_advice() {
	topics='events = 1' start_broker
	fails_with 3 "(known: events); to list the topics, run 'logbroker topics' without 'list'" topics list
	fails_with 3 "did you mean 'events'? Otherwise, to add it, edit [topics] in broker.ini and restart the broker" \
	    consume evnets
	fails_with 3 '(known: events); to add it, edit [topics] in broker.ini and restart the broker' topics orders
}

the_help_has_daily_verbs_before_repairs() {
	logbroker --help | sed -n 's/^\([A-Z][a-z]*\) .*[a-z]:$/\1/p; s/^  \(produce\|status\|repair\) .*/\1/p' >order
	[ "$(xargs <order)" = 'Write produce Watch status Back repair' ]
}

# warns MARKS BLANKS INPUT: the input gives these numbers of warnings, and is stored as it is.
warns() {
	topics='t = 1' start_broker
	printf '%b' "$3" >input
	logbroker produce t input 2>run.err
	[ "$(grep -c '^logbroker: input: .* byte order mark' run.err || :)" -eq "$1" ]
	[ "$(grep -c '^logbroker: input: a blank line' run.err || :)" -eq "$2" ]
	logbroker consume t | cmp - input
}

check fails_with 2 "no verb 'stauts' (did you mean 'status'?); logbroker -h lists them" stauts
check fails_with 2 "no verb 'prodcue' (did you mean 'produce'?); logbroker -h lists them" help prodcue
check fails_with 2 "no verb 'quit'; logbroker -h lists them" quit
check fails_with 2 "no option '--sinse' (did you mean '--since'?)" consume --sinse 1h t
check fails_with 2 "no option '--chekpoint=pos' (did you mean '--checkpoint'?)" follow --chekpoint=pos t
check fails_with 2 "no option '-since' (did you mean '--since'?)" consume -since 1h t
check fails_with 2 "no option '--acks' (did you mean '--ack'?)" produce --acks all t
check fails_with 2 "(did you mean 'restart-worker'?); logbroker -h lists them" restart
check fails_with 2 "no option '--sinse'" produce --sinse 1h t
check fails_with 2 "no option '--since' before the verb; put it after the verb" --since 1h consume t
check fails_with 2 'echo TEXT | logbroker produce audit' produce audit hello
check an_unknown_topic_gets_fitting_advice
check the_help_has_daily_verbs_before_repairs
check fails_with 2 '14:05 means today' follow -b ./none --since +1h t
check fails_with 2 '14:05 means today' consume -b ./none --since +1h --checkpoint pos t
check warns 0 1 '{"a":1}\n\n{"a":2}\n\n'
check warns 0 1 '\n{"a":1}\n'
check warns 1 1 '\xef\xbb\xbf{"a":1}\r\n\r\n\xef\xbb\xbf{"a":2}\r\n'
check warns 1 0 '{"a":1}\n\xef\xbb\xbf{"a":2}\n'
check warns 0 0 'text\n\n{"a":1}\n\n'
check warns 0 0 '{"a":1}\n {"a":2}\n'
check warns 0 0 '[ info ] text\n[\n'
finish
