# The verb seek.
logbroker_SOURCES += \
	%D%/holders.c %D%/holders.h %D%/moves.c %D%/moves.h %D%/preview.c %D%/preview.h %D%/saved.c %D%/saved.h %D%/seek.c \
	%D%/target.c %D%/target.h
