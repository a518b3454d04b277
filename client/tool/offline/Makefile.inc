# dump, verify and repair. The archive has the parts that print nothing.
liboffline_a_SOURCES += \
	%D%/caches.c %D%/caches.h %D%/examine.c %D%/examine.h %D%/finding.c %D%/finding.h \
	%D%/look.c %D%/look.h %D%/loss.c %D%/loss.h %D%/unlisted.c %D%/unlisted.h
logbroker_SOURCES += \
	%D%/drop.c %D%/drop.h %D%/parts.c %D%/parts.h %D%/split.c %D%/split.h %D%/vanished.c %D%/vanished.h \
	%D%/dump.c %D%/journaled.c %D%/journaled.h %D%/offline.c %D%/offline.h %D%/repair.c %D%/report.c %D%/report.h %D%/verify.c
