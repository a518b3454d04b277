# shellcheck shell=bash
# Tests of logbroker-journal.service.

extract_cursors() {
	grep -oP '"__CURSOR" *: *"\K[^"]+'
}

has_shipped() {
	logbroker consume journal >shipped && grep -q "$1" shipped
}

# The topic must equal the journal, up to an entry that this test adds.
each_journal_entry_is_shipped_once() {
	local mark=mark-$SRANDOM
	logger "$mark"
	await has_shipped "$mark"
	journalctl -o json --output-fields=MESSAGE | extract_cursors >cursors
	head -n "$(wc -l <shipped)" cursors | diff - <(extract_cursors <shipped)
	echo "$(wc -l <shipped) entries, each once"
}

the_journal_unit_ships_the_whole_journal() {
	printf '[topic journal]\nallow_read = 127.0.0.1\n' >>/etc/logbroker/broker.ini
	systemctl reload logbroker
	systemctl enable --now logbroker-journal
	each_journal_entry_is_shipped_once
}

the_journal_unit_resumes_after_a_stop_and_a_kill() {
	systemctl stop logbroker-journal
	seq 100 | logger
	systemctl start logbroker-journal
	each_journal_entry_is_shipped_once
	seq 300 | logger &
	systemctl kill -s KILL logbroker-journal
	wait $!
	each_journal_entry_is_shipped_once
}

# After a power cut, the topic may have entries that the journal has lost.
the_journal_unit_resumes_after_a_power_cut() {
	journalctl -o json --output-fields=MESSAGE | extract_cursors | sort >cursors
	logger after-the-power-cut
	await has_shipped after-the-power-cut
	extract_cursors <shipped | sort >shipped-cursors
	expect '^$' uniq -d shipped-cursors
	expect '^$' comm -23 cursors shipped-cursors
}
