# Opening a log.
libstorage_a_SOURCES += \
	%D%/chain.c %D%/chain.h %D%/cut.c %D%/cut.h %D%/format.c %D%/format.h %D%/listing.c %D%/listing.h \
	%D%/missing.c %D%/missing.h %D%/moved.c %D%/moved.h \
	%D%/journal_set.c %D%/journal_set.h %D%/replay.c %D%/replay.h %D%/hole.c %D%/hole.h %D%/walk.c %D%/walk.h \
	%D%/open.c %D%/open.h %D%/recovery.c %D%/recovery.h %D%/sealed_list.c %D%/sealed_list.h \
	%D%/start.c %D%/start.h %D%/recovery_state.h %D%/refuse.c %D%/refuse.h %D%/ending.c %D%/ending.h \
	%D%/remains.c %D%/remains.h %D%/renew.c %D%/renew.h %D%/settle.c %D%/settle.h \
	%D%/stop_marker.c %D%/stop_marker.h %D%/survey.c %D%/survey.h
