# Status pages, their server, and reports to the service manager.
libsupervisor_a_SOURCES += \
	%D%/counters.c %D%/counters.h %D%/http.c %D%/http.h %D%/page.c %D%/page.h %D%/pages.c %D%/pages.h %D%/pages_json.c \
	%D%/pages_metrics.c %D%/pages_text.c %D%/rates.c %D%/rates.h %D%/readers.c %D%/readers.h %D%/service.c %D%/service.h \
	%D%/spare.c %D%/spare.h %D%/status.c %D%/status.h %D%/consumers.c %D%/consumers.h %D%/backup.c %D%/backup.h \
	%D%/backup_file.c %D%/backup_file.h %D%/gone.c %D%/gone.h %D%/gone_file.c %D%/gone_file.h \
	%D%/gone_rows.c %D%/gone_rows.h %D%/stuck.c %D%/stuck.h %D%/installed.c %D%/installed.h %D%/saver.c %D%/saver.h

# The live page. embed.sh gives each file in live_files its route.
libsupervisor_a_SOURCES += %D%/history.c %D%/history.h %D%/live.h
live_files = %D%/live/index.html %D%/live/style.css %D%/live/icon.svg %D%/live/api.js %D%/live/backup.js %D%/live/charts.js \
	%D%/live/disk.js %D%/live/dom.js %D%/live/format.js %D%/live/health.js %D%/live/main.js \
	%D%/live/rows.js %D%/live/tables.js
nodist_libsupervisor_a_SOURCES = %D%/live.c
MOSTLYCLEANFILES = %D%/live.c
EXTRA_DIST += %D%/embed.sh $(live_files)
%D%/live.c: %D%/embed.sh $(live_files)
	$(AM_V_GEN)$(MKDIR_P) %D% && $(SHELL) $(srcdir)/%D%/embed.sh $(srcdir) $(live_files) >$@.tmp && mv $@.tmp $@
