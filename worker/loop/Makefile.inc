# Connections and the event loop.
libworker_a_SOURCES += \
	%D%/conn.c %D%/conn.h %D%/connections.c %D%/connections.h %D%/intake.c %D%/intake.h %D%/move.c %D%/move.h \
	%D%/ration.c %D%/ration.h
