# The libraries export only what their maps list. namespace.h renames what they take from common/.
lib_LTLIBRARIES = liblogbroker.la liblogbroker-event.la
include_HEADERS = %D%/logbroker.h %D%/logbroker-event.h
liblogbroker_la_SOURCES = \
	%D%/backoff.c %D%/backoff.h %D%/codec.c %D%/codec.h %D%/error.c %D%/error.h %D%/logbroker.h %D%/namespace.h %D%/pool.c \
	%D%/pool.h %D%/source.c %D%/source.h common/bytes.h common/clock.c common/clock.h common/crc32c.c common/crc32c.h \
	common/record.c common/record.h common/alarm.c common/alarm.h common/number.c common/number.h \
	common/hostport.c common/hostport.h %D%/logbroker-private.h
liblogbroker_la_CPPFLAGS = $(AM_CPPFLAGS) -include $(top_srcdir)/%D%/namespace.h
liblogbroker_la_LDFLAGS = -pthread -no-undefined -version-info 6:0:6 \
	-Wl,--version-script=$(srcdir)/%D%/liblogbroker.map
liblogbroker_la_DEPENDENCIES = %D%/liblogbroker.map
liblogbroker_event_la_SOURCES = %D%/logbroker-event.h %D%/event.c
liblogbroker_event_la_LDFLAGS = -pthread -no-undefined -version-info 0:0:0 \
	-Wl,--version-script=$(srcdir)/%D%/liblogbroker-event.map
liblogbroker_event_la_LIBADD = liblogbroker.la $(EVENT_CORE_LIBS)
liblogbroker_event_la_DEPENDENCIES = liblogbroker.la %D%/liblogbroker-event.map
EXTRA_DIST += %D%/liblogbroker.map %D%/liblogbroker-event.map
pkgconfigdir = $(libdir)/pkgconfig
pkgconfig_DATA = %D%/liblogbroker.pc %D%/liblogbroker-event.pc
