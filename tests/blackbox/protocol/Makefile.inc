# The wire protocol of a real broker, its access rules and its limits.
slow_suites += %D%/test_protocol %D%/test_scenarios
suites += %D%/test_limits %D%/test_conformance %D%/test_closing %D%/test_visibility %D%/test_expect %D%/test_unordered \
	%D%/test_access %D%/test_access_clients %D%/test_slow_clients %D%/test_counter %D%/test_answer_order
test_helpers += %D%/conformance

%C%_conformance_LDADD = liblogbroker.la
