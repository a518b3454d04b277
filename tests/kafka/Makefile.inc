include tests/kafka/mirror.inc
include tests/kafka/serve.inc
include tests/kafka/protocol.inc
include tests/kafka/real/Makefile.inc
