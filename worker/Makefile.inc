# The wiring of a worker.
libworker_a_SOURCES += %D%/inbox.c %D%/inbox.h
logworker_SOURCES = %D%/main.c
EXTRA_DIST += %D%/README %D%/exports
