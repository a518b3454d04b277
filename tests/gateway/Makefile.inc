# What loggateway does over HTTP. blackbox/test_gateway_life.c tests its supervision, and reports a build without it as a skip.
if HAVE_GATEWAY
suites += %D%/test_container %D%/test_failures %D%/test_load %D%/test_memory %D%/test_requests %D%/test_round_trip %D%/test_rules
suites += %D%/test_condition %D%/test_topic
endif
