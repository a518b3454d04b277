# backup and restore.
libbackup_a_SOURCES = \
	%D%/backup.c %D%/catalog.c %D%/catalog.h %D%/copy.c %D%/copy.h %D%/destination.c %D%/destination.h %D%/folder.c \
	%D%/folder.h %D%/inventory.c %D%/inventory.h %D%/records.c %D%/records.h %D%/restore.c %D%/snapshot.c %D%/snapshot.h \
	%D%/source.c %D%/source.h %D%/staging.c %D%/staging.h %D%/stored.c %D%/stored.h %D%/summary.c %D%/summary.h
