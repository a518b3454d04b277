# The continuous backup and its restore.
test_scripts += %D%/writer.sh %D%/restore.sh %D%/positions.sh %D%/folders.sh %D%/mishaps.sh %D%/sftp.sh
EXTRA_DIST += %D%/kit.sh %D%/remote.sh %D%/s3.sh

test_helpers += %D%/reports.so
%C%_reports_so_SOURCES = %D%/reports.c
# rclone loads it too, and has no sanitizer's runtime.
%D%/reports.o: %D%/reports.c
	$(AM_V_CC)$(COMPILE) -fPIC -fno-sanitize=all -c -o $@ $(srcdir)/%D%/reports.c
%C%_reports_so_LDFLAGS = -Wc,-shared
%C%_reports_so_LDADD =
