# Code that several programs share.
libcommon_a_SOURCES += \
	%D%/board.c %D%/board.h %D%/bytes.h %D%/channel.c %D%/channel.h %D%/clock.c %D%/clock.h %D%/codec.c %D%/codec.h \
	%D%/crc32c.c %D%/crc32c.h %D%/gateway.h %D%/lockfile.c %D%/lockfile.h %D%/log.c %D%/log.h %D%/message.c %D%/message.h \
	%D%/quote.c %D%/quote.h \
	%D%/record.c %D%/record.h %D%/signature.c %D%/signature.h %D%/topics.c %D%/topics.h %D%/units.c %D%/units.h \
	%D%/utf8.c %D%/utf8.h %D%/access.c %D%/access.h %D%/alarm.c %D%/alarm.h %D%/room.c %D%/room.h \
	%D%/container.c %D%/container.h %D%/roster.c %D%/roster.h %D%/silence.c %D%/silence.h %D%/number.c %D%/number.h \
	%D%/hostport.c %D%/hostport.h %D%/array.h %D%/foreign.c %D%/foreign.h %D%/spelling.c %D%/spelling.h \
	%D%/backup_problem.c %D%/backup_problem.h %D%/durable.c %D%/durable.h %D%/release.c %D%/release.h \
	%D%/journal_size.h %D%/fstab.c %D%/fstab.h %D%/mounts.c %D%/mounts.h %D%/process.c %D%/process.h
