# broker.ini and its reload.
libsupervisor_a_SOURCES += \
	%D%/draft.c %D%/draft.h %D%/inifile.c %D%/inifile.h %D%/pending.c %D%/pending.h %D%/placement.c %D%/placement.h \
	%D%/reload.c %D%/reload.h %D%/settings.c %D%/settings.h %D%/settings_data.c %D%/values.c %D%/values.h
