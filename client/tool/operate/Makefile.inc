# The verbs that show or control a running broker.
logbroker_SOURCES += %D%/ages.c %D%/ages.h %D%/clients.c %D%/operate.c %D%/textfile.c %D%/textfile.h %D%/topics.c
