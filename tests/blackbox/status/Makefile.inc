# What a running broker shows to its operator.
suites += %D%/test_operate %D%/test_live %D%/test_clients
test_scripts += %D%/quiet.sh
