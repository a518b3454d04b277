/*
 * Shell functions for the tests of backup and restore; see also tests/kit/script.h.
 *
 *   put FIRST LAST           produces numbers to t durably; with checksums, each takes 100 bytes
 *   configure LINE...        adds settings of t and reloads
 *   at CALL COMMAND ARGS...  runs logbroker ARGS with tests/faults/interrupt_preload.c
 *   lb ARGS...               the same without an interruption
 *   try COMMAND...           prints its line about t/0 and its exit status
 *   switch BACKUP            restarts the broker on a restored and verified copy
 *   flip FILE POSITION       changes one bit, and keeps the time of the file
 *   holds FIRST LAST         prints "ok" if t has exactly these records
 */
#ifndef TESTS_BACKUP_SCRIPT_H
#define TESTS_BACKUP_SCRIPT_H

#include "tests/kit/script.h"

#define SETUP \
	"export LOGBROKER_CONTROL=$PWD/control.sock; first=00000000000000000000.log; die='kill -9 $PPID'\n" \
	"put() { seq -f %092g $1 $2 | logbroker produce -a forced --batch-records 5 --linger 20s t; }\n" \
	"configure() { grep -q 'topic t' broker.ini || set -- '[topic t]' \"$@\"\n" \
	"  printf '%s\\n' \"$@\" >>broker.ini; broker reloads; logbroker reload >out; }\n" \
	"at() { call=$1 with=$2; shift 2; " \
	"INTERRUPT_AT=$call INTERRUPT_WITH=$with LD_PRELOAD=$build/tests/faults/interrupt.so \\\n" \
	"  ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 logbroker \"$@\" >out; }\n" \
	"lb() { at 0 : \"$@\"; }\n" \
	"try() { \"$@\"; code=$?; grep ^t/0 out; echo exit $code; }\n" \
	"switch() { broker stop; rm -r data; lb restore $1 data && logbroker verify data >&2 || echo bad; broker start; }\n" \
	"flip() { touch -r $1 stamp; printf \"\\\\$(printf %o $(($(od -An -tu1 -j$2 -N1 $1) ^ 2)))\" |\n" \
	"  dd of=$1 bs=1 seek=$2 conv=notrunc status=none; touch -r stamp $1; }\n" \
	"holds() { seq -f %092g $1 $2 >wanted; logbroker consume t | cmp - wanted && echo ok; }\n"

#define SMALL_SEGMENTS SETUP "configure 'segment_bytes = 1KiB' 'retention_check_interval = 10ms'\n"

#endif
