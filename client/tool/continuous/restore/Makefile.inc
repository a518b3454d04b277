# The restore from a continuous backup.
if HAVE_ZSTD
libbackup_a_SOURCES += \
	%D%/guard.c %D%/guard.h %D%/placing.c %D%/placing.h %D%/points.c %D%/points.h %D%/rebuild.c %D%/rebuild.h %D%/restorer.c \
	%D%/successor.c %D%/successor.h
endif
