# Single backups, their restore, and what the broker knows of a continuous one.
suites += %D%/test_backup_age
test_scripts += %D%/salvage.sh %D%/backup.sh %D%/backup_repair.sh %D%/backup_system.sh %D%/restore.sh
EXTRA_DIST += %D%/backup_kit.sh
