# All sources but admin.c, which the tests replace.
kafka_sources = %D%/admin.h %D%/handle.h %D%/options.h %D%/secrets.h %D%/settings.h
kafka_libraries = libsupervisor.a liblogbroker.la libcommon.a $(RDKAFKA_LIBS) $(EVENT_CORE_LIBS) $(INIH_LIBS)
