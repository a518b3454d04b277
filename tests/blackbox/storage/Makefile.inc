# What a real broker does with its files: starts, retention, trims, damage and missing disks.
slow_suites += %D%/test_retention_broker %D%/test_bugs
suites += %D%/test_cold %D%/test_starts %D%/test_journal_life %D%/test_data_dir %D%/test_manifest_files %D%/test_shortage \
	%D%/test_start_lines %D%/test_steps_broker %D%/test_retention_turns %D%/test_trim
test_scripts += %D%/medium.sh %D%/writers.sh %D%/crash_repair.sh %D%/missing_log.sh %D%/moved_log.sh %D%/trim.sh \
	%D%/aborted.sh
