# shellcheck shell=bash
# The row scrape: what the names of readers add to /metrics while the roster is full. Sourced by goals.sh.

scrape_url() {
	sed -n 's|^ready:.* http=\([^ ]*\).*|http://\1/metrics|p' broker.log
}

# scrape_full_roster TOPICS [KEY=VALUE]: 2,100 names each read 64 partitions, which belong to that many topics.
scrape_full_roster() {
	local status=0
	printf '%s\n' '[broker]' {listen,http}=127.0.0.1:0 control=control.sock data_dir=data "${@:2}" \
	    '[gateway]' "listen=unix:$PWD/gateway.sock" '[log]' visibility=written '[topics]' >broker.ini
	seq -f "t%g=$((64 / $1))" "$1" >>broker.ini
	: >broker.log
	start_broker
	seq -f "url=http://localhost/topics/t[1-$1]/records?offset=-1&reader=consumer-%g" 2100 |
	    curl -fsS --noproxy '*' --unix-socket gateway.sock -K - >/dev/null
	for _ in 1 2 3; do
		curl -fsS --noproxy '*' -o metrics -w 'scrape_s %{time_total}\n' "$(scrape_url)"
		sleep 1 # the supervisor caches a page for up to this time
	done | sort -gk 2 | sed -n 2p
	logbroker clients 2>/dev/null >rows || status=$?
	[[ $status -eq 7 && $(wc -l <rows) -gt 128000 ]] || fail 'the roster was not full; its rows last only a minute'
	[[ $# -eq 1 || $(grep -c ^logbroker_reader_lag metrics) -eq 500 ]] || fail 'the metrics do not have 500 readers'
	discard_broker
}

scrape_without_names() {
	broker_build=${before_build:-${build:?}} scrape_full_roster "$1"
}

row_scrape() {
	local topics
	need curl
	for topics in 1 8; do
		alternate "scrape_without_names $topics" "scrape_full_roster $topics show_readers=yes"
		title "/metrics with a full roster: 2,000 names, 64 partitions, topics: $topics"
		figure scrape_s ms 0.001
		show 1 "${before_build:+before, }no names"
		show 2 'show_readers = yes' 1 "<=$(summarize 1 | awk '{ print int($1 + 50) }')"
	done
}
