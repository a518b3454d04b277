# Sends the logs of an OpenTelemetry Collector to the gateway; see "Receive from a log shipper" in loggateway(8).
# Add this exporter to the Collector's configuration, and name it in your pipeline. Give it a topic of its own, here otlp.
# It is tested in version 0.167. Before version 0.144, the exporter's name is otlphttp.
#
# The Collector drops a log record that is larger than max_size, here 1 MB.
# With endpoint in place of logs_endpoint, the Collector adds /v1/logs and gets 404.

exporters:
  otlp_http:
    logs_endpoint: http://localhost:9094/topics/otlp
    compression: gzip
    sending_queue:
      batch: {sizer: bytes, max_size: 1000000}
    retry_on_failure: {max_elapsed_time: 0s}
