# The broker's memory with large and old logs. ./runtests memory runs run.sh.
suites += %D%/test_growth
%C%_test_growth_SOURCES = %D%/test_growth.c %D%/generate.c %D%/generate.h
test_helpers += %D%/helper
%C%_helper_SOURCES = %D%/helper.c %D%/generate.c %D%/generate.h tests/kit/wire.c
%C%_helper_LDADD = libcommon.a
EXTRA_DIST += %D%/run.sh
