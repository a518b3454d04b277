#!/bin/bash
# Tests client/examples/load_postgres.py with a real PostgreSQL. Start it in the build directory.
#
#   run.sh          all tests, with one round of kills
#   run.sh ROUNDS   only the kills
#
# shellcheck disable=SC2317 # check calls the functions
# shellcheck source=tests/manual/postgres/kit.sh
. "$(dirname "$0")/kit.sh"

# produce FIRST LAST: each hundredth record is no JSON. The others have the form in which PostgreSQL prints them.
produce() {
	seq "$1" "$2" | sed 's/.*/{"n": &}/; /00}/s/}//' | logbroker produce --retry orders
}

has_caught_up() {
	gives "$(logbroker consume orders | wc -l)" 'SELECT count(*) FROM (SELECT log_partition, log_offset FROM orders
	    UNION SELECT log_partition, log_offset FROM orders_refused) AS loaded'
}

list_rows() {
	sql "SELECT log_partition, log_offset, data::text, 'good' FROM orders UNION ALL
	    SELECT log_partition, log_offset, encode(data, 'escape'), 'refused' FROM orders_refused ORDER BY 1, 2"
}

tables_equal_the_log() {
	local partition
	for partition in 0 1 2 3; do
		logbroker consume orders/$partition |
		    awk -v OFS='|' "{ print $partition, NR - 1, \$0, /}/ ? \"good\" : \"refused\" }"
	done >log
	list_rows >rows
	[ -s log ] && cmp log rows
}

# Restarts the broker with the topic t of gaps.sh, whose records are JSON strings here.
serve_gaps() {
	print_records() {
		local range
		for range in "${@:2}"; do seq -f "\"$1-%088g\"" "${range%-*}" "${range#*-}"; done
	}
	stop_broker
	rm -r data
	make_gaps
	more_topics='t = 2' log_keys='skippable_gaps = yes' start_gateway
}

# the_loader_gets_the_survivors_of_a_repair [OPTION...]: with --until, a second run loads the record after the last gap.
the_loader_gets_the_survivors_of_a_repair() {
	local topic=t
	serve_gaps
	start_loader "$@"
	if [ $# -gt 0 ]; then wait "$loader"; else await grep -qs 'offsets 100 to 104' loader.err; fi
	print_records 0 105-105 | logbroker produce t/0
	[ $# -gt 0 ] || await slowly gives 89 'SELECT count(*) FROM orders'
	[ "$(grep -oP 'skipped \K[0-9]+' loader.err | awk '{ sum += $1 } END { print sum }')" = 27 ]
	if [ $# -gt 0 ]; then load_all; else stop_loader; fi
	{ print_survivors 0; print_records 0 105-105; print_survivors 1; } |
	    awk -F '["-]' -v OFS='|' '{ print $2, $3 + 0, $0, "good" }' | cmp - <(list_rows)
}

# remove_unread PARTITION: the records 1 to 3 are removed, and the partition's number stays.
remove_unread() {
	seq 3 | logbroker produce "orders/$1"
	logbroker trim "orders/$1" --all --apply >trimmed
	echo "\"$1\"" | logbroker produce "orders/$1"
}

has_loaded() {
	gives "$*" "SELECT string_agg(data #>> '{}', ' ' ORDER BY data) FROM orders"
}

# fail_and_skip [OPTION...]: runs the commands that the failing loader prints, and adds their partition to $skipped.
fail_and_skip() {
	: >loader.err
	start_loader "$@"
	await test ! -e "/proc/$loader"
	loader_fails_with 'the log starts at 3 in partition .*add --on-gap earliest'
	sed 1d loader.err | TMPDIR=$PWD bash -e 2>seek.err | grep -x 'UPDATE 1'
	skipped+=$(grep -oP 'orders/\K[0-9]+(?= --to earliest)' loader.err)
}

# a_loss_stops_the_loader_until_the_step_for_its_partition [OPTION...]
a_loss_stops_the_loader_until_the_step_for_its_partition() {
	local skipped=
	remove_unread 0
	load_all
	remove_unread 1
	remove_unread 3
	fail_and_skip "$@"
	fail_and_skip "$@"
	[[ $skipped == 13 || $skipped == 31 ]]
	load_all
	has_loaded 0 1 3
}

a_loss_in_an_added_partition_needs_the_step_or_the_option() {
	local skipped=
	remove_unread 0
	load_all
	stop_broker
	more_topics='orders = 6' start_gateway
	remove_unread 4
	fail_and_skip --until now
	[ "$skipped" = 4 ]
	remove_unread 5
	start_loader --until now --on-gap earliest
	wait "$loader"
	grep -q 'skipped 3 records' loader.err
	has_loaded 0 4 5
}

tables_outside_the_search_path_are_not_created_again() {
	produce 1 5
	sql 'CREATE SCHEMA app'
	table=app.orders load_all
	start_loader --until now
	loader_fails_with 'app.orders_position is outside the search path'
	gives '' "SELECT to_regclass('orders')"
	table=public.orders load_all
	load_all
	tables_equal_the_log
}

an_unlogged_table_is_refused() {
	local name
	load_all
	produce 1 5
	for name in orders{,_refused,_position}; do
		sql "ALTER TABLE $name SET UNLOGGED"
		start_loader --until now
		loader_fails_with "unlogged table $name;"
		sql "$(sed -n '$s/.*run: //p' loader.err)"
	done
	load_all
	tables_equal_the_log
}

each_loader_has_its_own_name() {
	local long=orders_of_all_our_customers_in_the_year_ database_name
	database_name=$(sql 'SELECT current_database()')
	produce 1 10
	for name in orders "$long"{1,2} b{ä,ö}; do
		table=$name load_all
	done
	table=other start_loader --until now --name chosen
	wait "$loader"
	logbroker clients --summary | awk 'NR > 1 && $NF != "(unnamed)" { print $NF }' >names.err
	grep -qx "$database_name.orders" names.err
	grep -qx chosen names.err
	[ "$(wc -l <names.err)" -eq 6 ]
}

a_stop_and_a_start_load_each_record_once() {
	produce 1 25000
	start_loader
	await slowly has_caught_up
	gives 0 "SELECT count(*) FROM pg_stat_activity WHERE state = 'idle in transaction'"
	stop_loader
	produce 25001 26000
	load_all
	load_all
	tables_equal_the_log
	# Each line of standard error reports one batch.
	[ "$(sed 's/^refused \([0-9]*\) of [0-9]* records; see the table "orders_refused"$/\1/' loader.err | paste -sd+)" = \
	    "$(sql "SELECT string_agg(n::text, '+' ORDER BY first) FROM
	    (SELECT count(*) AS n, min(ctid) AS first FROM orders_refused GROUP BY xmin::text) AS batches")" ]
}

post() {
	curl -fsS --data-binary "@$1" "$gateway/topics/orders/2?framing=none"
}

# Each bad record is the first of its kind in a batch, because COPY stops at the first.
bad_records_keep_their_bytes_and_get_a_reason() {
	local record reason offset=1
	printf '{\r\n\t"a": "\\\\N \\n \\" \303\251"\n}' >good
	while IFS='|' read -r record reason; do
		printf '%b' "$record" >bad
		post good
		post bad
		load_all
		gives "2|$(md5sum <bad | cut -c-32)|t" \
		    "SELECT log_partition, md5(data), reason ~ '$reason' FROM orders_refused WHERE log_offset = $offset"
		offset=$((offset + 2))
	done < <(printf '%s\n' '"\\u0000"|Unicode' '"\xff"|byte sequence' '1\x00|byte sequence' 'hello|Token' '\\N|Token' \
	    '1\n\\.\n|Token' '1e999999|numeric' "$(printf %0200000d 0 | tr 0 '[')|stack depth")
	gives '8|8' "SELECT count(*), count(*) FILTER (WHERE data = '$(<good)') FROM orders"
}

# a_wrong_schema_refuses_no_record CHANGE MESSAGE REPAIR
a_wrong_schema_refuses_no_record() {
	load_all
	sql "ALTER TABLE $1"
	produce 100 300
	start_loader
	loader_fails_with "$2"
	sql "ALTER TABLE $3"
	[ -z "$(list_rows)" ]
	load_all
	tables_equal_the_log
}

a_database_in_another_encoding_is_refused() {
	createdb -E LATIN1 -T template0 latin
	PGDATABASE=latin start_loader --until now
	loader_fails_with UTF-8
}

# a_table_without_its_position_is_not_loaded_again RECORD STATEMENT
a_table_without_its_position_is_not_loaded_again() {
	produce "$1" "$1"
	load_all
	sql "$2 orders_position"
	for _ in 1 2; do
		start_loader --until now
		loader_fails_with 'have rows'
	done
	tables_equal_the_log
}

a_mistyped_topic_is_named_and_changes_nothing() {
	produce 1 5
	load_all
	topic=order start_loader --until now
	loader_fails_with 'topic order; check the URL'
	gives orders 'SELECT topic FROM orders_position'
	tables_equal_the_log
}

a_first_start_with_another_topic_does_not_admit_it_later() {
	topic=other load_all
	produce 1 5
	load_all
	echo 6 | logbroker produce other
	topic=other start_loader --until now
	loader_fails_with 'have rows'
	tables_equal_the_log
}

a_malformed_database_does_not_show_its_password() {
	database=postgresql+psycopg://test:secret@/shop start_loader
	loader_fails_with 'must be like'
	[[ $(<loader.err) != *secret* ]]
}

an_adapted_check_sets_aside_what_a_column_refuses() {
	load_all
	type_sql 'ADD customer'
	printf '{"customer":%s}\n' 7 null '"bob"' | logbroker produce orders/0
	sed "s/RETURN NULL;/$(grep -o 'IF (converted.*' "$program") &/" "$program" >adapted.py
	program=adapted.py load_all
	gives '7|2' 'SELECT customer, count(*) FROM orders, orders_refused GROUP BY customer'
}

a_name_stays_text() {
	produce 1 5
	sql 'CREATE SCHEMA shop'
	table='shop.My "orders"; --' load_all
	gives 5 'SELECT count(*) FROM shop."My ""orders""; --"'
}

an_outage_of_the_database_ends_the_loader() {
	produce 1 10
	start_loader
	await slowly has_caught_up
	stop_postgres
	produce 11 20
	loader_fails_with connection
	start_postgres
	load_all
	tables_equal_the_log
}

# The loader pauses for 0.2 s, so a slow machine only lowers the count.
a_trickle_shares_commits() {
	local began n
	produce 1 1
	start_loader
	await slowly has_caught_up
	began=$SECONDS
	for n in {1..99}; do
		echo "{\"n\": $n}"
		sleep 0.02
	done | logbroker produce --linger 0 orders
	await slowly has_caught_up
	[ "$(sql 'SELECT count(DISTINCT xmin::text) FROM orders')" -le $((5 * (SECONDS - began + 1) + 2)) ]
}

the_manual_loads_a_topic_and_shows_the_lag() {
	produce 1 70
	type_commands dbname=shop | grep -x ' *70'
	produce 71 75
	type_commands /dev/stdin >report
	[ "$(awk 'NR == 1 { while ($++i != "LAG" && i < NF); } { sum += $i } END { print sum }' report)" = 5 ]
	print_commands loader.prom | sed 's,/var/lib/prometheus/node-exporter,.,; s/^[* ]*job //' | sh
	[ "$(awk '/^logbroker_checkpoint_lag_records/ { sum += $NF } END { print sum }' loader.prom)" = 5 ]
	PGDATABASE=shop sql 'UPDATE orders_position SET position = NULL'
	if type_commands /dev/stdin 2>report.err; then return 1; fi
	grep -q 'has no position' report.err
}

the_database_outlives_a_restore_of_the_broker() {
	seq 10 | logbroker produce -a forced orders/0
	logbroker backup backup >copied
	seq 11 20 | logbroker produce orders/0
	load_all
	stop_broker
	rm -r data
	logbroker restore backup data >copied
	start_gateway
	seq 21 30 | logbroker produce orders/0
	start_loader --until now
	loader_fails_with ' 409 '
	sql "$(print_example 'UPDATE orders_position' $manual |
	    sed "s/\\\\(aq/'/g; s/0:4711,1:250/0:10,1:0,2:0,3:0/")"
	load_all
	gives '30|30|20' 'SELECT count(*), count(DISTINCT data), count(DISTINCT log_offset) FROM orders'
}

lock_position() {
	hold_lock 'SELECT FROM orders_position FOR UPDATE'
}

has_ended_after_signal() {
	! kill "$loader" 2>/dev/null
}

a_second_signal_ends_a_blocked_loader() {
	load_all
	produce 1 5
	lock_position
	start_loader
	await_blocked 1
	await slowly has_ended_after_signal
}

a_job_that_is_stopped_early_fails() {
	load_all
	produce 1 5
	lock_position
	start_loader --until now
	await_blocked 1
	kill "$loader"
	release_lock
	loader_fails_with 'stopped by a signal'
	load_all
	tables_equal_the_log
}

# Makes two loaders hold the same batch: a lock stops both at their UPDATE.
race_two_loaders() {
	local first
	set_isolation serializable
	lock_position
	start_loader --until now
	first=$loader
	start_loader --until now
	await_blocked 2
	release_lock
	wait "$first"
	wait "$loader"
}

# two_loaders_double_nothing RECORDS_BEFORE: with none, the position is NULL.
two_loaders_double_nothing() {
	produce 1 "$1"
	load_all
	produce 1000 2000
	race_two_loaders
	grep -q 'another copy' loader.err
	tables_equal_the_log
}

start_job() {
	start_loader --until now
	jobs+=("$loader")
}

# two_first_starts_may_overlap [start_pooler]
two_first_starts_may_overlap() {
	local jobs=()
	"${@:-:}"
	produce 1 10
	database=${pooled:-} overlap_first_starts start_job
	wait "${jobs[0]}"
	wait "${jobs[1]}"
	tables_equal_the_log
}

# psycopg would prepare a statement at its sixth use.
a_pooler_keeps_nothing_of_the_loader() {
	local first
	start_pooler
	database=$pooled start_loader
	for first in {1..8}00; do
		produce "$first" $((first + 1))
		await slowly has_caught_up
	done
	stop_loader
	pool_has_no_state
	produce 1000 1001
	database=$pooled load_all
	load_all
	tables_equal_the_log
}

the_rights_of_the_manual_are_enough() {
	load_all
	sql 'CREATE ROLE loader LOGIN; CREATE ROLE job; CREATE UNIQUE INDEX ON orders (data)'
	type_sql 'TO loader'
	printf '%s\n' 1 1 x | logbroker produce orders/0
	database=user=loader load_all
	gives '1|2' 'SELECT count(DISTINCT orders.data), count(*) FROM orders, orders_refused'
	sql "REVOKE TEMPORARY ON DATABASE $PGDATABASE FROM PUBLIC"
	database=user=loader start_loader --until now
	loader_fails_with 'permission denied to create temporary'
}

the_service_of_the_manual_follows_the_topic() {
	load_all
	sql 'CREATE ROLE loader LOGIN; CREATE ROLE job' 2>/dev/null || :	# roles outlive a test
	type_sql 'TO loader'
	start_service loader
	loader=$!
	produce 1 150
	await slowly has_caught_up
	stop_loader
	tables_equal_the_log
}

# The migration gets its lock between the loader's first transaction and its read of the position.
a_start_outlasts_a_rewrite_of_the_position() {
	load_all
	set_isolation 'repeatable read'
	produce 1 5
	hold_lock 'LOCK orders'
	start_loader --until now
	await_blocked 1 UNION
	begin_migration 'LOCK orders_position'
	release_lock
	await_blocked 1 'SELECT position'
	commit_migration 'ALTER TABLE orders_position ALTER topic TYPE varchar(200)'
	wait "$loader"
	tables_equal_the_log
}

# send_orders ID...: each record also has its place in this call. As in the tutorial, different events may have the same order.
send_orders() {
	printf '%s\n' "$@" | awk '{ print /[0-9]/ ? "{\"id\": " $0 ", \"order\": 3, \"copy\": " NR "}" : $0 }' |
	    logbroker produce orders/0
}

the_first_record_with_an_id_is_loaded() {
	load_all
	type_sql 'INDEX ON orders'
	send_orders 1 2 1 3 2
	load_all
	send_orders 3 4 bad 4
	load_all
	send_orders bad 4 5
	load_all
	gives '0 1 3 6 11' "SELECT string_agg(log_offset::text, ' ' ORDER BY log_offset) FROM orders"
	gives '2 4 5 8 10' "SELECT string_agg(log_offset::text, ' ' ORDER BY log_offset) FROM orders_refused
	    WHERE reason ~ '^repeat'"
	gives '{"id": 1, "order": 3, "copy": 3}' "SELECT encode(data, 'escape') FROM orders_refused WHERE log_offset = 2"
	printf 'refused %s records; see the table "orders_refused"\n' '2 of 5' '3 of 4' '2 of 3' | diff - loader.err
}

# Each repeat has the offset of a new record in the other partition. With --until, a batch would have only one partition.
repeats_in_two_partitions_of_a_batch_are_set_aside() {
	load_all
	sql 'CREATE UNIQUE INDEX ON orders (data)'
	printf '%s\n' 1 1 2 | logbroker produce orders/0
	printf '%s\n' 3 4 4 | logbroker produce orders/1
	start_loader
	await slowly gives 4 'SELECT count(*) FROM orders'
	stop_loader
	gives $'0|1\n1|2' 'SELECT log_partition, log_offset FROM orders_refused ORDER BY 1'
	grep -q 'refused 2 of 6' loader.err
}

# COPY buffers 1,000 rows, so it meets the repeat before the bad record.
a_bad_record_long_after_a_repeat_is_set_aside() {
	load_all
	type_sql 'INDEX ON orders'
	send_orders 1 {1..1500} bad
	load_all
	gives '1500|2' 'SELECT (SELECT count(*) FROM orders), count(*) FROM orders_refused'
}

# another_violation_stops_the_loader STATEMENTS MESSAGE
another_violation_stops_the_loader() {
	load_all
	sql "$1"
	printf '%s\n' 1 1 | logbroker produce orders/0
	start_loader --until now
	loader_fails_with "$2"
	[ -z "$(list_rows)" ]
}

a_loader_that_has_lost_a_race_stops_at_a_signal() {
	produce 1 10
	start_loader
	await slowly has_caught_up
	sql 'UPDATE orders_position SET position = NULL'
	produce 11 20
	await grep -q 'another copy' loader.err
	kill "$loader"
	await slowly test ! -e "/proc/$loader"
	wait "$loader"
}

# As a service manager would.
restart_ended_loaders() {
	local copy
	for copy in 0 1; do
		[[ -z ${loaders[copy]:-} || ! -e /proc/${loaders[copy]} ]] || continue
		start_loader
		loaders[copy]=$loader
	done
}

has_moved_from() {
	local now
	restart_ended_loaders
	now=$(sql 'SELECT position FROM orders_position' 2>/dev/null) && [ "$now" != "$1" ]
}

produce_until_told() {
	local first=1
	until [ -e enough ]; do
		produce $first $((first + 999))
		first=$((first + 1000))
		sleep 0.1
	done
}

# run_kills ROUNDS: two loaders run beside a producer. A slow trigger lets most kills hit an open transaction.
run_kills() {
	local loaders=() producer victim
	produce_until_told 2>producer.err &
	producer=$!
	await slowly has_moved_from ''
	sql "CREATE FUNCTION linger() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.1); RETURN NULL; END';
	    CREATE TRIGGER linger AFTER INSERT ON orders EXECUTE FUNCTION linger()"
	for _ in $(seq "$1"); do
		for victim in 0 1 broker postgres; do
			sleep "0.$((RANDOM % 4))$RANDOM"
			case $victim in
			broker) kill_broker && start_gateway ;;
			postgres) kill_postgres && await slowly start_postgres ;;
			*) { kill -KILL "${loaders[victim]}" && wait "${loaders[victim]}"; } 2>/dev/null || : ;;
			esac
			await slowly has_moved_from "$(sql 'SELECT position FROM orders_position')"
		done
	done
	touch enough
	wait $producer
	load_all
}

kills_lose_and_double_nothing() {
	run_kills "$1"
	tables_equal_the_log
	echo "| $(($1 * 4)) kills, $(wc -l <rows) records, $(grep -c 'another copy' loader.err) lost races"
}

# without_the_guard_records_are_doubled COMMAND...
without_the_guard_records_are_doubled() {
	sed 's/position IS NOT DISTINCT FROM %s/(true OR position = %s)/' "$program" >unguarded.py
	program=unguarded.py
	load_all
	produce 1 1000
	"$@"
	if tables_equal_the_log; then return 1; fi
	[ -n "$(uniq -d rows)" ]
}

make_postgres "$scratch/postgres" || exit
if [ $# -eq 1 ]; then
	check with_servers kills_lose_and_double_nothing "$1"
	check with_servers without_the_guard_records_are_doubled run_kills 3
	finish
	exit
fi
check with_servers a_stop_and_a_start_load_each_record_once
check with_servers bad_records_keep_their_bytes_and_get_a_reason
check with_servers a_wrong_schema_refuses_no_record 'orders ALTER data TYPE integer USING 0' 'for type integer' \
    'orders ALTER data TYPE jsonb USING NULL'
check with_servers a_wrong_schema_refuses_no_record 'orders RENAME TO gone' '"orders" does not exist' 'gone RENAME TO orders'
check with_servers a_database_in_another_encoding_is_refused
check with_servers a_table_without_its_position_is_not_loaded_again 1 'DROP TABLE'
check with_servers a_table_without_its_position_is_not_loaded_again 100 'DELETE FROM'
check with_servers a_mistyped_topic_is_named_and_changes_nothing
check with_servers a_first_start_with_another_topic_does_not_admit_it_later
check with_servers a_malformed_database_does_not_show_its_password
check with_servers an_adapted_check_sets_aside_what_a_column_refuses
check with_servers a_second_signal_ends_a_blocked_loader
check with_servers a_job_that_is_stopped_early_fails
check with_servers each_loader_has_its_own_name
check with_servers a_name_stays_text
check with_servers an_outage_of_the_database_ends_the_loader
check with_servers the_manual_loads_a_topic_and_shows_the_lag
check with_servers the_database_outlives_a_restore_of_the_broker
check with_servers the_loader_gets_the_survivors_of_a_repair
check with_servers the_loader_gets_the_survivors_of_a_repair --until now
check with_servers a_loss_stops_the_loader_until_the_step_for_its_partition
check with_servers a_loss_stops_the_loader_until_the_step_for_its_partition --until now
check with_servers a_loss_in_an_added_partition_needs_the_step_or_the_option
check with_servers tables_outside_the_search_path_are_not_created_again
check with_servers an_unlogged_table_is_refused
check with_servers a_trickle_shares_commits
check with_servers two_first_starts_may_overlap
check with_servers two_first_starts_may_overlap start_pooler
check with_servers a_pooler_keeps_nothing_of_the_loader
check with_servers the_rights_of_the_manual_are_enough
check with_servers the_service_of_the_manual_follows_the_topic
check with_servers a_start_outlasts_a_rewrite_of_the_position
check with_servers repeats_in_two_partitions_of_a_batch_are_set_aside
check with_servers the_first_record_with_an_id_is_loaded
check with_servers a_bad_record_long_after_a_repeat_is_set_aside
check with_servers another_violation_stops_the_loader 'ALTER TABLE orders ADD UNIQUE (data) DEFERRABLE' deferrable
check with_servers another_violation_stops_the_loader "CREATE TABLE seen (data jsonb UNIQUE);
    CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO seen VALUES (NEW.data); RETURN NEW; END';
    CREATE TRIGGER note AFTER INSERT ON orders FOR EACH ROW EXECUTE FUNCTION note()" seen_data_key
check with_servers a_loader_that_has_lost_a_race_stops_at_a_signal
check with_servers two_loaders_double_nothing 0
check with_servers two_loaders_double_nothing 500
check with_servers without_the_guard_records_are_doubled race_two_loaders
check with_servers kills_lose_and_double_nothing 1
finish
