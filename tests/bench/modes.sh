# shellcheck shell=bash
# The row that compares write_mode = mapped with file. goals.sh sources this file.
#
# shellcheck disable=SC2154,SC2034,SC2317 # variables shared with broker.sh; run_rows and alternate call the functions

# compare_modes GOAL PARTITIONS ACK CONNECTIONS IN_FLIGHT BATCH_RECORDS
compare_modes() {
	local load="produce ${*:3} 100"
	alternate_builds "file: fresh $2,write_mode=file $load" "broker: fresh $2,write_mode=mapped $load"
	title "100 B x $6, $3; partitions: $2, connections: $4, in flight: $5"
	figure records_per_s krec/s 1e3
	show file file
	show_builds broker mapped file "$1"
}

row_modes() {
	need_disk
	compare_modes '>=0.9x' 1 written 1 8 1000
	compare_modes '>=0.9x' 64 written 1 64 100
	compare_modes '' 64 written 1 64 40
	compare_modes '>=1.1x' 64 written 1 64 1
	compare_modes '>=0.9x' 1 forced 1 1 1
	compare_modes '>=0.9x' 64 forced 64 1 1
}
