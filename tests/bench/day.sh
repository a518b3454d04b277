# shellcheck shell=bash
# The rows for an ordinary day: what a trickle of events costs the disk. goals.sh and cloud.sh source this file.
#
# shellcheck disable=SC2154,SC2034,SC2317 # variables shared with broker.sh; run_rows and together call the functions

tree=$(realpath "$(dirname "$0")/../..")
# Linux writes dirty pages back after 30 seconds by default. A sync after that time makes other settings count alike.
day_seconds=30

# together 'NAME: COMMAND'...: like alternate, but the sides run at the same time, each on a cloud disk of its own.
together() {
	local round side name
	local -A pids
	can_make_disks || fail "$row needs root, /dev/fuse and a loop device"
	compile_disk
	: >samples
	for ((round = 0; round < rounds; round++)); do
		for side; do
			name=${side%%: *}
			mkdir "side-$name"
			# shellcheck disable=SC2086 # a side is split into words
			"${cloud_command[@]}" "$PWD/side-$name" ${side#*: } >"side-$name/sample" &
			pids[$name]=$!
		done
		for name in "${!pids[@]}"; do
			wait "${pids[$name]}" || fail "side $name of $row failed"
			sed "s/^/$name /" "side-$name/sample" >>samples
		done
		release_disks
		rm -r side-*
	done
}

# Prints the writes, flushes and written sectors of the disk that has the working directory.
read_disk_counts() {
	sync -f .
	awk '{ print $5, $16, $7 }' "/sys/dev/block/$(mountpoint -d .)/stat"
}

# count_disk COMMAND...: adds the disk's counts to the figures of a command that takes day_seconds.
count_disk() {
	local before
	before=$(read_disk_counts)
	"$@"
	echo "$before $(read_disk_counts)" | awk -v seconds=$day_seconds '{
		print "writes", ($4 - $1) / seconds
		print "flushes", ($5 - $2) / seconds
		print "bytes", ($6 - $3) * 512 / seconds
	}'
}

# beside_neighbour [COMMAND...]: the disk is slow meanwhile.
beside_neighbour() {
	local neighbour ms=$((day_seconds * 1000))
	slow_down
	probe neighbour $ms >../neighbour &
	neighbour=$!
	"$@"
	wait $neighbour
	speed_up
	sed 's/^/commit_/' ../neighbour
}

# send_events http|redis PARTITIONS RATE: the first five seconds give each partition its first records, and do not count.
send_events() {
	ms=5000 raw "$1-events" 64 "$2" "$3" >/dev/null
	count_disk beside_neighbour raw "$1-events" 64 "$2" "$3"
}

# flush_every INTERVAL PARTITIONS RATE
flush_every() {
	log_keys=flush_interval=$1 with_gateway "$2" send_events http "$2" "$3"
}

# show_servers LABEL KEY UNIT [DIVISOR]
show_servers() {
	figure "${@:2}"
	show default "$1, default" "${peer:+redis}"
	show seldom '  flush_interval = 10s' "${peer:+redis}"
	[ -z "$peer" ] || show redis '  Redis, everysec'
	[ "$key" = p99_ms ] || show alone '  the neighbour alone'
}

# compare_servers PARTITIONS RATE
compare_servers() {
	CLOUD_REQUESTS=500 together 'alone: count_disk beside_neighbour' "default: flush_every 1s $*" "seldom: flush_every 10s $*" \
	    ${peer:+"redis: fresh_redis everysec send_events redis $*"}
	title "$2 events of 200 B a second on $1 partitions, and a neighbour's commits; a disk of 500 requests a second"
	show_servers writes writes /s
	show_servers flushes flushes /s
	show_servers written bytes kB/s 1e3
	show_servers 'event p99' p99_ms ms
	show_servers 'commit p50' commit_p50_ms ms
	show_servers 'commit p99' commit_p99_ms ms
}

row_day_broker() {
	local peer
	peer=$(type -P redis-server || :)
	compare_servers 120 500
	compare_servers 480 1000
	[ "$peer" ] || echo '  (install redis-server for the comparison with Redis)'
}

# Sets languages to those that are installed, and makes the program reader-LANGUAGE for each.
prepare_readers() {
	local source=$tree/tests/bench/readers program
	languages=()
	for program in python3 go node; do
		if ! type -P $program >/dev/null; then
			echo "bench: $row leaves out a library, because $program is missing" >&2
			continue
		fi
		languages+=("${program%3}")
		case $program in
		python3) ln -s "$source/reader.py" reader-python ;;
		go) env -C "$source" go build -buildvcs=false -o "$PWD/reader-go" . ;;
		node) ln -s "$source/reader.mjs" reader-node ;;
		esac
	done
}

# print_recipe PAGE TEXT: prints the manual's display that has the text, with this row's files, topic and central broker.
print_recipe() {
	local recipe
	recipe=$(awk -v text="$2" '/^\.Ed/ && index(display, text) { print display; exit }
	    { display = /^\.Bd/ ? "" : display $0 "\n" }' "$tree/man/$1" |
	    sed -e "s/\\\\(aq/'/g; s/\\\\e/\\\\/g; s/^\\$ //; s/central:9092/$central/; s/\bevents\b/t/g" \
	    -e 's|--checkpoint [^ ]*|--checkpoint position|; s|/var/log/|../memory/|')
	[[ $recipe == *'--checkpoint position'* && ! $recipe =~ central|[\ =]/ ]] || fail "cannot adapt '$2' of $1: $recipe"
	echo "$recipe"
}

# watch_reader COMMAND...: only the reader's position is on the disk. After its first save, it gets five seconds to catch up.
watch_reader() {
	local reader deadline=$((SECONDS + 120))
	"$@" >/dev/null 2>../reader.log &
	reader=$!
	until [ "$(find . -type f ! -empty 2>/dev/null)" ]; do
		[[ -d /proc/$reader && $SECONDS -lt $deadline ]] || fail "$* saved no position: $(tail -n 5 ../reader.log)"
		sleep 0.2
	done
	sleep 5
	count_disk sleep $day_seconds | tee ../counts
	[[ -d /proc/$reader && $(head -n 1 ../counts) != 'writes 0'* ]] || fail "$* has stopped: $(tail -n 5 ../reader.log)"
}

# add_reader LABEL MAX_KB_PER_S COMMAND...: the command runs two directories below the row's.
add_reader() {
	labels+=("$1") goals+=("${2:+<=$2}")
	sides+=("${#sides[@]}: watch_reader ${*:3}")
}

add_tool_and_examples() {
	print_recipe logbroker-operations.7 'exec logbroker follow' >forwarder.sh
	print_recipe logbroker.1 conv=fsync >log_file.sh
	ln -s "$build/client/examples/follow" follow
	add_reader 'follow --checkpoint' '' logbroker follow --checkpoint position t
	add_reader 'follow --exec cat' 250 logbroker follow --checkpoint position --exec cat t
	add_reader 'follow --exec-batch cat' 250 logbroker follow --checkpoint position --exec-batch cat t
	add_reader 'the forwarder' 250 sh ../../forwarder.sh
	add_reader "the log file's recipe" 250 sh ../../log_file.sh
	add_reader follow.c 400 ../../follow "$LOGBROKER_ADDR" t .
	if type -P javac >/dev/null; then
		javac -d . "$tree/client/examples/Worker.java"
		add_reader Worker.java 400 java -cp ../.. Worker follow "$url" position
	else
		echo "bench: $row leaves out Worker.java, because javac is missing" >&2
	fi
}

# add_library LANGUAGE
add_library() {
	add_reader "${language_name[$1]}, no linger" '' "../../reader-$1" "$url" follow 0
	add_reader "${language_name[$1]}, follower" '' "../../reader-$1" "$url" follow 0.25 # the default
	add_reader "${language_name[$1]}, linger of 1 s" 100 "../../reader-$1" "$url" follow 1
	add_reader "${language_name[$1]}, consumer" '' "../../reader-$1" "$url" consumer
}

# measure_readers COMMAND...: runs the readers that the command adds.
measure_readers() {
	local sides=() labels=() goals=() side
	"$@"
	together "${sides[@]}"
	for side in "${!sides[@]}"; do
		figure bytes kB/s 1e3
		show "$side" "${labels[side]}" '' "${goals[side]}"
		figure writes /s
		show "$side" '  writes'
		figure flushes /s
		show "$side" '  flushes'
	done
}

# Each set has only one reader that saves after every record. Several would compete for the processors, and save less often.
compare_readers() {
	local url=http://127.0.0.1:$port/topics/t language
	probe http-events $((24 * 3600 * 1000)) "$port" 64 8 100 >load.log 2>&1 &
	load=$!
	title "what a reader writes for its position; 100 events of 200 B a second on 8 partitions"
	measure_readers add_tool_and_examples
	for language in "${languages[@]}"; do
		measure_readers add_library "$language"
	done
	stop_load
}

row_day_readers() {
	local central
	need "$build/client/examples/follow"
	prepare_readers
	mkdir central
	cd central || return
	configure 8
	start_broker
	central=$LOGBROKER_ADDR
	cd ..
	with_gateway 8 compare_readers
}
