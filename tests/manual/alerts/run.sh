#!/bin/bash
# Tests the alert rules and the dashboard with promtool, with Prometheus and against a broker's /metrics.
# Start it in the build directory.
set -u
top=$(cd "$(dirname "$0")/../../.." && pwd)
# shellcheck source=tests/kit/shell.sh
. "$top/tests/kit/shell.sh"
# shellcheck source=tests/kit/wallclock.sh
. "$top/tests/kit/wallclock.sh"
# shellcheck source=tests/manual/alerts/manual.sh
. "$top/tests/manual/alerts/manual.sh"
rules=$top/etc/prometheus-alerts.yml
dashboard=$top/etc/grafana-dashboard.json
cases=$top/tests/manual/alerts/cases.sh
metrics=$scratch/metrics

# print_case SEVERITY ALERT STEPS SENTENCE [SERIES VALUES]...: see cases.sh.
print_case() {
	local target='job="logbroker",instance="a"' steps=$3 expected='' series
	[ "$1" = none ] || expected="{labels: '{alertname=\"Logbroker$2\",severity=\"$1\"}', value: 1}"
	cat <<-END
	- interval: ${step}m
	  promql_expr_test:
	  - expr: 'count by (alertname, severity) (count_over_time(ALERTS{alertstate="firing"}[2d])) # $2: $4'
	    eval_time: $((steps * step))m
	    exp_samples: [$expected]
	  input_series:
	END
	shift 4
	[ "$1" = up ] || set -- up "1x$steps" "$@"
	while [ $# -gt 0 ]; do
		series=$1
		[[ $series == *'{'* ]] || series+='{}'
		echo "  - {series: '${series/\{/\{$target,}', values: '$2'}"
		# A reader is connected, unless the case writes braces after this name.
		[ "$1" != logbroker_partition_reader_lag_records ] ||
		    echo "  - {series: 'logbroker_partition_connected_lag_records{$target}', values: '$2'}"
		shift 2
	done
}

pages() { print_case critical "$@"; }
warns() { print_case warning "$@"; }
quiet() { print_case none "$@"; }

# repeat COUNT VALUES
repeat() {
	seq "$1" | sed "s/.*/$2/" | paste -sd ' '
}

# every VALUE EVALUATION: sends the following cases to a file with these intervals, in minutes.
every() {
	step=$1
	exec >"cases-$1-$2.yml"
	printf 'rule_files: [rules.yml]\nevaluation_interval: %sm\ntests:\n' "$2"
}

alerts_fire_only_for_their_faults() {
	cp "$rules" rules.yml
	(
		every 1 1
		# shellcheck source=tests/manual/alerts/cases.sh
		. "$cases"
	)
	promtool test rules cases-*.yml
}

each_alert_has_both_cases_and_an_explanation() {
	sed -n 's/.*- alert: //p' "$rules" | sort >alerts
	awk '/^(pages|warns) / { print "Logbroker" $2 }' "$cases" | sort -u | diff alerts -
	awk '/^quiet / { print "Logbroker" $2 }' "$cases" | sort -u | diff alerts -
	awk '/- alert: / { alert = $3 } /^ +description: / { print alert }' "$rules" | sort | diff alerts -
}

# expect_advice OP DESCRIPTION
expect_advice() {
	cat >advice.yml <<-END
	rule_files: [$rules]
	tests:
	- interval: 1m
	  input_series: [{series: 'logbroker_storage_errors_total{op="$1",instance="a"}', values: 0 1 1}]
	  alert_rule_test:
	  - alertname: LogbrokerStorageErrors
	    eval_time: 2m
	    exp_alerts:
	    - exp_labels: {op: $1, instance: a, severity: warning}
	      exp_annotations: {summary: A storage operation ($1) failed on a, description: '$2'}
	END
	promtool test rules advice.yml
}

storage_errors_advise_verify_only_where_data_may_be_damaged() {
	expect_advice write 'Run "logbroker status" and read the journal. The usual cause is a full disk.'
	expect_advice read 'Read the journal and run "logbroker verify" on the data directory.'
}

dashboard_queries_parse() {
	jq '[.panels[].targets[].expr | gsub("\\$__rate_interval"; "1m")] | to_entries |
	    {groups: [{name: "dashboard", rules: map({record: "query\(.key)", expr: .value})}]}' "$dashboard" >queries.yml
	promtool check rules queries.yml
}

# Leaves the file $metrics for the later checks.
broker_and_tool_write_valid_metrics() {
	printf '[broker]\nlisten = 127.0.0.1:0\nhttp = 127.0.0.1:0\ncontrol = %s\ndata_dir = %s\nworkers = 2\n' \
	    "$PWD/control.sock" "$PWD/data" >broker.ini
	printf 'show_readers = yes\nmax_backup_age = 5min\n[topics]\nt = 2\n[gateway]\nlisten = 127.0.0.1:0\n' >>broker.ini
	mkdir data
	echo "t 1 dead\"\\ 0 $EPOCHSECONDS" >data/followers.seen
	pass_time 0
	supervisor_with_fake_clock -f broker.ini 2>broker.err &
	broker=$!
	await grep -qs '^gateway:' broker.err
	local address name=$'a "b"\n\\\xff'
	address=$(sed -n 's/^ready: listen=\([^ ]*\).*/\1/p' broker.err)
	logbroker -b "$address" produce t/1 <<<unread
	for _ in {0..6}; do
		pass_time 50
		await curl -fso /dev/null --noproxy '*' -H 'Logbroker-Reader-Ends: no' \
		    "http://$(sed -n 's/^gateway: address=\([^ ]*\).*/\1/p' broker.err)/topics/t/records?reader=a&limit=1"
		logbroker clients >clients.err
	done
	curl -fsS --noproxy '*' --unix-socket control.sock -X POST 'http://localhost/backup?copied_bytes=1&total_bytes=2'
	curl -fsS --noproxy '*' -o "$metrics" "http://$(sed -n 's/^ready:.* http=\([^ ]*\).*/\1/p' broker.err)/metrics"
	printf 'logbroker checkpoint 1\ntopic t\npartition 0 0\npartition 1 0\nend\n' | tee plain >"$name"
	sed 's/^partition 1 0/partition 1 9/' plain >beyond
	has_status 3 logbroker -b "$address" topics -o prometheus --checkpoint plain --checkpoint "$name" --checkpoint beyond \
	    >>"$metrics" 2>report.err
	stop_broker
	promtool check metrics <"$metrics"
}

# expect_mailer PARTITIONS IDLE LAG [ALERT START END]...: the first three have a value for each minute, as in cases.sh.
# In 20 minutes, only these alerts fire, each as one series and at every evaluation from minute START until minute END.
# Another consumer, and the mailer of another broker, stay healthy.
expect_mailer() {
	local topic='instance="127.0.0.1:9093",topic="orders"' counts='' starts='' labels
	print_manual_rules mailer >manual.yml
	cat >mailer.yml <<-END
	rule_files: [manual.yml]
	evaluation_interval: 15s
	tests:
	- interval: 1m
	  input_series:
	  - {series: 'logbroker_partition_failed{$topic,partition="0"}', values: 0x20}
	  - {series: 'logbroker_partition_failed{$topic,partition="1"}', values: 0x20}
	  - {series: 'logbroker_partition_failed{instance="b",topic="orders",partition="0"}', values: 0x20}
	  - {series: 'logbroker_reader_partitions{instance="b",topic="orders",reader="mailer"}', values: 1x20}
	  - {series: 'logbroker_reader_idle_seconds{instance="b",topic="orders",reader="mailer"}', values: 0x20}
	  - {series: 'logbroker_reader_partitions{$topic,reader="other"}', values: 2x20}
	  - {series: 'logbroker_reader_idle_seconds{$topic,reader="other"}', values: 0x20}
	  - {series: 'logbroker_reader_partitions{$topic,reader="mailer"}', values: $1}
	  - {series: 'logbroker_reader_idle_seconds{$topic,reader="mailer"}', values: $2}
	  - {series: 'logbroker_reader_lag_records{$topic,reader="mailer"}', values: $3}
	END
	while shift 3 && [ $# -gt 0 ]; do
		labels="labels: '{alertname=\"Mailer$1\"}'"
		starts+="{$labels, value: $(($2 * 60))},"
		counts+="{$labels, value: $((($3 - $2) * 4))},"
	done
	cat >>mailer.yml <<-END
	  promql_expr_test:
	  - expr: max by (alertname) (min_over_time(timestamp(ALERTS{alertstate="firing"})[1h:15s]))
	    eval_time: 19m45s
	    exp_samples: [$starts]
	  - expr: max by (alertname) (count_over_time(ALERTS{alertstate="firing"}[1h]))
	    eval_time: 19m45s
	    exp_samples: [$counts]
	END
	promtool test rules mailer.yml
}

# The share is gone after six minutes. In the second case, the broker also restarts, and the share works again at minute 18.
the_alert_for_a_hung_share_has_no_gap() {
	expect_mailer '2x5 1x14' 0+60x20 0+10x20 HungOrAbsent 5 20
	expect_mailer '2x5 1x3 stale 1x6 2x2' '0+60x9 stale 0x9' '0+10x9 stale 0x9' HungOrAbsent 5 18
}

a_late_consumer_that_dies_always_has_an_alert() {
	expect_mailer '2x15 stale' '0x15 stale' '9000x15 stale' Late 5 20 HungOrAbsent 19 20
}

a_late_consumer_is_reported_although_its_row_comes_and_goes() {
	expect_mailer "$(repeat 10 '2 stale')" "$(repeat 10 '30 stale')" "$(repeat 10 '20000 stale')" Late 5 20
}

a_consumer_that_never_ran_is_absent() {
	expect_mailer _x20 _x20 _x20 HungOrAbsent 3 20
}

a_restart_or_a_long_linger_raises_no_alert() {
	expect_mailer '2x5 stale _ 2x12' '0x5 stale _ 0x12' '0x5 stale _ 9000 0x11'
	expect_mailer 2x20 '0+60x4 0+60x4 0+60x4 0+60x4' 100x20
}

# The cron job publishes nothing for twenty minutes, as if the consumer had never run. Two other jobs have reports.
the_manuals_rules_notice_a_missing_report() {
	local lag=logbroker_checkpoint_lag_seconds
	print_manual_rules jobs >manual.yml
	cat >missing.yml <<-END
	rule_files: [manual.yml]
	tests:
	- interval: 1m
	  input_series:
	  - {series: '$lag{topic="events",instance="localhost:9100",checkpoint="/srv/job/pos"}', values: _x20 0x20}
	  - {series: '$lag{topic="events",instance="localhost:9100",checkpoint="other"}', values: 0x40}
	  - {series: '$lag{topic="events",instance="b",checkpoint="/srv/job/pos"}', values: 0x40}
	  alert_rule_test:
	  - {alertname: EventsJobUnknown, eval_time: 5m}
	  - alertname: EventsJobUnknown
	    eval_time: 15m
	    exp_alerts: [exp_labels: {topic: events, instance: "localhost:9100", checkpoint: /srv/job/pos, severity: warning}]
	  - {alertname: EventsJobUnknown, eval_time: 35m}
	END
	promtool test rules missing.yml
}

# Serves the directory www as node_exporter would. Prometheus gets the shipped rules and those of the manual.
start_prometheus() {
	local host=${address%:*}
	python3 -m http.server -b "$host" -d www 9100 >exporter.err 2>&1 &
	print_manual_rules jobs >manual.yml
	cat >prometheus.yml <<-END
	global: {scrape_interval: 1s, evaluation_interval: 200ms}
	rule_files: [$rules, manual.yml]
	scrape_configs: [{job_name: node, metrics_path: /lag.txt, static_configs: [{targets: ["$host:9100"]}]}]
	END
	prometheus --config.file prometheus.yml --storage.tsdb.path tsdb --web.listen-address "$host:9090" 2>prometheus.err &
}

# firing_alerts_are 'ALERT:CHECKPOINT ...'
firing_alerts_are() {
	[ "$(curl -fs --noproxy '*' "http://${address%:*}:9090/api/v1/alerts" |
	    jq -r '[.data.alerts[] | select(.state == "firing").labels | "\(.alertname):\(.checkpoint)"] | sort | join(" ")')" \
	    = "$1" ]
}

# write_each_minute FIRST LAST: appends one record a minute, lets the job "running" read them, and writes the lag metrics.
write_each_minute() {
	local minute
	for ((minute = $1; minute <= $2; minute++)); do
		shift_clock $((minute * 60))
		logbroker produce events <<<"$minute"
	done
	logbroker consume --checkpoint running events >/dev/null
	logbroker topics -o prometheus --checkpoint stopped --checkpoint running --checkpoint idle >lag.tmp
	[ "$(grep -c '^logbroker_checkpoint_lag_seconds' lag.tmp)" -eq 3 ]
	mv lag.tmp www/lag.txt
}

prometheus_alerts_for_a_stopped_job_and_not_for_a_quiet_topic() {
	local address=''
	mkdir www
	shift_clock 0
	topics=$'events = 1\nquiet = 1' start_broker
	start_prometheus
	echo first | logbroker produce events
	echo only | logbroker produce quiet
	logbroker consume --checkpoint stopped events >/dev/null
	logbroker consume --checkpoint idle quiet >/dev/null
	write_each_minute 1 $((24 * 60))
	await firing_alerts_are EventsJobLate:stopped
	write_each_minute $((24 * 60 + 1)) $((25 * 60 + 2))
	await firing_alerts_are 'EventsJobLate:stopped LogbrokerJobLate:stopped'
	logbroker consume --checkpoint stopped events >/dev/null
	write_each_minute $((25 * 60 + 3)) $((25 * 60 + 3))
	await firing_alerts_are ''
	stop_broker
}

# is_waiting NAME
is_waiting() {
	logbroker clients --summary -o json | jq -e "any(.reader == \"$1\" and .idle_seconds == 0)" >/dev/null
}

is_unlisted_a_minute_later() {
	pass_time 61
	logbroker clients --summary -o json | jq -e "all(.reader != \"$1\")" >/dev/null
}

# follower_alerts_are 'STATE: SUMMARY'...: those of $alert.
follower_alerts_are() {
	curl -fs --noproxy '*' "http://${address%:*}:9090/api/v1/alerts" |
	    jq -r --arg name "$alert" '.data.alerts[] | select(.labels.alertname == $name) | "\(.state): \(.annotations.summary)"' |
	    sort >alerts.err && [ "$(<alerts.err)" = "$(printf '%s\n' "$@")" ]
}

supervisor_with_pages() {
	sed -i "s/^http = off/http = ${address%:*}:9093/" broker.ini
	supervisor_with_fake_clock "$@"
}

# The broker's clocks are fake, but that of Prometheus is not. So the rule $alert waits for 2 seconds instead of minutes.
start_broker_and_prometheus() {
	pass_time 0
	topics=$'orders = 2\n[gateway]\nlisten = 127.0.0.1:0' broker_keys='show_readers = yes' supervisor=supervisor_with_pages \
	    start_broker
	await grep -q '^gateway:' broker.err
	url=http://$(grep -oP '^gateway: address=\K\S+' broker.err)/topics/orders host=${address%:*}
	sed "/alert: $alert/,/for:/ s/for: .*/for: 2s/" "$rules" >rules.yml
	cat >prometheus.yml <<-END
	global: {scrape_interval: 1s, evaluation_interval: 200ms}
	rule_files: [rules.yml]
	scrape_configs: [{job_name: logbroker, static_configs: [{targets: ["$host:9093"]}]}]
	END
	prometheus --config.file prometheus.yml --storage.tsdb.path tsdb --web.listen-address "$host:9090" 2>prometheus.err &
	export PYTHONPATH=$top/client/python
}

prometheus_alerts_for_a_dead_follower_and_not_for_a_nightly_job() {
	local address='' alert=LogbrokerFollowerGone url host follower
	start_broker_and_prometheus
	python3 -B "$top/tests/manual/alerts/programs/consumer.py" "$url" mailer quick 0 1 2>mailer.err &
	follower=$!
	for _ in {1..45}; do
		await is_waiting mailer
		pass_time 8
	done
	await is_waiting mailer
	kill $follower
	await is_unlisted_a_minute_later mailer
	seq 5 | logbroker produce orders/0
	python3 -Bc 'import logbroker, sys; logbroker.Topic(sys.argv[1]).consumer("nightly", until="now").run(id)' "$url" 2>job.err
	seq 2 | logbroker produce orders/0
	logbroker clients | grep nightly >job.err	# the supervisor must see it before the clock steps
	await eval 'pass_time 61; logbroker clients --summary | grep "nightly (gone)" >/dev/null'
	await follower_alerts_are "firing: mailer is gone, with 7 unread records in orders on $host:9093"
	logbroker clients --forget mailer >forget.err
	await follower_alerts_are ''
	stop_broker
}

# run_until_crash NAME: a consumer that exits at the record "crash".
run_until_crash() {
	has_status 1 python3 -B "$top/tests/manual/alerts/programs/consumer.py" "$url" "$1" crashing 0 1 2>"$1.err"
	logbroker clients >clients.err	# the supervisor must see it before the clock steps
}

has_both_series() {
	[ "$(curl -fs --noproxy '*' "http://$host:9093/metrics" | grep -c ^logbroker_stuck_follower_lag_records)" -eq 2 ]
}

# The broker's last 300 seconds are a whole period of the slow loop. Its series has no gap, so the rule's real delay would pass too.
prometheus_alerts_for_restarts_every_10_and_every_300_seconds() {
	local address='' alert=LogbrokerReaderStuck url host second
	start_broker_and_prometheus
	logbroker produce orders/0 <<<crash
	for ((second = 0; second <= 700; second += 10)); do
		run_until_crash every-10
		[ $((second % 300)) -ne 0 ] || run_until_crash every-300
		[ $second -lt 400 ] || has_both_series
		pass_time 10
	done
	await follower_alerts_are "firing: every-"{10,300}" does not move, with 1 unread records in orders on $host:9093"
	logbroker seek --checkpoint every-10 orders/0 --to 1 --apply >seek.err 2>&1
	python3 -B "$top/tests/manual/alerts/programs/consumer.py" "$url" every-10 crashing 0 1 2>every-10.err &
	await follower_alerts_are "firing: every-300 does not move, with 1 unread records in orders on $host:9093"
	stop_broker
}

# require PATTERN: a line of /metrics begins with it.
require() {
	grep -qE "^$1" "$metrics" || { echo "error: /metrics has no line that matches $1"; return 1; }
}

# Prints the labels in the groupings, annotations and legends of its input, except those that Prometheus adds.
list_labels() {
	grep -oP '\b(by|without|on|ignoring) *\(\K[^)]*|[$]labels\.\K\w+|\{\{ *\K\w+(?= *\}\})' |
	    tr -s ', ' '\n' | grep -vxE 'job|instance'
}

# Reads one query per line, with its annotations or legend. Each label must belong to the query's first metric.
require_names() {
	local query selector matcher label selectors
	while read -r query; do
		mapfile -t selectors < <(grep -oP '\b(logbroker_\w+|up(?=\{))(\{.*?\})?' <<<"$query")
		[ ${#selectors[@]} -gt 0 ] || { echo "error: no known metric in $query"; return 1; }
		for selector in "${selectors[@]}"; do
			[[ $selector == up* ]] || require "${selector%%\{*}[{ ]"
			while read -r matcher; do
				require "${selector%%\{*}[{](.*,)?${matcher/!=/=}"
			done < <(grep -oP '\b(?!(job|instance)=)\w+ *[!=~]+ *".*?"' <<<"$selector" || :)
		done
		for label in $(list_labels <<<"$query" || :); do
			require "${selectors[0]%%\{*}[{](.*,)?$label="
		done
	done
}

rules_use_only_real_names() {
	awk '/- alert:/ { if (seen++) print "" } seen && !/^ *#/ { printf "%s", $0 } END { print "" }' "$rules" | require_names
}

dashboard_uses_only_real_names() {
	jq -r '.panels[].targets[] | "\(.expr) \(.legendFormat)"' "$dashboard" | require_names
}

"$top/tests/manual/alerts/fetch.sh" promtool || exit
"$top/tests/manual/alerts/fetch.sh" prometheus || exit
PATH=$PATH:${XDG_CACHE_HOME:-$HOME/.cache}/logbroker
check alerts_fire_only_for_their_faults
check each_alert_has_both_cases_and_an_explanation
check storage_errors_advise_verify_only_where_data_may_be_damaged
check dashboard_queries_parse
check broker_and_tool_write_valid_metrics
check the_alert_for_a_hung_share_has_no_gap
check a_late_consumer_that_dies_always_has_an_alert
check a_late_consumer_is_reported_although_its_row_comes_and_goes
check a_consumer_that_never_ran_is_absent
check a_restart_or_a_long_linger_raises_no_alert
check the_manuals_rules_notice_a_missing_report
check prometheus_alerts_for_a_stopped_job_and_not_for_a_quiet_topic
check prometheus_alerts_for_a_dead_follower_and_not_for_a_nightly_job
check prometheus_alerts_for_restarts_every_10_and_every_300_seconds
check rules_use_only_real_names
check dashboard_uses_only_real_names
finish
