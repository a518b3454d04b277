# How the broker reads, checks and reloads broker.ini.
suites += %D%/test_ini_spelling %D%/test_warnings %D%/test_pending
test_scripts += %D%/parents.sh %D%/lowered.sh
