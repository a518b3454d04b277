# Sends every alert as mail, through a local mail server. Enter your own addresses.
# Unless you already have a receiver, copy this file into /etc/prometheus, and restart Alertmanager.
route:
  receiver: operators
  group_by: [alertname, instance]
  group_wait: 5s
receivers:
  - name: operators
    email_configs:
      - to: root@localhost
        from: alertmanager@localhost
        smarthost: localhost:25
        require_tls: false
