# From a time to offsets, and from an offset to times.
libstorage_a_SOURCES += %D%/search.c %D%/search.h %D%/snapshot.c %D%/snapshot.h %D%/timeline.c %D%/timeline.h
