# Status pages, control socket, service manager.
libsupervisor_a_SOURCES += %D%/counters.c %D%/counters.h %D%/pages_metrics.c \
	%D%/control.c %D%/control.h %D%/http.c %D%/http.h %D%/notify.c %D%/notify.h %D%/page.c %D%/page.h %D%/pages.c \
	%D%/pages.h %D%/pages_json.c %D%/pages_text.c %D%/rates.c %D%/rates.h %D%/reloading.c %D%/reloading.h \
	%D%/service.c %D%/service.h %D%/spare.c %D%/spare.h %D%/status.c %D%/status.h %D%/systemd.c %D%/systemd.h \
	%D%/paths.c %D%/paths.h
