# shellcheck shell=bash
# The tests of compose.sh that upgrade a project under a busy producer. They need the history of the repository.
: "${work:?}" "${top:?}"

# Gives both images a new label, in place of a new release, and replaces the containers.
upgrade_images() {
	local image release=$EPOCHREALTIME options=()
	[ "$ENGINE" = docker ] || options=(--format docker --pull-never)
	for image in logbroker logbroker-backup; do
		engine build -q "${options[@]}" -t docker.io/library/$image -f - conf <<<"FROM $image"$'\n'"LABEL release=$release"
	done
	keep_output docker compose up -d
	[ "$(engine inspect --format '{{.Config.Labels.release}}' logbroker-{broker,backup}-1 | uniq)" = "$release" ]
}

the_folder_of_the_last_release_works_and_takes_the_new_files() {
	mkdir "$work/old"
	cd "$work/old" || return
	git -C "$top" archive "$("$top/tests/kit/last_release.sh"):etc/compose" | tar -x
	echo "LOGBROKER_SOURCE=$work/tree" >.env
	docker compose up -d
	all_is_well
	docker compose down -v
	go_back first
	start_producer
	# As git does, this replaces each file, so the running containers keep the old steps.sh.
	cp -r --remove-destination "$work"/tree/etc/compose/{compose.yaml,steps.sh,conf} .
	keep_output docker compose up -d
	stop_producer
	all_is_well
	down_v_under_a_busy_producer_loses_and_repeats_nothing
	docker compose down -v
	clear_ledger
}

# measure_outage TEXT
measure_outage() {
	start_producer
	upgrade_images
	await_more_records
	echo "| outage of an upgrade with $1: $(print_outage)"
	stop_producer
}

add_week_of_pieces() {
	local state
	state=$(engine volume inspect --format '{{.Mountpoint}}' logbroker_backup-state)/rclone:vault:first/state
	docker compose stop backup
	echo "$state" >"$work/order"
	await test ! -e "$work/order"
	chown 9092 "$state"
	# A new container has an empty log.
	docker compose rm -f backup
	docker compose up -d
}

an_upgrade_loses_nothing_with_any_bucket() {
	local store
	mkdir "$work/outages"
	cd "$work/outages" || return
	cp -r "$top"/etc/compose/{compose.yaml,example.env,steps.sh,conf} .
	remove_all
	clear_ledger
	rm -f "$work/port"
	"$top/tests/backup/continuous/store_server.py" "${bucket:?}" "$work/order" >"$work/port" &
	store=$!
	# shellcheck disable=SC2064 # the server's number is known now
	trap "kill -KILL $store" EXIT
	await test -s "$work/port"
	sed "s|=https:.*|=http://$bucket:$(<"$work/port")|; s/shop-backup/bucket/" example.env >>.env
	sed -i "s/=PASSWORD/=$(engine run --rm logbroker-backup rclone obscure made-up)/" .env
	docker compose up -d
	all_is_well
	measure_outage "a good bucket"
	await logged backup 'up to date'
	add_week_of_pieces
	await logged backup 'up to date, in the folder 000001'
	measure_outage "a week of pieces"
	await logged backup 'up to date, in the folder 000001'
	kill -STOP $store
	measure_outage "a hanging bucket"
	ledger_holds
	remove_all
}
