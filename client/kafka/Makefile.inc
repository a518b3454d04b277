# All sources but admin.c, which the tests replace.
kafka_sources = %D%/admin.h %D%/exit.h %D%/handle.c %D%/handle.h %D%/main.c %D%/options.c %D%/options.h \
	%D%/secrets.c %D%/secrets.h %D%/settings.c %D%/settings.h
kafka_libraries = libservice.a libconfig.a liblogbroker.la libcommon.a $(RDKAFKA_LIBS) $(EVENT_CORE_LIBS) $(INIH_LIBS)

if HAVE_KAFKA
bin_PROGRAMS += logbroker-kafka
endif
logbroker_kafka_SOURCES = $(kafka_sources) %D%/admin.c
logbroker_kafka_LDADD = $(kafka_libraries)

kafka_units = etc/logbroker-kafka-mirror.service etc/logbroker-kafka-serve.service
EXTRA_DIST += $(kafka_units:=.in)
CLEANFILES += $(kafka_units)
$(kafka_units): $(kafka_units:=.in) Makefile
	$(AM_V_GEN)$(MKDIR_P) etc && $(SED) -e 's|[@]bindir[@]|$(bindir)|' -e 's|[@]sysconfdir[@]|$(sysconfdir)|g' \
	  $(srcdir)/$@.in >$@.tmp && mv $@.tmp $@
if HAVE_KAFKA
dist_sysusers_DATA += etc/sysusers.d/logbroker-kafka.conf
if INSTALL_UNIT
systemdsystemunit_DATA += $(kafka_units)
endif
endif
