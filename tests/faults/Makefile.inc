# Power cuts, failing disks and failing system calls.
powercut_sources = \
	%D%/powercut_events.h %D%/powercut_events.c %D%/powercut_image.h %D%/powercut_image.c %D%/powercut_ledger.h \
	%D%/powercut_ledger.c %D%/powercut_model.h %D%/powercut_model.c %D%/powercut_recorder.h %D%/powercut_recorder.c \
	%D%/powercut_states.h %D%/powercut_states.c
slow_suites += %D%/test_device %D%/test_storage_faults %D%/test_life %D%/test_order %D%/test_faults
suites += %D%/test_powercut_model %D%/test_disks %D%/test_journal_files %D%/test_hung_mount
%C%_test_storage_faults_SOURCES = %D%/test_storage_faults.c %D%/format1.h %D%/format1.c tests/kit/allocations.h tests/kit/allocations.c
%C%_test_life_SOURCES = %D%/test_life.c tests/kit/allocations.h tests/kit/allocations.c
%C%_test_storage_faults_LDFLAGS = $(logkit_ldflags)
%C%_test_life_LDFLAGS = $(logkit_ldflags)
%C%_test_powercut_SOURCES = \
	%D%/test_powercut.c $(powercut_sources) %D%/powercut_campaign.h %D%/powercut_campaign.c %D%/powercut_check.h \
	%D%/powercut_check.c %D%/powercut_found.h %D%/powercut_found.c %D%/powercut_workloads.h %D%/powercut_workloads.c \
	%D%/powercut_journal.h %D%/powercut_journal.c %D%/powercut_manifest.h %D%/powercut_manifest.c %D%/format1.h %D%/format1.c \
	%D%/powercut_full.h %D%/powercut_full.c
%C%_test_powercut_model_SOURCES = %D%/test_powercut_model.c $(powercut_sources)
%C%_test_faults_SOURCES = %D%/test_faults.c %D%/faults.h
%C%_test_order_SOURCES = %D%/test_order.c %D%/order_check.h %D%/order_check.c %D%/order_trace.h %D%/order_trace.c \
	%D%/format1.h %D%/format1.c

# Libraries for LD_PRELOAD, built as programs. -Wc hides -shared from libtool, which refuses it after --disable-shared.
test_helpers += \
	%D%/wallclock.so %D%/coldread.so %D%/powercut.so %D%/faults.so %D%/order.so %D%/badsync.so \
	%D%/nfs_preload.so %D%/stall.so %D%/interrupt.so
%C%_interrupt_so_SOURCES = %D%/interrupt_preload.c
%C%_interrupt_so_CFLAGS = $(AM_CFLAGS) -fPIC
%C%_interrupt_so_LDFLAGS = -Wc,-shared
%C%_interrupt_so_LDADD =
%C%_wallclock_so_SOURCES = %D%/wallclock.c
# Shells load it too, and they have no sanitizer's runtime.
%D%/wallclock.o: %D%/wallclock.c tests/kit/clockhold.h
	$(AM_V_CC)$(COMPILE) -fPIC -fno-sanitize=all -c -o $@ $(srcdir)/%D%/wallclock.c
%C%_wallclock_so_LDFLAGS = -Wc,-shared
%C%_wallclock_so_LDADD =
%C%_coldread_so_SOURCES = %D%/coldread.c
%C%_coldread_so_CFLAGS = $(AM_CFLAGS) -fPIC
%C%_coldread_so_LDFLAGS = -Wc,-shared
%C%_coldread_so_LDADD =
%C%_powercut_so_SOURCES = %D%/powercut_preload.c %D%/fortified.c %D%/powercut_events.h %D%/powercut_recorder.h \
	%D%/powercut_recorder.c
%C%_powercut_so_CFLAGS = $(AM_CFLAGS) -fPIC
%C%_powercut_so_LDFLAGS = -Wc,-shared
%C%_powercut_so_LDADD =
%C%_faults_so_SOURCES = %D%/faults_preload.c %D%/fortified.c %D%/faults.h
%C%_faults_so_CFLAGS = $(AM_CFLAGS) -fPIC
%C%_faults_so_LDFLAGS = -Wc,-shared
%C%_faults_so_LDADD =
%C%_order_so_SOURCES = %D%/order_preload.c
%C%_order_so_CFLAGS = $(AM_CFLAGS) -fPIC
%C%_order_so_LDFLAGS = -Wc,-shared
%C%_order_so_LDADD =
%C%_badsync_so_SOURCES = %D%/badsync.c
%C%_badsync_so_CFLAGS = $(AM_CFLAGS) -fPIC
%C%_badsync_so_LDFLAGS = -Wc,-shared
%C%_badsync_so_LDADD =
test_helpers += %D%/aborted.so
%C%_aborted_so_SOURCES = %D%/aborted_preload.c
# The commands that wait for the broker load it too, and they have no sanitizer's runtime.
%D%/aborted_preload.o: %D%/aborted_preload.c
	$(AM_V_CC)$(COMPILE) -fPIC -fno-sanitize=all -c -o $@ $(srcdir)/%D%/aborted_preload.c
%C%_aborted_so_LDFLAGS = -Wc,-shared
%C%_aborted_so_LDADD =
test_helpers += %D%/resolver.so
%C%_resolver_so_SOURCES = %D%/resolver_preload.c
%C%_resolver_so_CFLAGS = $(AM_CFLAGS) -fPIC
%C%_resolver_so_LDFLAGS = -Wc,-shared
%C%_resolver_so_LDADD =
%C%_nfs_preload_so_SOURCES = %D%/nfs_preload.c
%C%_nfs_preload_so_CFLAGS = $(AM_CFLAGS) -fPIC
%C%_nfs_preload_so_LDFLAGS = -Wc,-shared
%C%_nfs_preload_so_LDADD =
test_helpers += %D%/nocase.so
%C%_nocase_so_SOURCES = %D%/nocase_preload.c %D%/fortified.c
%C%_nocase_so_CFLAGS = $(AM_CFLAGS) -fPIC
%C%_nocase_so_LDFLAGS = -Wc,-shared
%C%_nocase_so_LDADD =
test_helpers += %D%/names.so
%C%_names_so_SOURCES = %D%/names_preload.c
%C%_names_so_CFLAGS = $(AM_CFLAGS) -fPIC
%C%_names_so_LDFLAGS = -Wc,-shared
%C%_names_so_LDADD =
test_helpers += %D%/host.so
%C%_host_so_SOURCES = %D%/host_preload.c
# A sanitizer calls getrlimit before it has set itself up.
%D%/host_preload.o: %D%/host_preload.c
	$(AM_V_CC)$(COMPILE) -fPIC -fno-sanitize=all -c -o $@ $(srcdir)/%D%/host_preload.c
%C%_host_so_LDFLAGS = -Wc,-shared
%C%_host_so_LDADD = -ldl
%C%_stall_so_SOURCES = %D%/stall_preload.c %D%/fortified.c
%C%_stall_so_CFLAGS = $(AM_CFLAGS) -fPIC
%C%_stall_so_LDFLAGS = -Wc,-shared
%C%_stall_so_LDADD =

# Checks that the power-cut tester notices planted mistakes. Too slow for make check.
mutants: logworker logsupervisor logbroker %D%/test_powercut %D%/powercut.so
	@srcdir='$(srcdir)' CC='$(CC)' HEADER_FLAGS='$(CPPFLAGS) $(EVENT_CFLAGS)' \
	  WORKER_OBJECTS='$(logworker_OBJECTS)' WORKER_LIBS='$(logworker_LDADD) $(LIBS)' \
	  TESTER_OBJECTS='$(%C%_test_powercut_OBJECTS)' TESTER_LIBS='tests/kit/libkit.a libstorage.a libcommon.a $(CHECK_LIBS)' \
	  $(SHELL) $(srcdir)/%D%/mutants.sh $(MUTANTS)
.PHONY: mutants
EXTRA_DIST += %D%/mutants.sh %D%/mutants
