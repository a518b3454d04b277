kafka_sources += \
	%D%/cache.c %D%/cache.h %D%/condition.c %D%/condition.h \
	%D%/connections.c %D%/connections.h %D%/delivery.c %D%/delivery.h %D%/fetch.c \
	%D%/find.c %D%/http.c %D%/http.h %D%/loop.c %D%/loop.h %D%/metadata.c %D%/offsets.c %D%/offsets.h %D%/quota.c \
	%D%/quota.h %D%/renewal.c %D%/renewal.h %D%/requests.c %D%/requests.h \
	%D%/serve.c %D%/served.c %D%/served.h %D%/session.c \
	%D%/session.h %D%/setup.c %D%/setup.h %D%/streams.c %D%/streams.h %D%/takeover.c %D%/takeover.h \
	%D%/times.c %D%/uplink.c %D%/uplink.h
kafka_libraries += libstorage.a libcommon.a
