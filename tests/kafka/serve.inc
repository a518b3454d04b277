test_scripts += %D%/serve_start.sh
if HAVE_KAFKA
slow_suites += %D%/serve_writes %D%/serve_reads %D%/serve_shared
suites += %D%/serve_limits %D%/serve_expect %D%/serve_times
endif
%C%_logbroker_kafka_SOURCES += %D%/serve_age.c %D%/serve_refusal.c %D%/serve_rewind.c
%C%_logbroker_kafka_LDFLAGS += -Wl,--wrap=rd_kafka_offsets_for_times
%C%_logbroker_kafka_LDFLAGS += -Wl,--wrap=rd_kafka_consume_callback_queue,--wrap=rd_kafka_consume_start_queue
%C%_serve_writes_SOURCES = %D%/serve_writes.c %D%/serve_kit.c %D%/serve_kit.h
%C%_serve_writes_LDADD = $(LDADD) $(RDKAFKA_LIBS)
%C%_serve_reads_SOURCES = %D%/serve_reads.c %D%/serve_kit.c
%C%_serve_reads_LDADD = $(LDADD) $(RDKAFKA_LIBS)
%C%_serve_limits_SOURCES = %D%/serve_limits.c %D%/serve_kit.c
%C%_serve_limits_LDADD = $(LDADD) $(RDKAFKA_LIBS)
%C%_serve_expect_SOURCES = %D%/serve_expect.c %D%/serve_kit.c
%C%_serve_expect_LDADD = $(LDADD) $(RDKAFKA_LIBS)
%C%_serve_times_SOURCES = %D%/serve_times.c %D%/serve_kit.c
%C%_serve_times_LDADD = $(LDADD) $(RDKAFKA_LIBS)
%C%_serve_shared_SOURCES = %D%/serve_shared.c %D%/serve_kit.c
%C%_serve_shared_LDADD = $(LDADD) $(RDKAFKA_LIBS)

# The product with serve_age.c, for real Kafka nodes.
if HAVE_KAFKA
test_helpers += %D%/real/logbroker-kafka
endif
%C%_real_logbroker_kafka_SOURCES = $(logbroker_kafka_SOURCES) %D%/serve_age.c
%C%_real_logbroker_kafka_LDADD = $(kafka_libraries)
