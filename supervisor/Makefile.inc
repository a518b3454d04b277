# The start of the supervisor.
libsupervisor_a_SOURCES += \
	%D%/config.c %D%/config.h %D%/lock.c %D%/lock.h %D%/medium.c %D%/medium.h %D%/options.c %D%/options.h
logsupervisor_SOURCES = %D%/main.c %D%/claims.c %D%/claims.h %D%/dev.c %D%/dev.h %D%/known.c %D%/known.h \
	%D%/sockets.c %D%/sockets.h %D%/welcome.c %D%/welcome.h
EXTRA_DIST += %D%/README
