# What every server needs at its start.
libservice_a_SOURCES = \
	%D%/endpoint.c %D%/endpoint.h %D%/notify.c %D%/notify.h %D%/process.c %D%/process.h %D%/sandbox.c %D%/sandbox.h \
	%D%/acceptor.c %D%/acceptor.h %D%/peers.c %D%/peers.h %D%/ready.c %D%/ready.h \
	%D%/store.c %D%/store.h %D%/systemd.c %D%/systemd.h
