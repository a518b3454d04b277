# All sources but admin.c, which the tests replace.
kafka_sources = %D%/admin.h %D%/exit.h %D%/handle.c %D%/handle.h %D%/main.c %D%/options.c %D%/options.h \
	%D%/secrets.c %D%/secrets.h %D%/settings.c %D%/settings.h
kafka_libraries = libsupervisor.a liblogbroker.la libcommon.a $(RDKAFKA_LIBS) $(EVENT_CORE_LIBS) $(INIH_LIBS)

if HAVE_KAFKA
bin_PROGRAMS += logbroker-kafka
endif
logbroker_kafka_SOURCES = $(kafka_sources) %D%/admin.c
logbroker_kafka_LDADD = $(kafka_libraries)
