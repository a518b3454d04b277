test_scripts += %D%/protocol.sh
EXTRA_DIST += %D%/protocol.list %D%/protocol_serve.sh
if HAVE_KAFKA
test_helpers += %D%/protocol_topics
endif
%C%_protocol_topics_LDADD = $(RDKAFKA_LIBS)

# Builds what protocol.sh needs, without the rest of the suite.
kafka-protocol-programs: all
	$(MAKE) %D%/mock %D%/logbroker-kafka %D%/protocol_topics tests/blackbox/protocol/conformance tests/faults/wallclock.so \
	    $$(awk '/^(mock|real) / && !seen[$$2]++ { print "tests/" $$2 }' $(srcdir)/%D%/protocol.list)
