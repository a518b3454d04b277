# Alerts for the cron job of "Alert on a stopped or late consumer" in logbroker-consumers(7).
# Copy this file into /etc/prometheus, enter your topic, path and node_exporter, and reload Prometheus.
#
# Prometheus must scrape node_exporter on the job's machine. Debian's packages do so, and read the cron job's directory.
# Other builds of node_exporter need --collector.textfile.directory.
#
# For more jobs, repeat --checkpoint in the cron line, and name their topics too. One missing or unreadable file fails the whole
# report, so start each consumer first. A second cron file needs its own OUT.
groups:
- name: jobs
  rules:
  # An unread record is ten minutes old. This rule does not notice a position from a replaced log.
  - alert: EventsJobLate
    expr: logbroker_checkpoint_lag_seconds{topic="events"} > 600
    labels: {severity: warning}

  # No lag reaches Prometheus, as when the consumer has never run. Copy this rule for each job.
  - alert: EventsJobUnknown
    expr: |
      absent(logbroker_checkpoint_lag_seconds{topic="events",
        instance="localhost:9100",checkpoint="/srv/job/pos"})
    for: 10m
    labels: {severity: warning}
