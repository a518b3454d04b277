#!/bin/bash
# Runs prometheus-setup.sh and the steps of the manual with Debian's Prometheus, Alertmanager and node_exporter, until
# an alert arrives as mail. Start it in the build directory. All programs have their default ports, in a network namespace.
# The absolute paths of the steps are moved below $root, so that nothing outside the check's directory changes.
#
# shellcheck disable=SC2317 # check, await and the steps call the functions
set -u
top=$(cd "$(dirname "$0")/../../.." && pwd)
examples=$top/etc/examples
packages=${XDG_CACHE_HOME:-$HOME/.cache}/logbroker/prometheus-packages
if [ "${1:-}" != isolated ]; then
	"$top/tests/manual/alerts/fetch.sh" prometheus-packages || exit
	exec unshare --map-root-user --net --pid --mount-proc --kill-child "$0" isolated
fi
# shellcheck source=tests/kit/shell.sh
. "$top/tests/kit/shell.sh"
PATH=$packages/usr/bin:$PATH:/usr/sbin

move_paths() {
	sed -E "s#(^|[ =\"])(/etc|/usr/share/logbroker|/var/lib|/srv)\b#\1$root\2#g"
}

install_packages() {
	mkdir -p "$root"/{etc/cron.d,srv/job,usr/share/logbroker,var/lib/logbroker}
	cp -r "$packages/etc" "$root"
	cp "$top/etc/prometheus-alerts.yml" "$root/usr/share/logbroker"
	move_paths <"$top/etc/broker.ini" | sed '/^\[broker\]/a control = off' >"$root/broker.ini"
}

# Replaces systemd. Debian's units pass the ARGS of /etc/default. The other options repeat Debian's built-in paths.
# No option moves Alertmanager's templates, so each service sees the packages' /usr/share.
systemctl() {
	local unit
	local -A paths=(
		[prometheus]="--config.file=$root/etc/prometheus/prometheus.yml --storage.tsdb.path=$root/metrics"
		[prometheus-alertmanager]="--config.file=$root/etc/prometheus/alertmanager.yml --storage.path=$root/alerts"
		[prometheus-node-exporter]="--collector.textfile.directory=$root/var/lib/prometheus/node-exporter"
	)
	for unit in "${@:2}"; do
		case $1 in
		reload) pkill -HUP -F "$root/$unit.pid" ;;
		restart)
			if pkill -KILL -F "$root/$unit.pid" 2>/dev/null; then
				wait "$(<"$root/$unit.pid")" 2>/dev/null || :
			fi
			# shellcheck disable=SC2016 # the inner shell expands them
			unshare --mount sh -ec 'mount -r --bind "$3" /usr/share; . "$1"; exec "$0" $2 $ARGS' \
			    "$unit" "$root/etc/default/$unit" "${paths[$unit]}" "$packages/usr/share" 2>"$root/$unit.err" &
			echo $! >"$root/$unit.pid" ;;
		esac
	done
}

start_mail_server() {
	python3 -u - >"$root/mail" <<-'END' &
	import socket
	server = socket.create_server(("127.0.0.1", 25))
	while True:
	    with server.accept()[0].makefile("rw") as client:
	        print("220 test", file=client, flush=True)
	        in_text = False
	        for line in client:
	            print(line, end="")
	            if not in_text or line == ".\n":
	                in_text = line == "DATA\n"
	                print({"DATA\n": "354 go", "QUIT\n": "221 bye"}.get(line, "250 ok"), file=client, flush=True)
	END
}

# print_steps SUBSECTION: makes a script of its displays. A display without prompts is saved under its paragraph's first path.
print_steps() {
	sed -n "/^\.Ss $1/,/^\.S[hs]/p" "$top"/man/logbroker-{operations,consumers}.7 | awk '
		/^\.(Pp|It)/ { path = "" }
		/^\.Pa / && path == "" { path = $2 }
		/^\.Bd/ { getline; inside = 1; is_file = !/^# /; if (is_file) print "cat > " path " <<\\END" }
		/^\.Ed/ { inside = 0; if (is_file) print "END" }
		inside { if (!is_file) sub(/^# /, ""); print }' |
	    sed "s/\\\\(aq/'/g; s/\\\\(ha/^/g; s/\\\\e/\\\\/g" | move_paths
}

# prometheus_shows PATH TEXT
prometheus_shows() {
	[[ $(curl -fs --noproxy '*' "http://127.0.0.1:9090/api/v1/$1") == *"$2"* ]]
}

prometheus_lacks_the_test_rule() {
	prometheus_shows rules LogbrokerDown && ! prometheus_shows rules LogbrokerTest
}

run_the_cron_job() {
	logbroker produce events <<<first
	logbroker consume --checkpoint "$root/srv/job/pos" events >/dev/null
	print_steps 'Alert on a stopped' | sed 's/-g job/-g 0/' | sh -e
	sed 's/^\*.* job //' "$root/etc/cron.d/logbroker-lag" | sh -e
}

# The broker runs first, so Alertmanager's first start fails.
the_manuals_steps_deliver_an_alert() {
	local root=$PWD
	ip link set lo up
	install_packages
	start_mail_server
	logsupervisor -f broker.ini 2>broker.err &
	await grep -qs '^gateway:' broker.err
	systemctl restart prometheus prometheus-alertmanager prometheus-node-exporter
	run_the_cron_job
	print_steps 'Prometheus and Grafana' | sh -e
	cp "$examples"/{alertmanager,logbroker-jobs}.yml etc/prometheus
	move_paths <"$examples/prometheus-setup.sh" >setup.sh
	eval "$(<setup.sh)" >setup.err
	cp prometheus.yml merged.yml
	has_status 1 sh "$root/setup.sh" 2>"$root/repeat.err"
	cmp prometheus.yml merged.yml
	promtool check config "$root/prometheus.yml" >/dev/null
	await grep -q '^Subject: .*LogbrokerTest' "$root/mail"
	await prometheus_shows 'query?query=logbroker_checkpoint_lag_seconds' '"topic":"events"'
	prometheus_shows rules EventsJobLate
	eval "$(tail -n 1 "$root/setup.err")"
	await prometheus_lacks_the_test_rule
}

unset LOGBROKER_ADDR
check the_manuals_steps_deliver_an_alert
finish
