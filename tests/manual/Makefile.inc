# The manual against the programs.
suites += %D%/test_manual
