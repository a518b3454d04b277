# A running log.
libstorage_a_SOURCES += \
	%D%/compat.h %D%/direct.c %D%/direct.h %D%/file.c %D%/file.h %D%/index.c %D%/index.h \
	%D%/index_file.c %D%/index_file.h %D%/lookup.c %D%/mapping.c %D%/mapping.h %D%/partition.c %D%/partition.h \
	%D%/index_layout.h %D%/index_page.c %D%/index_page.h %D%/index_writer.c %D%/index_writer.h \
	%D%/journal.c %D%/journal.h %D%/shadow.c %D%/shadow.h %D%/tail.c %D%/tail.h \
	%D%/manifest.c %D%/manifest.h %D%/manifest_writer.c %D%/manifest_writer.h \
	%D%/partition_state.h %D%/piece.c %D%/piece.h %D%/residency.c %D%/residency.h %D%/retention.c %D%/retention.h \
	%D%/roll.c %D%/roll.h %D%/scan.c %D%/scan.h %D%/segment.c %D%/segment.h \
	%D%/segments.c %D%/segments.h %D%/slice.c %D%/slice.h %D%/steps.c %D%/steps.h %D%/store.c %D%/store.h \
	%D%/syscalls.c %D%/syscalls.h %D%/unwritten.c %D%/unwritten.h %D%/upkeep.c \
	%D%/times.c %D%/times.h
