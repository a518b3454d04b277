# backup --continuous.
if HAVE_ZSTD
libbackup_a_SOURCES += \
	%D%/audit.c %D%/audit.h %D%/bulletin.c %D%/bulletin.h %D%/expiry.c %D%/expiry.h %D%/round.c %D%/round.h %D%/state.c \
	%D%/state.h %D%/stopped.c %D%/stopped.h %D%/track.c %D%/track.h %D%/upload.c %D%/upload.h %D%/watch.c %D%/watch.h \
	%D%/writer.c
endif
