kafka_sources +=
