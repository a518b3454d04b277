# The broker under a service manager, in a container, and with --dev.
slow_suites += %D%/test_service
suites += %D%/test_start_errors %D%/test_sandbox
test_scripts += %D%/dev.sh %D%/inherited.sh %D%/container.sh
