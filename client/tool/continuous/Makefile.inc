# backup --continuous, and its restore. Every build recognizes such a backup.
libbackup_a_SOURCES += %D%/detect.c %D%/label.c %D%/label.h %D%/rclone.c %D%/rclone.h %D%/remote.c %D%/remote.h \
	%D%/trouble.c %D%/trouble.h
if HAVE_ZSTD
libbackup_a_SOURCES += %D%/successor.c %D%/successor.h \
	%D%/audit.c %D%/audit.h %D%/bulletin.c %D%/bulletin.h %D%/download.c %D%/download.h %D%/expiry.c %D%/expiry.h \
	%D%/fileset.c %D%/fileset.h %D%/guard.c %D%/guard.h %D%/pack.c %D%/pack.h %D%/placing.c %D%/placing.h %D%/points.c \
	%D%/points.h %D%/positions.c %D%/positions.h %D%/rebuild.c %D%/rebuild.h %D%/restorer.c %D%/round.c %D%/round.h \
	%D%/state.c %D%/state.h %D%/stopped.c %D%/stopped.h %D%/track.c %D%/track.h %D%/upload.c %D%/upload.h \
	%D%/watch.c %D%/watch.h %D%/writer.c
else
libbackup_a_SOURCES += %D%/absent.c
endif
