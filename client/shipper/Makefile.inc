pkglibexec_PROGRAMS += logbroker-journal
logbroker_journal_SOURCES = %D%/boots.c %D%/boots.h %D%/cursor.c %D%/cursor.h %D%/entries.c %D%/entries.h %D%/main.c \
	%D%/privacy.c %D%/privacy.h %D%/target.c %D%/target.h
logbroker_journal_LDADD = liblogbroker.la libcommon.a

EXTRA_DIST += etc/logbroker-journal.service.in
CLEANFILES += etc/logbroker-journal.service
etc/logbroker-journal.service: etc/logbroker-journal.service.in Makefile
	$(AM_V_GEN)$(MKDIR_P) etc && $(SED) -e 's|[@]pkglibexecdir[@]|$(pkglibexecdir)|' \
	  $(srcdir)/etc/logbroker-journal.service.in >$@.tmp && mv $@.tmp $@
if INSTALL_UNIT
systemdsystemunit_DATA += etc/logbroker-journal.service
endif
