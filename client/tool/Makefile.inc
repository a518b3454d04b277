# What all verbs use: the command line and the control socket.
libverb_a_SOURCES = \
	%D%/control.c %D%/control.h %D%/listeners.c %D%/listeners.h %D%/options.c %D%/options.h \
	%D%/options_rules.c %D%/options_rules.h %D%/options_table.c %D%/options_table.h \
	%D%/selection.c %D%/selection.h %D%/verb.c %D%/verb.h
# The verbs that talk to a broker.
logbroker_SOURCES += %D%/backfill.c %D%/backfill.h %D%/checkpoint_text.c %D%/checkpoint_positions.c %D%/checkpoint_text.h
logbroker_SOURCES += \
	%D%/account.c %D%/account.h %D%/ages.c %D%/ages.h %D%/checkpoint.c %D%/checkpoint.h %D%/clients.c %D%/complete.c \
	%D%/complete.h %D%/consume.c %D%/expect.c %D%/expect.h %D%/init.c %D%/init.h %D%/lines.c %D%/lines.h %D%/links.c \
	%D%/links.h %D%/logbroker.c %D%/operate.c %D%/produce.c %D%/start.c %D%/start.h %D%/textfile.c %D%/textfile.h \
	%D%/timestamps.c %D%/timestamps.h %D%/topics.c %D%/underway.c %D%/underway.h %D%/waiting.c %D%/waiting.h
