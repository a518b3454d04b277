# Alerts for a consumer that always runs. They need "show_readers = yes" in broker.ini; see logbroker-consumers(7).
# Copy this file into /etc/prometheus, enter your scrape target, topic and consumer name, and reload Prometheus.
# "logbroker clients --summary" shows the names. A short restart of the broker or the consumer raises neither alert.
#
# Copy both rules for each further consumer and broker. If one rule matches several consumers, a healthy one hides the absent ones.
groups:
- name: mailer
  rules:
  # Choose a limit that suits the topic's rate. It must exceed one batch for each process, plus the records that arrive during a
  # follower's linger.
  - alert: MailerLate
    expr: |
      last_over_time(logbroker_reader_lag_records{
        instance="127.0.0.1:9093",topic="orders",reader="mailer"
      }[5m]) > 5000
    for: 5m
    labels: {severity: warning}

  # A healthy consumer reads all partitions, and is not idle. count() gives the number of all partitions, failed or not.
  #
  # Hung: a process has not asked for records for five minutes, which is 120 seconds plus the delay. Waiting for the records of a
  # quiet topic is not idle time, but handling a batch and lingering are. If either can take five minutes, raise the delay.
  # "logbroker follow --checkpoint" is also idle in one partition while it reads a backlog in another.
  #
  # Absent: the consumer has not read some or all partitions for four minutes, as when one share has died.
  # If it is meant to read only two partitions, write "== 2" in place of the two lines that begin with "==" and "count".
  #
  # The alert also fires while the broker is down, or without show_readers. It can fire if logbroker_readers_omitted is above 0,
  # because the metrics have only the 500 consumers with the largest lag. With more consumers, use the cron job of the manual.
  - alert: MailerHungOrAbsent
    expr: |
      absent(
        logbroker_reader_partitions{
          instance="127.0.0.1:9093",topic="orders",reader="mailer"}
          == on (instance, topic) group_left
            count by (instance, topic) (logbroker_partition_failed)
        and logbroker_reader_idle_seconds < 120
      )
    for: 3m
    labels: {severity: warning, instance: "127.0.0.1:9093"}
