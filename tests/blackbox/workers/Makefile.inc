# The supervisor and its workers as processes: hand-overs, replacements, deaths and stalls.
slow_suites += %D%/test_stall %D%/test_handover %D%/test_supervisor %D%/test_replace %D%/test_campaigns \
	%D%/test_supervisor_connections %D%/test_supervisor_replacements %D%/test_supervisor_rules
suites += %D%/test_processes %D%/test_attacks %D%/test_regressions %D%/test_abort %D%/test_rest %D%/test_gateway_life \
	%D%/test_replace_idle
test_scripts += %D%/other_release.sh %D%/placement.sh
test_helpers += %D%/fake_worker

supervised_sources = %D%/supervised.h %D%/supervised.c
%C%_test_supervisor_SOURCES = %D%/test_supervisor.c $(supervised_sources)
%C%_test_supervisor_connections_SOURCES = %D%/test_supervisor_connections.c $(supervised_sources)
%C%_test_supervisor_replacements_SOURCES = %D%/test_supervisor_replacements.c $(supervised_sources)
%C%_test_supervisor_rules_SOURCES = %D%/test_supervisor_rules.c $(supervised_sources)
%C%_fake_worker_LDADD = libcommon.a
