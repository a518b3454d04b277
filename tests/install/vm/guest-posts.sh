# shellcheck shell=bash
# HTTP writers that never retry. They do not use curl, which repeats a request if a kept connection closes.
# Each POST has one record, and adds a line "RECORD RESULT CONNECTION" to the file "posts".

# send_post RECORD CONNECTION: uses descriptor 5. Sets "result" to the status, and "closes" if the connection ends.
send_post() {
	local line status length=0
	result=reset
	closes=true
	printf 'POST /topics/posts/0 HTTP/1.1\r\nHost: localhost\r\nConnection: %s\r\nContent-Length: %d\r\n\r\n%s' \
	    "$2" ${#1} "$1" >&5 &&
	    read -r -t 120 _ status _ <&5 || return 0
	closes=false
	while IFS=$'\r' read -r -t 120 line <&5 && [ -n "$line" ]; do
		case ${line,,} in
		'content-length: '*) length=${line#* } ;;
		'connection: close') closes=true ;;
		esac
	done
	read -r -t 120 -N "$length" _ <&5 || return 0
	result=$status
}

# write_posts close|keep-alive: sends until the file "stop-posts" exists.
write_posts() {
	local number=0 result closes=true connection
	trap '' PIPE
	until [ -e stop-posts ]; do
		result=refused
		connection=kept
		! $closes || connection=new
		if ! $closes || exec 5<>/dev/tcp/127.0.0.1/9094; then
			send_post "$BASHPID-$number" "$1"
		fi 2>/dev/null
		echo "$BASHPID-$((number++)) $result $connection" >>posts
		! $closes || exec 5>&-
		read -r -t 0.1 _ <>pause || true
	done
}

# has_answers FIRST: from this line of "posts" on, both new and kept connections have a successful POST.
has_answers() {
	awk -v first="$1" 'NR >= first && $2 == 204 { count[$3]++ } END { exit count["new"] < 4 || count["kept"] < 4 }' posts
}

await_answers() {
	await has_answers $(($(wc -l <posts) + 1))
}

# under_posts COMMAND...: four writers send before, during and after the command. No record may be lost or stored twice.
under_posts() {
	local first kind writers=()
	first=$(logbroker consume posts | wc -l)
	rm -f stop-posts pause
	mkfifo pause
	: >posts
	trap 'touch stop-posts' EXIT
	for kind in close close keep-alive keep-alive; do
		write_posts $kind &
		writers+=($!)
		# A stopping gateway closes a connection that is idle for 250 ms. A busy host must not make a writer that late.
		chrt --fifo --pid 1 $!
	done
	await_answers
	"$@"
	await_answers
	touch stop-posts
	wait "${writers[@]}"
	cut -d ' ' -f 2- posts | sort | uniq -c
	logbroker consume --from "$first" posts | sort >stored-posts
	expect '^$' uniq -d stored-posts
	expect '^$' comm -13 stored-posts <(awk '$2 == 204 { print $1 }' posts | sort)
}

# no_post_fails_in COMMAND...
no_post_fails_in() {
	under_posts "$@"
	# shellcheck disable=SC2016 # awk's field
	expect '^$' awk '$2 != 204' posts
}
