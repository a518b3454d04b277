#!/bin/sh
# Connects Debian's Prometheus and Alertmanager to the broker on the same host, and sends a test alert.
# Install the packages prometheus and prometheus-alertmanager, and run this once as root: sh prometheus-setup.sh
#
# Debian's Alertmanager sends its mail to example.org. So first set up a receiver, as in alertmanager.yml beside this script.
#
# For a Prometheus on another host, edit prometheus.yml by hand, as in logbroker-operations(7), and keep its Alertmanager target.
# Copy the rules to that host. Set "http" in broker.ini to an address on a trusted network, and make that the job's target.
set -eu

# add_entry KEY ENTRY: extends a list in prometheus.yml, where no key may appear twice.
add_entry() {
	sed -i "/^$1:/a\\  - $2" prometheus.yml
}

cd /etc/prometheus
if grep -q 'job_name:.*logbroker' prometheus.yml; then
	echo "$PWD/prometheus.yml already has the job logbroker; nothing was changed" >&2
	exit 1
fi

# Alertmanager's default ports are 9093 and 9094, which the broker needs.
# Prometheus's target must change too. Otherwise it sends its alerts to the broker, and they are lost.
ports='--web.listen-address=127.0.0.1:9095 --cluster.listen-address='
sed -i "s/^ARGS=./&$ports /" /etc/default/prometheus-alertmanager
sed -i '/^alerting:/,/^[a-z]/s/localhost:9093/127.0.0.1:9095/' prometheus.yml

add_entry rule_files /usr/share/logbroker/prometheus-alerts.yml
add_entry rule_files 'logbroker-*.yml'
add_entry scrape_configs '{job_name: logbroker, static_configs: [targets: ["127.0.0.1:9093"]]}'

# This alert fires when Prometheus has scraped the broker.
cat >logbroker-test.yml <<'END'
groups:
  - name: test
    interval: 1s
    rules:
      - alert: LogbrokerTest
        expr: up{job="logbroker"} == 1
        labels: {severity: critical}
END

promtool check config prometheus.yml
systemctl reset-failed prometheus-alertmanager
systemctl restart prometheus-alertmanager prometheus

cat <<'END'
Wait for the alert LogbrokerTest to reach you, which can take two minutes.
If it does not, no other alert will; read: journalctl -u 'prometheus*'
When it has arrived, remove it:
  rm /etc/prometheus/logbroker-test.yml && systemctl reload prometheus
END
