/*
 * logbroker bench against a real broker. No test depends on the machine's speed.
 */
#include "tests/kit/script.h"

#define FUNCTIONS \
	"bench() { logbroker bench -o json \"$@\" >out; echo exit $?; }\n" \
	"field() { for key; do sed \"s/.*\\\"$key\\\":\\([^,]*\\).*/\\1/\" out; done | xargs; }\n" \
	"holds() { awk \"BEGIN { if (!($1)) print \\\"false: $1\\\" }\"; }\n" \
	"ends() { logbroker topics \"$@\" | awk 'NR > 1 { print $4 }' | xargs; }\n" \
	"written() { [ \"$(ends t)\" -gt \"$1\" ]; }\n" \
	"refused() { text=$1; shift; logbroker bench \"$@\" 2>err; printf '%s ' $?; grep -qe \"$text\" err || cat err; }\n"

static const struct script scripts[] = {
	{ "produce writes what it counts, and only where it is asked to", FUNCTIONS
	    "bench produce -n 35 --batch-records 10 --record-size 3 t2; field records bytes complete; ends\n"
	    "bench produce -n 100 --batch-records 1 --connections 20 -a forced -p 1 t2; ends; logbroker tail -n 1 t2/0\n"
	    "bench produce -n 2 --record-size 1MiB -a none t; field bytes batch_records; ends t",
	    "exit 0\n35 105 true\n0 20 15\nexit 0\n0 20 115\nabc\nexit 0\n2097152 1\n2\n", "they stay in the topic" },
	{ "a run ends after its duration", FUNCTIONS
	    "bench produce --duration 20ms --batch-records 1 t; "
	    "holds \"$(field records) == $(ends t) && $(field seconds) >= 0.02\"\n"
	    "echo a | logbroker produce t; bench fetch --duration 20ms t; holds \"$(field seconds) >= 0.02\"",
	    "exit 0\nexit 0\n", NULL },
	{ "fetch repeats the log and prints a histogram", FUNCTIONS
	    "echo abc | logbroker produce -p 1 t2; bench fetch -n 9 --connections 2 t2; field records bytes\n"
	    "echo a | logbroker produce -p 0 t2; bench fetch -n 4 -p 0 t2; field bytes; ends\n"
	    "logbroker bench fetch -n 1 -p 0 t2 | grep -c -e '^total  *1 record,' -e ' p99.9 ' -e ' 1 100.0% |#'",
	    "exit 0\n9 27\nexit 0\n4\n0 1 1\n3\n", NULL },
	{ "a rate holds for all connections together", FUNCTIONS
	    "bench e2e --rate 500 -n 25 --connections 3 --batch-records 2 --record-size 10 t2\n"
	    "field records unsent_records foreign_records; holds \"$(field seconds) >= 0.05\"",
	    "exit 0\n25 0 0\n", NULL },
	/* If latency counted from the time of sending, the latencies could not add up to more than the run. */
	{ "latency counts from the scheduled time", FUNCTIONS
	    "for mode in produce e2e; do bench $mode --rate 1000000000 -n 1000 --in-flight 1 t\n"
	    "holds \"$(field p90_ms) > 12 * $(field seconds) && $(field max_ms) < 1000 * $(field seconds) + 1\"; done",
	    "exit 0\nexit 0\n", NULL },
	{ "figures that are easy to misread get a note", FUNCTIONS
	    "notes() { logbroker bench \"$@\" 2>&1 >out | grep -o -e repeatedly -e 'connections 2' -e visibility || echo none; }\n"
	    "notes produce -n 20 -a forced t; notes fetch -n 20 t; notes fetch -n 21 t\n"
	    "broker stop; sed -i 's/^workers = 1/workers = 2/' broker.ini\n"
	    "logsupervisor -f broker.ini 2>second & await grep -qs ^ready: second\n"
	    "notes produce -n 2 t2; notes produce -n 2 --connections 1 t2; notes e2e -n 1 t; notes e2e -n 1 -a forced t\n"
	    "kill $!; wait; broker start",
	    "none\nnone\nrepeatedly\nnone\nconnections 2\nnone\nvisibility\n", NULL },
	{ "the result says what the acknowledgement meant", FUNCTIONS
	    "broker stop; printf '[topic t]\\nvisibility = written\\nflush_interval = off\\n' >>broker.ini\n"
	    "printf '[topic t2]\\nvisibility = durable\\n' >>broker.ini\n"
	    "logsupervisor -f broker.ini 2>second & await grep -qs ^ready: second\n"
	    "meant() { logbroker bench -o json -n 300 \"$@\" >out 2>err; printf '%s, ' \"$(field ack)\"\n"
	    "logbroker bench -n 1 \"$@\" | sed -n 's/^ack  *//p'; grep -o 'also waits' err; }\n"
	    "meant produce t2; meant e2e --rate 10000 t2; meant produce -a written -p 1 t2; meant produce -a none t2\n"
	    "meant produce t; meant produce -a written t; meant produce -a forced t; kill $!; wait; broker start",
	    "forced, forced: the broker answered after the flush\n"
	    "forced, forced: the broker answered after the flush\n"
	    "forced, forced: the broker answered after the flush\nalso waits\n"
	    "none, none: the broker did not answer\n"
	    "written, written: the broker answered before the flush\n"
	    "written, written: the broker answered before the flush\n"
	    "forced, forced: the broker answered after the flush\n", NULL },
	{ "a few kilobytes are not rounded to zero", "logbroker bench produce -n 20 t | grep -o '[0-9.]* MB in'",
	    "0.002 MB in\n", NULL },
	{ "a rate that is not reached is reported", FUNCTIONS
	    "bench produce --rate 1000000000 --duration 10ms t; echo $(($(field unsent_records) + $(ends t)))",
	    "exit 0\n10000000\n", "the rate was not reached" },
	{ "e2e ignores another run, and a signal prints the result", FUNCTIONS
	    "logbroker bench e2e --rate 100 --duration 1h -o json t >first & await written 0\n"
	    "overlaps() { logbroker bench e2e -n 30 -o json t >out 2>err && grep -q 'from other producers' err; }\n"
	    "await overlaps; field records; kill -INT $!; wait $!; echo exit $?; mv first out; field complete",
	    "30\nexit 7\nfalse\n", "interrupted" },
	{ "a broker that goes away ends the run with a result", FUNCTIONS
	    "for mode in produce e2e; do n=$(ends t); bench $mode --rate 100 --duration 1h t &\n"
	    "await written $n; broker stop; wait; field complete; refused 'cannot connect' $mode t; broker start; done",
	    "exit 7\nfalse\n4 exit 7\nfalse\n4 ", NULL },
	{ "a run that cannot work is refused before it writes", FUNCTIONS
	    "refused 'unknown topic' produce nope; refused 'no partition 2' e2e -p 2 t2\n"
	    "refused 'records of up to' produce --record-size 8388600 t; refused 'no records to fetch' fetch t\n"
	    "refused 'produce, fetch or e2e' read t; refused 'for produce and e2e' fetch -a written t\n"
	    "refused 'at least 10' e2e --record-size 9 t; refused 'per second' produce --rate 0 t\n"
	    "refused '8 MiB' produce --batch-records 100000 t; refused '1 GiB' produce --record-size 1M --connections 2000 t\n"
	    "ulimit -n 64; refused 'open files' produce --connections 100 t; ends",
	    "3 3 3 2 2 2 2 2 2 2 2 0 0 0\n", NULL },
};

int
main(void)
{
	return script_main("bench_verb", scripts, sizeof(scripts) / sizeof(scripts[0]));
}
