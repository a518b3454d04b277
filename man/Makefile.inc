dist_man_MANS = %D%/broker.ini.5 %D%/liblogbroker.3 %D%/logbroker-operations.7 %D%/logbroker-protocol.7 %D%/logbroker.1 \
	%D%/logbroker-journal.8 %D%/logbroker-performance.7 %D%/logbroker-repair.1 %D%/logsupervisor.8
if HAVE_KAFKA
dist_man_MANS += %D%/logbroker-kafka.8
endif
if HAVE_GATEWAY
dist_man_MANS += %D%/loggateway.8
endif
