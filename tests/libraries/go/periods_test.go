// These tests cover the note that keeps a second backfill from leaving out records.
package main

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"logbroker"
)

func TestAnEarlierBackfillFailsOnlyIfItWouldLeaveOutRecords(t *testing.T) {
	url := logbroker.StartTestBroker(t, []string{"t"}).URL("t")
	must(open(url, quiet).Append(patient(t), record))
	forEachReader(t, func(t *testing.T, kind readerKind) {
		directory := t.TempDir()
		backfill := func(since string, result error) error {
			run := kind(open(url, quiet), directory, logbroker.WithSince(since), untilNow)
			return run(patient(t), func(logbroker.Record) error { return result })
		}
		note := func() string {
			return string(must(os.ReadFile(must(filepath.Glob(filepath.Join(directory, "*since")))[0])))
		}
		same(t, "a failed start", backfill("@2000", io.EOF), io.EOF)
		same(t, "the note", note(), "@2000.000\n")
		succeed(t, backfill("@1000.5", nil))
		same(t, "the lowered note", note(), "@1000.500\n")
		succeed(t, backfill("@2000", io.EOF))
		succeed(t, backfill("20000d", io.EOF))
		mention(t, backfill("@999", nil), " began at 1970-01-01T00:16:40Z, after this since, so the run would leave out")
		same(t, "the kept note", note(), "@1000.500\n")
	})
}

func TestAConsumerLowersItsNoteOnlyUnderTheLock(t *testing.T) {
	var asked journal
	in, directory := newSource(1), t.TempDir()
	url := listen(t, func(w http.ResponseWriter, r *http.Request) {
		asked.warn(r.FormValue("since"))
		w.Header().Set("Logbroker-Since", r.FormValue("since"))
		in.serve(w, r)
	})
	backfill := func(since string) error {
		run := readerKinds["Run"](open(url, quiet), directory, logbroker.WithSince(since), untilNow)
		return run(patient(t), func(logbroker.Record) error { return io.EOF })
	}
	same(t, "the first start", backfill("@2.000"), io.EOF)
	lock, result := must(os.Open(filepath.Join(directory, "lock"))), make(chan error, 1)
	succeed(t, syscall.Flock(int(lock.Fd()), syscall.LOCK_EX))
	go func() { result <- backfill("@1.000") }()
	await(t, "the consumer retries", func() bool { return asked.count("@1.000") > 1 || len(result) > 0 })
	same(t, "records before the lock", len(result), 0)
	lock.Close()
	same(t, "the second start", <-result, io.EOF)
	same(t, "the note", string(must(os.ReadFile(filepath.Join(directory, "since")))), "@1.000\n")
}
