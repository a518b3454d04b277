# Sends Vector's events to the gateway; see "Receive from a log shipper" in loggateway(8).
# Add this sink to your vector.yaml, with the name of your source in place of app.
# It follows the manual of Vector 0.23 and later; no test runs it.

sinks:
  logbroker:
    type: http
    inputs: [app]
    uri: http://localhost:9094/topics/events
    encoding: {codec: json}
    framing: {method: newline_delimited}
    batch: {max_bytes: 1000000}
