if HAVE_KAFKA
test_helpers += tests/kafka/real/batches tests/kafka/real/relay
if HAVE_CHECK
test_helpers += tests/kafka/real/counter
endif
endif
EXTRA_DIST += \
	tests/kafka/real/balancer.sh \
	tests/kafka/real/counter.sh \
	tests/kafka/real/failover.sh \
	tests/kafka/real/from_hosted.sh \
	tests/kafka/real/from_kafka.sh \
	tests/kafka/real/from_kafka_speed.sh \
	tests/kafka/real/frozen.sh \
	tests/kafka/real/interruptions.sh \
	tests/kafka/real/kills.sh \
	tests/kafka/real/kit.sh \
	tests/kafka/real/ledger \
	tests/kafka/real/loss.sh \
	tests/kafka/real/machines.sh \
	tests/kafka/real/mirror.sh \
	tests/kafka/real/move.sh \
	tests/kafka/real/outbox.sh \
	tests/kafka/real/protocol.sh \
	tests/kafka/real/recipe.sh \
	tests/kafka/real/run.sh \
	tests/kafka/real/security.sh \
	tests/kafka/real/serve.sh \
	tests/kafka/real/shared.sh \
	tests/kafka/real/shared_speed.sh \
	tests/kafka/real/silent.sh \
	tests/kafka/real/speed.sh \
	tests/kafka/real/times.sh
