# shellcheck shell=bash
# One test of the continuous backup, for each way to build the tool. Source it after shell.sh.

# a_continuous_backup_is_written_and_restored [WRITING_TOOL [RESTORING_TOOL]]: leaves the backup in the directory "pieces".
# The position makes both tools look up its owner.
# shellcheck disable=SC2120 # the tools are optional
a_continuous_backup_is_written_and_restored() {
	local writer
	mkdir job
	start_broker
	seq 1000 | logbroker produce t
	logbroker consume --checkpoint job/position t >/dev/null
	"${1:-logbroker}" backup --continuous --state state --checkpoint "$PWD/job" pieces 2>writer.err &
	writer=$!
	await compgen -G 'pieces/*/*/*.point' >/dev/null
	seq 1001 2000 | logbroker produce t
	kill $writer
	wait $writer
	stop_broker
	rm -r data
	"${2:-logbroker}" restore --positions positions pieces data >restore.err 2>&1
	start_broker
	logbroker consume t | sort -n | cmp - <(seq 2000)
	diff -r job "positions$PWD/job"
	stop_broker
}
