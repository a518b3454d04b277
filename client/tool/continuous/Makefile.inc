# The destination of a continuous backup, for its writer and its restore. Every build recognizes such a backup.
libbackup_a_SOURCES += %D%/detect.c %D%/rclone.c %D%/rclone.h %D%/remote.c %D%/remote.h %D%/trouble.c %D%/trouble.h
if HAVE_ZSTD
libbackup_a_SOURCES += %D%/download.c %D%/download.h
else
libbackup_a_SOURCES += %D%/absent.c
endif
EXTRA_DIST += %D%/README
