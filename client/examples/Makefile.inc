# Installed as sources. make check builds those in C as a user would: with the public headers and the compiler's defaults.
examplesdir = $(docdir)/examples
dist_examples_DATA = %D%/produce.c %D%/follow.c %D%/relay.c %D%/Worker.java
dist_examples_DATA += etc/examples/alertmanager.yml etc/examples/forward-events.service etc/examples/logbroker-jobs.yml \
	etc/examples/logbroker-mailer.yml etc/examples/prometheus-setup.sh
dist_examples_DATA += etc/examples/fluent-bit.conf etc/examples/nginx-gateway.conf etc/examples/otel-collector.yaml \
	etc/examples/rsyslog.conf etc/examples/syslog-ng.conf etc/examples/vector.yaml
dist_examples_DATA += %D%/stock.py %D%/from_kafka.py %D%/load_postgres.py %D%/relay_postgres.py %D%/loader.service %D%/relay.service
dist_examples_DATA += %D%/buy.sh %D%/nightly-backup.sh
if HAVE_KAFKA
dist_examples_DATA += %D%/nginx-serve.conf
endif
test_helpers += %D%/produce %D%/follow %D%/relay
%C%_produce_CPPFLAGS = -I$(top_srcdir)/client/lib $(EVENT_CORE_CFLAGS)
%C%_produce_CFLAGS = $(WARNINGS)
%C%_produce_LDADD = liblogbroker.la
%C%_follow_CPPFLAGS = -I$(top_srcdir)/client/lib $(EVENT_CORE_CFLAGS)
%C%_follow_CFLAGS = $(WARNINGS)
%C%_follow_LDADD = liblogbroker.la
%C%_relay_CPPFLAGS = -I$(top_srcdir)/client/lib $(EVENT_CORE_CFLAGS)
%C%_relay_CFLAGS = $(WARNINGS)
%C%_relay_LDADD = liblogbroker-event.la liblogbroker.la $(EVENT_CORE_LIBS)
