if HAVE_KAFKA
test_helpers += %D%/mock %D%/logbroker-kafka %D%/offsets.so
suites += %D%/fingerprint
else
test_scripts += %D%/not_built.sh
endif
%C%_fingerprint_SOURCES = %D%/fingerprint.c client/kafka/handle.c client/kafka/secrets.c
%C%_fingerprint_LDADD = $(LDADD) $(RDKAFKA_LIBS)
%C%_mock_LDADD = $(RDKAFKA_LIBS)
%C%_logbroker_kafka_SOURCES = $(kafka_sources) %D%/mock_admin.c
%C%_logbroker_kafka_LDADD = $(kafka_libraries)
%C%_logbroker_kafka_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=kafka_handle_query_watermarks,--wrap=rd_kafka_destroy,--wrap=rd_kafka_seek
# serve --gateway looks for loggateway beside itself.
EXTRA_%C%_logbroker_kafka_DEPENDENCIES = %D%/loggateway
%D%/loggateway: | %D%/$(am__dirstamp)
	$(AM_V_GEN)ln -sf ../../loggateway $@
CLEANFILES += %D%/loggateway
%C%_offsets_so_SOURCES = %D%/offsets_preload.c
%C%_offsets_so_CFLAGS = $(AM_CFLAGS) -fPIC
%C%_offsets_so_LDFLAGS = -Wc,-shared
%C%_offsets_so_LDADD = $(RDKAFKA_LIBS)
EXTRA_DIST += %D%/mock.sh %D%/not_built.sh %D%/c11_threads.c %D%/tsan.supp
test_scripts += %D%/options.sh %D%/secrets.sh %D%/serve_gateway.sh

include tests/kafka/mirror.inc
include tests/kafka/serve.inc
include tests/kafka/protocol.inc
include tests/kafka/real/Makefile.inc
