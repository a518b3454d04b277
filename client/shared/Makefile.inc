# An archive, so that a program links only the modules that it uses.
libclient_a_SOURCES = \
	%D%/framing.c %D%/framing.h %D%/json.c %D%/json.h %D%/moment.c %D%/moment.h %D%/output.c %D%/output.h \
	%D%/position.c %D%/position.h %D%/text.c %D%/text.h %D%/tool.c %D%/tool.h
