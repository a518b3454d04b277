# The verbs that talk to a broker.
logbroker_SOURCES += \
	%D%/checkpoint.c %D%/checkpoint.h %D%/command.c %D%/command.h %D%/consume.c %D%/control.c %D%/control.h \
	%D%/framing.c %D%/framing.h %D%/json.c %D%/json.h %D%/logbroker.c %D%/operate.c %D%/options.c %D%/options.h \
	%D%/output.c %D%/output.h %D%/produce.c %D%/progress.c %D%/progress.h %D%/text.c %D%/text.h %D%/tool.c \
	%D%/tool.h %D%/topics.c %D%/underway.c %D%/underway.h %D%/waiting.c %D%/waiting.h %D%/moment.c %D%/moment.h
logbroker_SOURCES += %D%/complete.c %D%/complete.h %D%/options_table.h
