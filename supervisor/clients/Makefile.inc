# Client connections.
libsupervisor_a_SOURCES += \
	%D%/endpoint.c %D%/endpoint.h %D%/handover.c %D%/handover.h %D%/listener.c %D%/listener.h %D%/parking.c \
	%D%/parking.h %D%/sandbox.c %D%/sandbox.h %D%/gateway.c %D%/gateway.h
