liblogbroker_la_SOURCES += \
	%D%/address.c %D%/address.h %D%/calls.c %D%/connecting.c %D%/connection.c %D%/connection.h %D%/connection_state.h \
	%D%/operation.c %D%/progress.c %D%/requests.c %D%/transfer.c %D%/watch.c %D%/watch.h
