# What all verbs use: the command line and the control socket.
libverb_a_SOURCES = \
	%D%/control.c %D%/control.h %D%/listeners.c %D%/listeners.h %D%/options.c %D%/options.h %D%/options_rules.c \
	%D%/options_rules.h %D%/options_table.c %D%/options_table.h %D%/selection.c %D%/selection.h %D%/verb.c %D%/verb.h
logbroker_SOURCES += %D%/complete.c %D%/complete.h %D%/init.c %D%/init.h
