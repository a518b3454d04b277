# broker.ini and its reload.
libconfig_a_SOURCES = \
	%D%/address.c %D%/address.h %D%/allow.c %D%/allow.h %D%/capacity.c %D%/capacity.h \
	%D%/cgroup.c %D%/cgroup.h %D%/defaults.c %D%/defaults.h %D%/descriptors.c %D%/descriptors.h \
	%D%/gateway_rules.c %D%/gateway_rules.h %D%/guard.c %D%/guard.h \
	%D%/headers.c %D%/headers.h %D%/inifile.c %D%/inifile.h %D%/parser.c \
	%D%/parser.h %D%/pending.c %D%/pending.h %D%/placement.c %D%/placement.h %D%/problems.c %D%/problems.h %D%/reload.c \
	%D%/reload.h %D%/settings.c %D%/settings.h %D%/settings_data.c %D%/settings_print.c %D%/typography.c %D%/typography.h \
	%D%/values.c %D%/values.h
