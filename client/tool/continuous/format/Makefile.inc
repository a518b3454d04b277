# The names and the contents of the pieces.
libbackup_a_SOURCES += %D%/label.c %D%/label.h
if HAVE_ZSTD
libbackup_a_SOURCES += %D%/fileset.c %D%/fileset.h %D%/pack.c %D%/pack.h %D%/positions.c %D%/positions.h
endif
