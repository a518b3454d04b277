# The continuous backup and its restore.
test_scripts += %D%/writer.sh %D%/restore.sh %D%/positions.sh %D%/folders.sh %D%/mishaps.sh %D%/losses.sh %D%/advice.sh
test_scripts += %D%/overdue.sh %D%/repeat.sh %D%/return.sh %D%/successor.sh %D%/stop.sh
EXTRA_DIST += %D%/hanging/rclone %D%/kit.sh %D%/remote.sh %D%/sftp.sh %D%/s3.sh

test_helpers += %D%/reports.so
%C%_reports_so_SOURCES = %D%/reports.c
# rclone loads it too, and has no sanitizer's runtime.
%D%/reports.o: %D%/reports.c
	$(AM_V_CC)$(COMPILE) -fPIC -fno-sanitize=all -c -o $@ $(srcdir)/%D%/reports.c
%C%_reports_so_LDFLAGS = -Wc,-shared
%C%_reports_so_LDADD =

# The part backups of ./runtests runs the campaign, and the part powercut a sample of it.
EXTRA_DIST += %D%/campaign.py %D%/campaign_check.py %D%/campaign_load.py %D%/campaign_writer.py
EXTRA_DIST += %D%/stop_campaign.py
test_helpers += %D%/campaign.so
%C%_campaign_so_SOURCES = %D%/campaign_preload.c tests/faults/fortified.c
%C%_campaign_so_CFLAGS = $(AM_CFLAGS) -fPIC
%C%_campaign_so_LDFLAGS = -Wc,-shared
%C%_campaign_so_LDADD =

# The parts store and s3 run these.
EXTRA_DIST += %D%/store.py %D%/store_campaign.py %D%/store_kit.py %D%/store_rows.py %D%/store_sftp.py %D%/store_week.py
# The parts compose and kube use this bucket.
EXTRA_DIST += %D%/store_server.py
