# What every server needs at its start.
libservice_a_SOURCES = \
	%D%/endpoint.c %D%/endpoint.h %D%/notify.c %D%/notify.h %D%/sandbox.c %D%/sandbox.h \
	%D%/acceptor.c %D%/acceptor.h %D%/peers.c %D%/peers.h %D%/ready.c %D%/ready.h \
	%D%/store.c %D%/store.h %D%/systemd.c %D%/systemd.h
# What a server needs for its children.
libservice_a_SOURCES += \
	%D%/backoff.h %D%/gateway.c %D%/gateway.h %D%/heartbeat.c %D%/heartbeat.h %D%/listener.c %D%/listener.h \
	%D%/reserve.c %D%/reserve.h %D%/spawn.c %D%/spawn.h
libservice_a_CPPFLAGS = $(AM_CPPFLAGS) -DSBINDIR='"$(sbindir)"'
