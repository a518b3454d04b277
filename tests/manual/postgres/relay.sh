#!/bin/bash
# Tests client/examples/relay_postgres.py with a real PostgreSQL. Start it in the build directory.
#
# shellcheck disable=SC2317 # check calls the functions
# shellcheck source=tests/manual/postgres/kit.sh
. "$(dirname "$0")/kit.sh"
# shellcheck source=tests/kit/skip.sh
. "$top/tests/kit/skip.sh"
log_keys='visibility = durable'

# insert FIRST LAST [KEY]: the data is the number. Without KEY, the rows take turns among seven keys. The key 1 has partition 0.
insert() {
	sql "INSERT INTO outbox (key, data) SELECT ${3:-n % 7}, to_jsonb(n) FROM generate_series($1, $2) AS n"
}

await_empty_outbox() {
	await slowly gives '0|t' 'SELECT count(*), EXISTS (SELECT FROM outbox_ends) FROM outbox'
}

handles_sigterm() {
	grep -q '^SigCgt:.*[4-7c-f]...$' "/proc/$relay/status" && [[ $(<"/proc/$relay/comm") == python* ]]
}

stop_relay() {
	await handles_sigterm
	kill "$relay"
	wait "$relay"
}

kill_relay() {
	kill -KILL "$relay"
	wait "$relay" || :
} 2>/dev/null

relay_all() {
	start_relay
	await_empty_outbox
	stop_relay
}

relay_fails_with() {
	await test ! -e "/proc/$relay"
	fails_with "$relay" relay.err "$1"
}

# Returns when a relay has appended its first batch, and has stopped itself before it deletes the rows. See also $PAUSE_BEFORE.
start_paused_relay() {
	relay_program=$here/paused_relay.py start_relay
	await grep -q '^State:.T' "/proc/$relay/status"
}

# Prints the key and the data of each record of the relay.
list_events() {
	logbroker consume orders | sed -n 's/^{"id":"[-0-9a-f]*","time":"[^"]*","key":"\([0-9]*\)","data":\([0-9]*\)}$/\1 \2/p'
}

# log_has NUMBER...: each once, and in the order of its key.
log_has() {
	list_events >events
	awk '$2 <= last[$1] { exit 1 } { last[$1] = $2 }' events
	cut -d' ' -f2 events | sort -n | diff - <(printf '%s\n' "$@")
}

a_backlog_and_later_rows_become_one_record_each() {
	relay_all
	insert 1 12000
	start_relay
	await_empty_outbox
	insert 12001 12005
	await_empty_outbox
	stop_relay
	log_has {1..12005}
	[ "$(<relay.err)" = 'relay_postgres: first start with the tables outbox and outbox_ends' ]
}

a_record_keeps_its_data_and_goes_to_the_partition_of_its_key() {
	local key=$'z\303\274rich "1"' data='{"a": 0.10, "b": 12345678901234567890123, "c": "x\ny"}' id deep
	deep=$(printf %02000d 0 | tr 0 '[')$(printf %02000d 0 | tr 0 ']')
	relay_all
	id=$(sql "INSERT INTO outbox (key, data, time) VALUES ('$key', '$data', '2026-06-01 14:00:00.5+02') RETURNING id")
	sql "INSERT INTO outbox (key, data) VALUES ('$key', '$deep')"
	PGTZ=Asia/Tokyo start_paused_relay
	kill_relay
	relay_all
	[ "$(logbroker consume orders | wc -l)" -eq 2 ]
	[ "$(logbroker consume -n 1 orders)" = \
	    "{\"id\":\"$id\",\"time\":\"2026-06-01T12:00:00.500000Z\",\"key\":\"${key//\"/\\\"}\",\"data\":$data}" ]
	echo mine | logbroker produce -a forced --key "$key" orders
	[ "$(logbroker consume -o jsonl orders | grep -o '"partition":[0-9]*' | sort -u | wc -l)" -eq 1 ]
}

the_hash_matches_the_vectors() {
	python3 - "$top/tests/vectors/partitioner-fnv1a.tsv" <<-'END'
	import sys, relay_postgres
	rows = [line.split("\t") for line in open(sys.argv[1], encoding="utf-8") if line[0] != "#"]
	assert rows and all(relay_postgres.hash_key(bytes.fromhex(row[0])) == int(row[1]) for row in rows)
	END
}

# The UPDATE moves the first row to the end of the table's file.
the_oldest_rows_go_first_wherever_they_are_stored() {
	relay_all
	insert 1 6000 1
	sql 'UPDATE outbox SET key = key WHERE number = 1'
	relay_all
	log_has {1..6000}
}

a_row_that_commits_late_is_sent() {
	local input
	relay_all
	exec {input}> >(psql -q)
	echo "BEGIN; INSERT INTO outbox (key, data) VALUES ('1', '1');" >&$input
	await slowly gives 1 "SELECT count(*) FROM pg_stat_activity WHERE state = 'idle in transaction' AND query ~ '^INSERT'"
	insert 2 2
	start_relay
	await_empty_outbox
	log_has 2
	echo 'COMMIT; \q' >&$input
	await slowly log_has_count 2
	stop_relay
	log_has 1 2
}

log_has_count() {
	[ "$(list_events | wc -l)" -eq "$1" ]
}

# the_rows_wait_through BEGIN END MESSAGE: the two functions begin and end an outage.
the_rows_wait_through() {
	start_relay
	await_empty_outbox
	insert 1 1
	await_empty_outbox
	"$1"
	insert 2 2000
	await slowly grep -q "$3.*the rows stay" relay.err
	gives t 'SELECT count(*) > 0 FROM outbox'
	"$2"
	await_empty_outbox
	stop_relay
	log_has {1..2000}
}

freeze_worker() {
	worker=$(pgrep -P "$broker" -x logworker)
	kill -STOP "$worker"
}

thaw_worker() {
	kill -CONT "$worker" || :	# on a slow machine, the supervisor has replaced it
}

fill_disk() {
	cat /dev/zero >"/proc/$broker/cwd/data/ballast" 2>/dev/null || :
}

free_disk() {
	rm "/proc/$broker/cwd/data/ballast"
}

the_rows_wait_for_a_full_disk() {
	logsupervisor() {
		mkdir data
		exec unshare -rm sh -c 'mount -t tmpfs -o size=8m,mode=700 none data && exec logsupervisor "$@"' - "$@"
	}
	with_servers the_rows_wait_through fill_disk free_disk 503
}

the_stored_start_of_a_batch_is_found() {
	relay_all
	insert 1 10 1
	sql "SELECT format('{\"id\":\"%s\",\"time\":\"\",\"key\":\"1\",\"data\":%s}', id, data) FROM outbox
	    ORDER BY number LIMIT 4" | logbroker produce -a forced orders/0
	relay_all
	log_has {1..10}
}

records_of_others_are_passed_over() {
	seq 3 | logbroker produce -a forced orders/0
	start_relay
	await_empty_outbox
	seq 6000 | logbroker produce -a forced orders/0
	printf '\377\0\n{"id":"\n{"id":"%036d"}\n' 0 | logbroker produce -a forced --framing lines orders/0
	insert 1 10 1
	await_empty_outbox
	stop_relay
	log_has {1..10}
	gives 6016 'SELECT expected_end FROM outbox_ends WHERE partition = 0'
}

an_outage_of_the_database_ends_the_relay() {
	start_relay
	await_empty_outbox
	insert 1 50
	stop_postgres
	relay_fails_with connection
	start_postgres
	insert 51 100
	relay_all
	log_has {1..100}
}

a_signal_ends_the_relay_after_its_round() {
	relay_all
	insert 1 100
	start_paused_relay
	kill "$relay"
	kill -CONT "$relay"
	wait "$relay"
	gives 0 'SELECT count(*) FROM outbox'
	log_has {1..100}
}

# The copy gathers for an hour. Neither a full round, nor large rows, nor a single row, nor a stop may wait for that.
rows_gather_only_after_a_round_of_a_few() {
	sed 's/^GATHER_SECONDS = 0.2/GATHER_SECONDS = 3600/' "$relay_program" >gathering.py
	relay_program=gathering.py start_relay
	await_empty_outbox
	sql "INSERT INTO outbox (key, data) SELECT '1', to_jsonb(repeat('x', 400000)) FROM generate_series(1, 3)"
	await_empty_outbox
	insert 1 5002
	await_empty_outbox
	insert 5003 5003
	sleep 0.3
	stop_relay
	gives 1 'SELECT count(*) FROM outbox'
}

# Its late statement must not move the expected end back.
a_frozen_relay_blocks_no_other() {
	local frozen
	relay_all
	insert 1 10 1
	start_paused_relay
	frozen=$relay
	insert 11 20 1
	relay_all
	kill "$frozen"
	kill -CONT "$frozen"
	wait "$frozen"
	gives 20 'SELECT expected_end FROM outbox_ends WHERE partition = 0'
	log_has {1..20}
}

# two_relays_may_race_at LEVEL
two_relays_may_race_at() {
	local first
	relay_all
	set_isolation "$1"
	insert 1 10 1
	hold_lock 'SELECT FROM outbox_ends FOR UPDATE'
	start_relay
	first=$relay
	start_relay
	await_blocked 2 DELETE
	release_lock
	await_empty_outbox
	stop_relay
	relay=$first stop_relay
	gives 10 'SELECT expected_end FROM outbox_ends WHERE partition = 0'
	log_has {1..10}
}

# Leaves the rows of one batch both in the log and in the outbox.
send_without_deleting() {
	start_paused_relay
	kill_relay
}

# a_rewrite_of_the_outbox_repeats_nothing EARLIER_STATEMENT
a_rewrite_of_the_outbox_repeats_nothing() {
	relay_all
	set_isolation 'repeatable read'
	insert 1 3 1
	send_without_deleting
	sql "$1"
	start_pooler
	begin_migration 'CREATE INDEX ON outbox (time)'
	database=$pooled start_relay
	await_blocked 1 DELETE
	commit_migration 'ALTER TABLE outbox ALTER key TYPE varchar(200)'
	await_empty_outbox
	stop_relay
	log_has 1 2 3
}

a_start_outlasts_a_rewrite_of_the_ends() {
	relay_all
	set_isolation 'repeatable read'
	insert 1 3
	begin_migration 'LOCK outbox_ends'
	start_relay
	await_blocked 1 outbox_ends
	commit_migration 'ALTER TABLE outbox_ends ALTER topic TYPE varchar(200)'
	await_empty_outbox
	stop_relay
	log_has 1 2 3
}

# Partition 0 is trimmed, and gets a short last batch. The partition of the key 2 then gets a full one.
dropped_ends_repeat_nothing() {
	local rows
	seq 3 | logbroker produce -a forced orders/0
	seq 3 | logbroker produce -a forced --key 2 orders
	relay_all
	logbroker trim orders/0 --before 3 --apply >trimmed
	for rows in '1 5 1' '6 5010 2'; do
		# shellcheck disable=SC2086 # three arguments
		insert $rows
		send_without_deleting
		sql 'DROP TABLE outbox_ends'
		relay_all
	done
	log_has {1..5010}
}

damage_stops_the_search_for_sent_rows_until_the_manuals_step() {
	relay_all
	insert 1 20 1
	relay_all
	echo damage | dd of=data/orders-0/00000000000000000000.log bs=1 seek=20 conv=notrunc status=none
	sql 'DROP TABLE outbox_ends'
	insert 21 21 1
	start_relay
	relay_fails_with 'is damaged'
	grep -q 'searching the end of the log.*Migrate the outbox' relay.err
	sql "$(print_commands 'outbox_ends VALUES' | sed 's/4711/20/; s/250/0/')"
	relay_all
	logbroker consume --from 20 orders/0 | sed 's/.*"data"://' | diff - <(echo '21}')
}

# The late append comes after another relay has searched the log, and before it registers the ends.
a_late_append_after_dropped_ends_is_found() {
	local frozen
	echo 0 | logbroker produce -a forced orders/0
	relay_all
	insert 1 5 1
	PAUSE_BEFORE=Relay.append start_paused_relay
	frozen=$relay
	sql 'DROP TABLE outbox_ends'
	PAUSE_BEFORE=Outbox.delete start_paused_relay
	kill "$frozen"
	kill -CONT "$frozen"
	wait "$frozen"
	kill -CONT "$relay"
	await_empty_outbox
	stop_relay
	log_has {1..5}
}

two_relays_may_fill_emptied_ends_together() {
	local first
	relay_all
	set_isolation 'repeatable read'
	insert 1 20
	start_paused_relay
	sql 'TRUNCATE outbox_ends'
	kill -CONT "$relay"
	has_status 1 wait "$relay"
	grep -q 'does not list the partitions' relay.err
	hold_lock 'LOCK outbox_ends IN SHARE MODE'
	start_relay
	first=$relay
	start_relay
	await_blocked 2 INSERT
	release_lock
	await_empty_outbox
	stop_relay
	relay=$first stop_relay
	log_has {1..20}
}

# create_lax_outbox ID_TYPE: as an ORM may.
create_lax_outbox() {
	sql "CREATE TABLE outbox (number serial PRIMARY KEY, id $1 DEFAULT gen_random_uuid(), time timestamptz,
	    key text, data json, bytes integer)"
}

# a_null_stops_the_relay_before_the_append COLUMN REPAIRED_VALUE
a_null_stops_the_relay_before_the_append() {
	create_lax_outbox uuid
	insert 1 3 1
	sql "UPDATE outbox SET $1 = NULL WHERE number = 2"
	start_relay
	relay_fails_with 'the row of outbox with the number 2 has no id or no key'
	sql "UPDATE outbox SET $1 = $2 WHERE number = 2"
	relay_all
	log_has 1 2 3
}

rows_without_bytes_keep_their_order() {
	create_lax_outbox uuid
	insert 1 3 1
	sql 'UPDATE outbox SET bytes = 1 WHERE number = 3'
	relay_all
	log_has 1 2 3
}

rows_without_bytes_are_measured() {
	create_lax_outbox uuid
	sql "INSERT INTO outbox (key, data) SELECT 1, to_json(repeat('x', 400000)) FROM generate_series(1, 3)"
	send_without_deleting
	[ "$(logbroker consume orders | wc -l)" -eq 2 ]
}

json_keeps_its_text_and_null_becomes_json() {
	local data=$'{"b":1e2,\n "a":7}'
	create_lax_outbox uuid
	sql "INSERT INTO outbox (key, data) VALUES ('1', '$data'), ('1', NULL)"
	relay_all
	logbroker consume orders | sed 's/^{"id":"[^"]*",//' | diff - <(printf '"time":"","key":"1","data":%s}\n' "$data" null)
	[ "$(logbroker consume -o jsonl orders | wc -l)" -eq 2 ]
}

an_id_of_type_text_repeats_nothing() {
	create_lax_outbox text
	start_relay
	await_empty_outbox
	sql "INSERT INTO outbox (id, key, data) VALUES (md5('1'), '1', '1')"
	relay_fails_with 'text = uuid'
	sql 'ALTER TABLE outbox ALTER id TYPE uuid USING id::uuid'
	relay_all
	log_has 1
}

# a_mistake_stops_the_relay_before_it_sends MISTAKE MESSAGE REPAIR
a_mistake_stops_the_relay_before_it_sends() {
	relay_all
	insert 1 3
	sql "$1"
	start_relay
	relay_fails_with "$2"
	log_has_count 0
	sql "$3"
	relay_all
	log_has 1 2 3
}

an_outbox_outside_the_search_path_is_not_created_again() {
	sql 'CREATE SCHEMA app'
	table=app.outbox start_relay
	PGOPTIONS=-csearch_path=app await_empty_outbox
	stop_relay
	start_relay
	relay_fails_with 'app.outbox exists.* give SCHEMA.outbox'
	gives '' "SELECT to_regclass('outbox')"
}

# The copy checks the table before each round, and each mistake comes while it runs.
a_policy_that_can_hide_rows_stops_the_relay() {
	local mistake n=0
	sed 's/^CHECK_SECONDS = 60/CHECK_SECONDS = 0/' "$relay_program" >checking.py
	relay_all
	sql 'CREATE ROLE guarded LOGIN; GRANT ALL ON outbox, outbox_ends TO guarded; ALTER TABLE outbox ENABLE ROW LEVEL SECURITY;
	    CREATE POLICY others ON outbox AS RESTRICTIVE TO test USING (false)'
	for mistake in 'DROP POLICY own ON outbox' "ALTER POLICY own ON outbox USING (key = '1')" \
	    'ALTER POLICY own ON outbox TO test' 'ALTER POLICY others ON outbox TO PUBLIC'; do
		sql 'DROP POLICY IF EXISTS own ON outbox; CREATE POLICY own ON outbox TO guarded USING (true)' 2>/dev/null
		: >relay.err
		database=user=guarded relay_program=checking.py start_relay
		n=$((n + 1))
		insert $n $n
		await_empty_outbox
		sql "$mistake"
		relay_fails_with 'row security can hide rows of outbox'
	done
	log_has {1..4}
}

# only_a_single_row_is_too_large BYTES
only_a_single_row_is_too_large() {
	local id
	relay_all
	insert 1 3000 1
	id=$(sql "INSERT INTO outbox (key, data) VALUES ('1', to_jsonb(repeat('x', $1))) RETURNING id")
	insert 3001 3002 1
	start_relay
	relay_fails_with "the id $id is too large for the broker; shorten or delete it"
	log_has {1..3000}
	sql "DELETE FROM outbox WHERE id = '$id'"
	relay_all
	log_has {1..3002}
}

a_row_that_cannot_be_deleted_is_not_sent_again() {
	local statement
	relay_all
	insert 1 3 1
	sql "CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
	    CREATE TRIGGER keep BEFORE DELETE ON outbox FOR EACH ROW WHEN (OLD.number = 2) EXECUTE FUNCTION keep()"
	for statement in '' '' 'DROP TABLE outbox_ends'; do
		sql "$statement"
		: >relay.err
		start_relay
		relay_fails_with 'DELETE has left rows in outbox'
	done
	sql 'DROP TRIGGER keep ON outbox'
	relay_all
	log_has 1 2 3
}

an_outbox_with_other_columns_is_named() {
	sql 'CREATE TABLE outbox (id serial, key text, data jsonb)'
	start_relay
	relay_fails_with '"number" does not exist; "Operate a relay"'
}

a_round_is_limited_in_bytes() {
	relay_all
	sql "INSERT INTO outbox (key, data) SELECT '1', to_jsonb(repeat('x', 400000)) FROM generate_series(1, 5)"
	start_paused_relay
	kill_relay
	[ "$(logbroker consume orders | wc -l)" -eq 2 ]
}

# The restored database gives out the numbers 11 to 15 again.
a_restored_database_repeats_nothing() {
	relay_all
	insert 1 10
	pg_dump --clean >dump.sql
	insert 11 15
	relay_all
	psql -q -v ON_ERROR_STOP=1 -f dump.sql >/dev/null
	insert 16 20
	relay_all
	log_has {1..20}
}

# a_failover_within_a_round_loses_nothing COMMAND: the standby lacks what COMMAND commits, and the rows 6 to 10.
a_failover_within_a_round_loses_nothing() {
	relay_all
	insert 1 5 1
	createdb -T "$PGDATABASE" "standby$checks"
	"$1"
	insert 6 10 1
	start_pooler
	database=$pooled start_paused_relay
	PGDATABASE=standby$checks
	insert 11 20 1
	configure_pooler "$PGDATABASE"
	psql -q 'port=6432 dbname=pgbouncer' -c RELOAD -c WAIT_CLOSE
	kill -CONT "$relay"
	await_empty_outbox
	stop_relay
	log_has {1..20}
}

# set_expected_end OFFSET: by the manual, for partition 0.
set_expected_end() {
	sql "$(print_example 'UPDATE outbox_ends' $manual | sed "s/4711/$1/")"
}

a_restored_broker_stops_the_relay_until_the_manuals_step() {
	relay_all
	insert 1 5 1
	relay_all
	logbroker backup backup >copied
	insert 6 8 1
	relay_all
	stop_broker
	rm -r data
	logbroker restore backup data >copied
	start_gateway
	start_relay
	relay_fails_with 'partition 0 ends at offset 5, before the expected end 8'
	set_expected_end 5
	insert 9 10 1
	relay_all
	log_has {1..5} 9 10
}

retention_past_the_expected_end_stops_the_relay_until_the_manuals_step() {
	relay_all
	insert 1 5 1
	start_paused_relay
	kill_relay
	logbroker trim orders/0 --before 5 --apply >trimmed
	start_relay
	relay_fails_with 'partition 0 starts at offset 5, after the expected end 0'
	set_expected_end 5
	relay_all
	log_has {1..5}
}

# The third record is lost. Its row is sent again, and so are the two before it.
a_gap_past_the_expected_end_stops_the_relay_until_the_manuals_step() {
	local segment=data/orders-0/00000000000000000000.log
	relay_all
	insert 1 5 1
	start_paused_relay
	kill_relay
	stop_broker
	printf x | dd of=$segment bs=1 seek="$(grep -abo '"data":3' $segment | cut -d : -f 1)" conv=notrunc status=none
	accept_losses
	log_keys+=$'\nskippable_gaps = yes' start_gateway
	start_relay
	relay_fails_with 'partition 0 has a gap before offset 3, after the expected end 0'
	set_expected_end 3
	relay_all
	[ "$(logbroker consume --on-gap earliest orders 2>consume.err | grep -oP '"data":\K[0-9]+' | xargs)" = '1 2 4 5 1 2 3' ]
}

more_partitions_are_used_only_after_the_manuals_step() {
	relay_all
	stop_broker
	more_topics='orders = 4' start_gateway
	insert 1 20
	type_sql 'LOCK outbox'
	relay_all
	grep -q 'the topic has 4 partitions, but the relay keeps using 2' relay.err
	[[ -z $(logbroker consume orders/2) && -z $(logbroker consume orders/3) ]]
	type_sql 'LOCK outbox'
	: >relay.err
	insert 21 40
	relay_all
	[[ ! -s relay.err && -n $(logbroker consume orders/2) && -n $(logbroker consume orders/3) ]]
	log_has_count 40
}

another_topic_is_refused() {
	topic=order start_relay
	relay_fails_with "unknown topic 'order'"
	relay_all
	insert 1 5
	topic=other start_relay
	relay_fails_with 'of the topic other; check the URL'
	[ -z "$(logbroker consume other)" ]
	sql 'DELETE FROM outbox_ends WHERE partition = 1'
	start_relay
	relay_fails_with 'does not list the partitions of the topic orders'
	gives 5 'SELECT count(*) FROM outbox'
}

a_name_stays_text_and_a_password_secret() {
	sql 'CREATE SCHEMA shop'
	table='shop.My "out"; --' start_relay
	await slowly sql "INSERT INTO shop.\"My \"\"out\"\"; --\" (key, data) VALUES ('1', '1')" 2>/dev/null
	await slowly log_has_count 1
	stop_relay
	database=postgresql+psycopg://test:secret@/shop start_relay
	relay_fails_with 'must be like'
	[[ $(<relay.err) != *secret* ]]
}

start_copy() {
	database=$pooled start_relay
	copies+=("$relay")
}

two_first_starts_may_overlap_behind_a_pooler() {
	local copies=() n
	start_pooler
	overlap_first_starts start_copy
	await_empty_outbox
	for n in {1..12}; do	# psycopg would prepare a statement at its sixth use
		insert "$n" "$n"
		await log_has_count "$n"
	done
	for relay in "${copies[@]}"; do
		stop_relay
	done
	pool_has_no_state
	log_has {1..12}
}

dump_schema() {
	pg_dump --schema-only | grep -v '^.\(un\)\?restrict'
}

the_tables_rights_service_and_alert_of_the_manual_work() {
	relay_all
	dump_schema >created
	sql 'DROP TABLE outbox, outbox_ends; CREATE ROLE app LOGIN; CREATE ROLE relay LOGIN; CREATE ROLE job LOGIN'
	type_sql 'CREATE TABLE outbox'
	dump_schema | diff created -
	type_sql 'TO relay'
	PGUSER=app insert 1 10
	sql "UPDATE outbox SET time = time - interval '100 s' WHERE number = 1"
	PGUSER=job type_sql 'min(time)' | grep -qx '[1-9][0-9][0-9]\.[0-9]*'
	start_service relay
	relay=$!
	await_empty_outbox
	stop_relay
	[ "$(type_sql 'min(time)')" = 0 ]
	log_has {1..10}
}

the_tutorial_takes_an_order_to_another_database() {
	local page=logbroker-tutorial.7 mask='s/[0-9a-f]/0/g'
	eval "$(print_commands dbname=store $page)" 2>relay.err
	relay=$!
	PGDATABASE=store await_empty_outbox
	PGDATABASE=store type_sql 'VALUES (1001' $page
	PGDATABASE=store await_empty_outbox
	[ "$(logbroker consume orders | sed "$mask")" = "$(print_example '"time":' $page | tr -d '\n' | sed "$mask")" ]
	type_commands dbname=reports $page | grep -x ' *1001'
	PGDATABASE=reports sql "$(print_commands 'INDEX ON orders' | sed s/orders/events/)"
	logbroker consume orders >repeat
	logbroker produce -a forced orders repeat
	PGDATABASE=reports table=events load_all
	grep -q 'refused 1 of 1' loader.err
	stop_relay
}

make_postgres "$scratch/postgres" || exit
check with_servers a_backlog_and_later_rows_become_one_record_each
check with_servers a_record_keeps_its_data_and_goes_to_the_partition_of_its_key
check the_hash_matches_the_vectors
check with_servers the_oldest_rows_go_first_wherever_they_are_stored
check with_servers a_row_that_commits_late_is_sent
check with_servers the_rows_wait_through stop_broker start_gateway ''
check with_servers the_rows_wait_through freeze_worker thaw_worker '\(may be\|nothing was\) stored'
if unshare -rm true; then
	check the_rows_wait_for_a_full_disk
else
	skip 'needs root or user namespaces' the_rows_wait_for_a_full_disk
fi
check with_servers the_stored_start_of_a_batch_is_found
check with_servers records_of_others_are_passed_over
check with_servers an_outage_of_the_database_ends_the_relay
check with_servers a_signal_ends_the_relay_after_its_round
check with_servers rows_gather_only_after_a_round_of_a_few
check with_servers a_frozen_relay_blocks_no_other
check with_servers two_relays_may_race_at 'read committed'
check with_servers two_relays_may_race_at serializable
check with_servers a_rewrite_of_the_outbox_repeats_nothing ''
check with_servers a_rewrite_of_the_outbox_repeats_nothing 'DROP TABLE outbox_ends'
check with_servers a_start_outlasts_a_rewrite_of_the_ends
check with_servers dropped_ends_repeat_nothing
more_topics='orders = 2' check with_servers damage_stops_the_search_for_sent_rows_until_the_manuals_step
check with_servers a_late_append_after_dropped_ends_is_found
check with_servers two_relays_may_fill_emptied_ends_together
check with_servers a_null_stops_the_relay_before_the_append id DEFAULT
check with_servers a_null_stops_the_relay_before_the_append key 1
check with_servers rows_without_bytes_keep_their_order
check with_servers rows_without_bytes_are_measured
check with_servers json_keeps_its_text_and_null_becomes_json
check with_servers an_id_of_type_text_repeats_nothing
check with_servers a_mistake_stops_the_relay_before_it_sends 'ALTER TABLE outbox SET UNLOGGED' 'outbox is unlogged' \
    'ALTER TABLE outbox SET LOGGED'
check with_servers a_mistake_stops_the_relay_before_it_sends 'ALTER TABLE outbox ALTER time TYPE timestamp' 'has no time zone' \
    'ALTER TABLE outbox ALTER time TYPE timestamptz'
check with_servers a_mistake_stops_the_relay_before_it_sends 'CREATE SCHEMA app; CREATE TABLE app.outbox ()' 'app.outbox exists' \
    'DROP TABLE app.outbox'
check with_servers an_outbox_outside_the_search_path_is_not_created_again
check with_servers a_policy_that_can_hide_rows_stops_the_relay
broker_keys='max_frame_bytes = 64KiB' check with_servers only_a_single_row_is_too_large 70000
check with_servers only_a_single_row_is_too_large 20000000
check with_servers a_row_that_cannot_be_deleted_is_not_sent_again
check with_servers an_outbox_with_other_columns_is_named
check with_servers a_round_is_limited_in_bytes
check with_servers a_restored_database_repeats_nothing
check with_servers a_failover_within_a_round_loses_nothing true
check with_servers a_failover_within_a_round_loses_nothing relay_all
check with_servers a_restored_broker_stops_the_relay_until_the_manuals_step
check with_servers retention_past_the_expected_end_stops_the_relay_until_the_manuals_step
check with_servers a_gap_past_the_expected_end_stops_the_relay_until_the_manuals_step
more_topics='orders = 2' check with_servers more_partitions_are_used_only_after_the_manuals_step
check with_servers another_topic_is_refused
check with_servers a_name_stays_text_and_a_password_secret
check with_servers two_first_starts_may_overlap_behind_a_pooler
check with_servers the_tables_rights_service_and_alert_of_the_manual_work
check with_servers the_tutorial_takes_an_order_to_another_database
finish
