# shellcheck shell=bash
# The rows for long runs: stalls, forced writes and readers. goals.sh sources this file.
#
# shellcheck disable=SC2154,SC2034,SC2317 # variables shared with broker.sh; run_rows and alternate call the functions

# The log grows by 108 MB/s, so a segment is sealed every 5 s, and retention starts with the second or third.
follow_steadily() {
	fresh 1,retention_bytes=1GiB bench e2e t --duration "${long_ms}ms" --rate 1000000 --batch-records 100
}

# The broker does not use the disk here, so its stalls are those of the machine.
follow_in_memory() {
	local writer
	probe bare-steady "$long_ms" >writer.out &
	writer=$!
	mkdir -p "$memory_scratch"
	cd "$memory_scratch" || return
	follow_steadily
	cd "$OLDPWD" || return
	wait $writer
	sed 's/^/writer_/' writer.out
	sync .
}

row_steady() {
	need_disk
	alternate_builds 'tmpfs: follow_in_memory' 'broker: follow_steadily'
	title "producer to follower, 1 M records/s, 100 B x 100, written, $long_seconds s"
	figure p50_ms ms
	show tmpfs 'p50, tmpfs, busy disk'
	show_builds broker 'p50, broker' tmpfs
	figure writer_p99_ms ms
	show tmpfs 'p99, bare disk writer'
	figure p99_ms ms
	show tmpfs 'p99, tmpfs, busy disk'
	show_builds broker 'p99, broker' tmpfs '<=1x'
	figure max_ms ms
	show tmpfs 'max, tmpfs, busy disk'
	show_builds broker 'max, broker' tmpfs
}

warm_up_ms=4000

# Uses and frees pages of memory, so that the next writer does not pay for their first use.
warm_up_pages() {
	probe bare-full $warm_up_ms >/dev/null
}

# Writes 100 MiB for each second of a round. In a round of 40 s, that is about as much as the broker retains.
write_with_dd() {
	local mib=$((long_ms / 10 + 1)) began
	warm_up_pages
	began=${EPOCHREALTIME/./}
	dd if=/dev/zero of=zeros bs=1M count=$mib conv=fdatasync status=none
	echo "log_bytes_per_s $((mib * 1048576 * 1000 / ((${EPOCHREALTIME/./} - began) / 1000 + 1)))"
	rm zeros
	sync .
}

write_bare() {
	warm_up_pages
	probe bare-full "$long_ms"
	sync .
}

write_at_full_load() {
	ms=$warm_up_ms produce written 1 64 100 100 >/dev/null
	ms=$long_ms produce written 1 64 100 100
}

# In a virtual machine, the first use of a page can be five times slower. In a small cgroup, the page cache reuses pages.
row_full() {
	local memory='in 768 MiB'
	need_disk
	limit_memory 768 || memory='without a memory cgroup (it needs root)'
	alternate_builds 'dd: write_with_dd' 'bare: write_bare' 'broker: fresh 1 write_at_full_load'
	title "100 B x 100, written, 64 in flight, $long_seconds s after 4 s of load, $memory"
	figure log_bytes_per_s MB/s 1e6
	show dd 'dd conv=fdatasync'
	show bare 'mean, bare writer' dd
	show_builds broker mean dd '>=0.9x'
	figure worst_second_records krec/s 1e3
	show bare 'worst, bare writer'
	show_builds broker 'worst second'
	figure worst_second_share ''
	show bare 'worst / mean, bare'
	show_builds broker 'worst second / mean' '' '>=0.75'
	figure p99_ms ms
	show_builds broker p99
	figure max_ms ms
	show bare 'longest, bare writer'
	show_builds broker 'longest wait' '' '<=100'
}

bare_modes=(fdatasync dsync aio gather)	# in the order of commit.c, whose next mode adds the files

# with_bare SERVER ARGUMENT COMMAND...: runs the command against a server of the probe, which takes the broker's place.
with_bare() {
	start_load ready probe "$1" ${2:+"$2"}
	broker=$load port=$(cut -d ' ' -f 2 load.log) "${@:3}"
	stop_load
}

# force_bare MODE PRODUCERS: a third of a round is enough, because these servers have no periodic work.
force_bare() {
	ms=$(((ms + 2) / 3)) with_bare bare-commit "$1" raw forced "$2" 1
}

# show_forced PRODUCERS PARTITIONS BARE_SIDE RATE_GOAL [P99_GOAL]
show_forced() {
	local redis_side=${with_redis:+redis$2}
	title "128 B x 1, 1 in flight each; producers: $1, partitions: $2"
	figure records_per_s krec/s 1e3
	show "$3" "bare server, $3"
	if [ "$2" -eq 1 ]; then
		show gather 'bare, flush thread' "$3"
	else
		show partitions 'bare, thread, files' "$3"
	fi
	show_builds "broker$2" broker "$3" "$4"
	if [ "$redis_side" ]; then
		show "$redis_side" Redis
		show_builds "broker$2" broker "$redis_side"
	fi
	if [ "$ms" -gt 1000 ]; then
		figure worst_second_records krec/s 1e3
		[ -z "$redis_side" ] || show "$redis_side" 'worst second, Redis'
		show_builds "broker$2" 'worst second, broker' "$redis_side"
	fi
	figure p99_ms ms
	show "$3" 'p99, bare server'
	[ -z "$redis_side" ] || show "$redis_side" 'p99, Redis'
	show_builds "broker$2" 'p99, broker' "$redis_side" "${redis_side:+${5:-}}"
}

# compare_forced PRODUCERS [P99_GOAL]: on one partition, and each on its own. The baseline is the bare server's best mode.
compare_forced() {
	local sides=() mode partitions best with_redis
	need_disk
	with_redis=$(type -P redis-server || :)
	for mode in "${!bare_modes[@]}"; do
		sides+=("${bare_modes[mode]}: force_bare $mode $1")
	done
	[ "$1" -eq 1 ] || sides+=("partitions: force_bare ${#bare_modes[@]} $1")
	for partitions in $(printf '%s\n' 1 "$1" | uniq); do
		sides+=("broker$partitions: fresh $partitions raw forced $1 $partitions")
		[ -z "$with_redis" ] || sides+=("redis$partitions: fresh_redis always raw redis-forced $1 $partitions")
	done
	alternate_builds "${sides[@]}"
	figure records_per_s krec/s 1e3
	best=$(find_highest "${bare_modes[@]}")
	show_forced "$1" 1 "$best" '>=0.9x'
	[ "$1" -eq 1 ] || show_forced "$1" "$1" "$best" '>=0.75x' "${2:-}"
	[ "$with_redis" ] || echo '  (install redis-server for the comparison with Redis)'
}

row_forced1() {
	compare_forced 1
}

row_forced8() {
	compare_forced 8
}

row_forced64() {
	compare_forced 64 '<=1.5x'
}

# The client comes from the same build as the broker, because the library does most of the work.
subscribe_to_cached_log() {
	fill 2000000
	PATH=$broker_build:$PATH subscribe
}

row_subscription() {
	alternate_builds "bare: probe bare-sendfile $ms" "checked: probe bare-subscribe $ms" \
	    'broker: fresh 1 subscribe_to_cached_log'
	title 'reads 2 M cached records of 100 B, with checksums'
	figure log_bytes_per_s GB/s 1e9
	show bare 'bare sendfile'
	show checked 'bare, with checksums' bare
	show_builds broker subscription bare '>=0.65x'
	figure client_ns ns
	show_builds broker 'client CPU per record'
}

weigh_answers() {
	local before_ns
	before_ns=$(broker_cpu_ns)
	raw followers 100 >followers.out
	awk -v ns=$(($(broker_cpu_ns) - before_ns)) -v ms="$ms" '{ print } $1 == "answers" {
		print "answer_ns", ns / $2
		print "answers_per_s", $2 * 1000 / ms
	}' followers.out
}

# The goal is 0.6 of the 24 us that an answer took on two shared cores when the goal was set.
row_followers() {
	alternate_builds 'bare: with_bare bare-followers 100 weigh_answers' 'broker: fresh 1 weigh_answers'
	title '100 at the end of one partition, 1,000 records/s of 100 B'
	figure answer_ns us 1e3
	show bare 'bare CPU per answer' "${before_build:+before_broker}"
	show_builds broker 'broker CPU per answer' "${before_build:+before_broker}" '<=14.4'
	figure answers_per_s k/s 1e3
	show bare 'answers, bare server'
	show_change broker answers '>=0.9x'
	figure p99_ms ms
	show_builds broker p99
}
