# Opening a log.
libstorage_a_SOURCES += \
	%D%/cut.c %D%/cut.h %D%/evidence.c %D%/evidence.h %D%/inventory.c %D%/inventory.h %D%/listing.c %D%/listing.h \
	%D%/open.c %D%/open.h %D%/recovery.c %D%/recovery.h %D%/stop_marker.c %D%/stop_marker.h %D%/walk.c %D%/walk.h
