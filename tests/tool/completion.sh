#!/bin/bash
# Shell completion: types into an interactive bash and zsh on a terminal, and reads the line after Tab.
# shellcheck disable=SC2317 # check calls the functions
set -u
srcdir=$(realpath "${srcdir:-.}")
# shellcheck source=tests/kit/shell.sh
. "$srcdir/tests/kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$srcdir/tests/kit/skip.sh"
export SCRIPTS=$srcdir/etc/completion LOGBROKER_ADDR=unix:/nonexistent
topics=$'orders = 1\nclicks = 2'

# Ctrl-T writes the line to the pipe "lines" and clears it.
start_shell() {
	cat >.bashrc <<-'END'
		for file in "$SCRIPTS"/bash/*; do . "$file"; done
		bind -x '"\C-t": printf "%s\n" "$READLINE_LINE" >lines; READLINE_LINE='
		PS1='prompt> '
	END
	cat >.zshrc <<-'END'
		fpath=($SCRIPTS/zsh ${(M)fpath:#*/(functions|Completion|Base|Unix|Zsh)})
		autoload compinit && compinit -uD
		report() { print -r -- $BUFFER >lines; BUFFER= }
		zle -N report && bindkey -e '^T' report
		PS1='prompt> '
	END
	mkfifo keys lines
	exec 4<>keys 5<>lines
	HOME=$PWD ZDOTDIR=$PWD TERM=xterm SHELL=/bin/sh script -qc "exec $1" /dev/null <&4 >screen.err &
	terminal=$!
	await grep -qs 'prompt>' screen.err
}

# tab_adds TYPED ADDED. Tries again, because a loaded machine can miss the time limit for topics.
tab_adds() {
	local line
	for _ in {1..60}; do
		printf '%s\t\024' "$1" >&4
		IFS= read -r -t 120 line <&5 || break
		[ "${line% }" != "$1$2" ] || return 0
	done
	echo "'$1' became '$line', not '$1$2'"
	return 1
}

tab_completes_in() {
	local typed added
	start_broker
	touch 'my file'
	ln -s "$build/logbroker" .
	HERE=$address start_shell "$1"
	while IFS='|' read -r typed added; do
		tab_adds "$typed" "$added"
	done <<-END
		logbroker cons|ume
		~/logbroker --timeout 5 resta|rt-worker
		logbroker consume --on|-gap
		logbroker consume --exec-a|ll
		logbroker follow --allow|-pipe
		logbroker produce --on|-bad-record
		logbroker produce --fro|
		logbroker produce --ex|pect
		logbroker produce --expect 4 orders/|0
		logbroker produce -a f|orced
		logbroker consume --from=e|arliest
		logbroker consume --checkpoint=my|\\ file
		logbroker -b unix:my|\\ file
		logbroker produce orders my|\\ file
		logbroker consume orders > my|\\ file
		logbroker consume my|
		logbroker  consume -n 5 or|ders
		logbroker consume 'or|ders'
		logbroker consume orders/|0
		logbroker -b $address topics orders cl|icks
		logbroker bench -b "\$HERE" fetch or|ders
		logbroker tail -b \${HERE} or|ders
		logbroker -b unix:/nonexistent tail or|
		logbroker produce -k "\$(touch ran)" or|ders
		logsupervisor --d|ev
		logsupervisor --dev --j|son
		logsupervisor -tf my|\\ file
		logsupervisor --dev my|
	END
	[ ! -e ran ]
	echo 'exit 0' >&4
	wait "$terminal"
	stop_broker
}

# offers CANDIDATES WORD...
offers() {
	[ "$(logbroker --complete "${@:2}" 2>&1 | cut -f1 | xargs)" = "$1" ]
}

the_modes_are_those_of_bench() {
	offers "$(logbroker bench wrong t 2>&1 | sed -n 's/,//g; s/ or / /; s/.*must be //p' || :)" bench ''
}

a_stopped_broker_delays_only_briefly() {
	start_broker
	signal_broker STOP
	await timeout 2 logbroker --complete consume '' >output 2>&1
	[ ! -s output ]
	kill_broker
}

echo "Running suite(s): completion"
check tab_completes_in bash
if command -v zsh >/dev/null; then
	check tab_completes_in 'zsh -d'
else
	skip "no zsh" "tab_completes_in zsh"
fi
check offers 'text json jsonl' -o ''
check offers 'text json jsonl prometheus' topics -o ''
check offers 'earliest latest checkpoint' follow --from ''
check offers 'fail skip' produce --on-bad-record ''
check offers off produce --timeout ''
check offers produce help pro
check offers 'end never' follow --to ''
check offers 'fail earliest latest' tail --on-gap ''
check offers 'lines nul len32 jsonl none' produce --framing ''
check offers 'lines nul len32 none' dump --framing ''
check offers 'crc32c plain' dump --format ''
check offers :files restore a ''
check offers :files dump -- -
check offers '' consume --since ''
check offers '' consume ''
check offers '' wrong ''
check the_modes_are_those_of_bench
check a_stopped_broker_delays_only_briefly
finish
