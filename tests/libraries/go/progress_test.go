// These tests cover that a position moves only for finished work.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"logbroker"
)

func TestAReaderSavesOnlyAfterItsProducersHaveStored(t *testing.T) {
	forEachReader(t, func(t *testing.T, kind readerKind) {
		var stores [2]store
		in, directory := listen(t, newSource(2).serve), t.TempDir()
		outs := []string{listen(t, failing(20, &stores[0])), listen(t, failing(2, &stores[1]))}
		synctest.Test(t, func(t *testing.T) {
			var warnings journal
			var producers []*logbroker.Producer
			for _, out := range outs {
				producers = append(producers, must(open(out, quiet).NewProducer()))
				defer producers[len(producers)-1].Close(patient(t))
			}
			succeed(t, kind(open(in, warnings.warn), directory, untilNow)(patient(t), func(r logbroker.Record) error {
				var pool sync.WaitGroup
				for i, producer := range producers {
					same(t, "stored records", len(stores[i].list()), saved(directory))
					pool.Go(func() { forward(producer)(r) })
				}
				pool.Wait()
				return nil
			}))
			same(t, "the save", saved(directory), 2)
			same(t, "warnings in 16 s", warnings.count("a producer has not stored its records: "), 2)
		})
	})
}

func TestAStoppedReaderWaitsFiveSecondsAndSavesNothing(t *testing.T) {
	forEachReader(t, func(t *testing.T, kind readerKind) {
		in, out, directory := listen(t, newSource(2).serve), listen(t, refuse(503)), t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			var warnings journal
			producer, began := must(open(out, quiet).NewProducer()), time.Now()
			defer producer.Close(ended())
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			succeed(t, kind(open(in, warnings.warn), directory)(ctx, func(r logbroker.Record) error {
				if r.Offset > 0 {
					return errors.New("the reader did not wait")
				}
				return forward(producer)(r)
			}))
			same(t, "the wait", time.Since(began).Round(time.Second), 65*time.Second)
			same(t, "the save", saved(directory), 0)
			same(t, "warnings", warnings.count("WithDetached"), 7)
		})
	})
}

func TestAnExportFailsAfterThirtySecondsWithoutAnAcknowledgement(t *testing.T) {
	forEachReader(t, func(t *testing.T, kind readerKind) {
		in, out, directory := listen(t, newSource(2).serve), listen(t, refuse(503)), t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			producer, began := must(open(out, quiet).NewProducer()), time.Now()
			defer producer.Close(ended())
			run := kind(open(in, quiet), directory, untilNow)
			expect(t, run(patient(t), forward(producer)), logbroker.ErrUnavailable)
			same(t, "the wait", time.Since(began).Round(time.Second), 30*time.Second)
			same(t, "the save", saved(directory), 0)
		})
	})
}

func TestAnExportWaitsWhileAcknowledgementsArrive(t *testing.T) {
	var requests atomic.Int32
	in, directory := listen(t, newSource(1).serve), t.TempDir()
	out := listen(t, func(w http.ResponseWriter, r *http.Request) {
		if io.Copy(io.Discard, r.Body); requests.Add(1)%24 == 0 {
			acknowledge(w, r)
		} else {
			refuse(503)(w, r)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		producer, began := must(open(out, quiet).NewProducer()), time.Now()
		defer producer.Close(ended())
		succeed(t, readerKinds["Run"](open(in, quiet), directory, untilNow)(patient(t), func(logbroker.Record) error {
			succeed(t, producer.Send(patient(t), record))
			return producer.Send(patient(t), record, logbroker.WithKey(nil)) // This needs a second request.
		}))
		same(t, "a wait of over 30 s", time.Since(began) > 30*time.Second, true)
	})
}

func TestAReaderFailsAfterALossThatTheProgramHasSeen(t *testing.T) {
	forEachReader(t, func(t *testing.T, kind readerKind) {
		for _, row := range []struct {
			status int
			ctx    context.Context // of Close
			kind   error
		}{{413, patient(t), logbroker.ErrRefused}, {503, ended(), logbroker.ErrOutcomeUnknown}} {
			producer, directory := produce(t, refuse(row.status), quiet), t.TempDir()
			run := kind(open(listen(t, newSource(1).serve), quiet), directory, untilNow)
			expect(t, run(patient(t), func(r logbroker.Record) error {
				succeed(t, forward(producer)(r))
				expect(t, producer.Close(row.ctx), row.kind)
				return nil
			}), row.kind)
			same(t, "the save", saved(directory), 0)
		}
	})
}

func TestTheLossOfAnEarlierRecordDoesNotHideTheReadersOwn(t *testing.T) {
	earlier, own := produce(t, refuse(503), quiet), produce(t, refuse(503), quiet)
	succeed(t, earlier.Send(patient(t), record))
	directory := t.TempDir()
	run := readerKinds["Run"](serve(t, newSource(1).serve), directory, untilNow)
	expect(t, run(patient(t), func(r logbroker.Record) error {
		succeed(t, forward(own)(r))
		expect(t, own.Close(ended()), logbroker.ErrOutcomeUnknown)
		expect(t, earlier.Close(ended()), logbroker.ErrOutcomeUnknown)
		return nil
	}), logbroker.ErrOutcomeUnknown)
	same(t, "the save", saved(directory), 0)
}

func TestTheWaitLeavesTheReportOfADroppedRecordToTheProgram(t *testing.T) {
	producer := produce(t, refuse(413), quiet)
	run := readerKinds["Run"](serve(t, newSource(1).serve), t.TempDir(), untilNow)
	expect(t, run(patient(t), forward(producer)), logbroker.ErrRefused)
	expect(t, producer.Close(patient(t)), logbroker.ErrRefused)
}

func TestAConsumerAdvisesNoStepAfterADroppedRecord(t *testing.T) {
	for _, name := range []string{"Run", "RunBatches"} {
		var warnings journal
		run := readerKinds[name](open(listen(t, newSource(1).serve), warnings.warn), t.TempDir(), untilNow)
		expect(t, run(patient(t), forward(produce(t, refuse(413), quiet))), logbroker.ErrRefused)
		same(t, "seek commands", warnings.count("logbroker seek"), 0)
		same(t, "promises", warnings.count(comeAgain), 1)
	}
}

func TestAReaderIgnoresAProducerThatTookNothingSinceItsRecord(t *testing.T) {
	forEachReader(t, func(t *testing.T, kind readerKind) {
		producer := produce(t, hang(func() {}), quiet)
		succeed(t, producer.Send(patient(t), record))
		succeed(t, kind(serve(t, newSource(2).serve), t.TempDir(), untilNow)(patient(t), func(r logbroker.Record) error {
			if r.Offset == 1 {
				expect(t, producer.Close(ended()), logbroker.ErrOutcomeUnknown)
			}
			return nil
		}))
	})
}

func TestAFollowerWithoutAFileDoesNotWait(t *testing.T) {
	producer := produce(t, hang(func() {}), quiet)
	defer producer.Close(ended())
	succeed(t, must(serve(t, newSource(1).serve).Follow(untilNow)).Run(patient(t), func(logbroker.Batch) error {
		return producer.Send(patient(t), record)
	}))
}

// A wait that polls would let the bubble's clock run.
func TestSendCostsAReaderNoTimeBeyondTheAcknowledgement(t *testing.T) {
	var stored store
	in, out, directory := listen(t, newSource(20).serve), listen(t, stored.serve), t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		producer, began := must(open(out, quiet).NewProducer()), time.Now()
		defer producer.Close(patient(t))
		succeed(t, readerKinds["Run"](open(in, quiet), directory, untilNow)(patient(t), func(r logbroker.Record) error {
			same(t, "stored records", len(stored.list()), int(r.Offset))
			return forward(producer)(r)
		}))
		same(t, "the time", time.Since(began), 0)
	})
}

// The runtime ends the program if a goroutine uses a channel of another bubble.
func TestAReaderAndAProducerMayBeInDifferentBubbles(t *testing.T) {
	inside := func(f func()) { synctest.Test(t, func(*testing.T) { f() }) }
	outside := func(f func()) { f() }
	for _, row := range []struct{ reader, producer func(func()) }{{outside, inside}, {inside, outside}, {inside, inside}} {
		var stored store
		handedOut, sent, answer := make(chan struct{}), make(chan struct{}), make(chan struct{})
		in, directory := listen(t, newSource(1).serve), t.TempDir()
		out := listen(t, func(w http.ResponseWriter, r *http.Request) {
			<-answer
			stored.serve(w, r)
		})
		var tests sync.WaitGroup
		tests.Go(func() {
			row.producer(func() {
				producer := must(open(out, quiet).NewProducer())
				<-handedOut
				same(t, "Send", producer.Send(context.Background(), record), nil)
				close(sent)
				ctx, cancel := context.WithTimeout(context.Background(), patience)
				defer cancel()
				same(t, "Close", producer.Close(ctx), nil)
			})
		})
		var hasEnded atomic.Bool
		tests.Go(func() {
			defer hasEnded.Store(true)
			row.reader(func() {
				run := readerKinds["Run"](open(in, quiet), directory, untilNow)
				same(t, "Run", run(context.Background(), func(logbroker.Record) error {
					close(handedOut)
					<-sent
					return nil
				}), nil)
				same(t, "stored records", len(stored.list()), 1)
			})
		})
		await(t, "the reader waits", func() bool { return hasEnded.Load() || countCalls("(*gateway).awaitProducer(") > 0 })
		close(answer)
		tests.Wait()
	}
}

func TestAnExportFailsIfItsContextEndsBeforeItsLastRecord(t *testing.T) {
	forEachReader(t, func(t *testing.T, kind readerKind) {
		topic, directory := serve(t, newSource(2).serve), t.TempDir()
		export := func() error {
			ctx, cancel := context.WithCancel(patient(t))
			defer cancel()
			return kind(topic, directory, untilNow)(ctx, func(logbroker.Record) error {
				cancel()
				return nil
			})
		}
		expect(t, kind(topic, directory, untilNow)(ended(), nil), logbroker.ErrUnavailable, context.Canceled)
		expect(t, export(), logbroker.ErrUnavailable, context.Canceled)
		same(t, "the save", saved(directory), 1)
		succeed(t, export())
	})
}

func TestStopEndsAnExportSilently(t *testing.T) {
	follower := must(serve(t, newSource(2).serve).Follow(untilNow, logbroker.WithLimit(1)))
	succeed(t, follower.Run(patient(t), func(logbroker.Batch) error {
		follower.Stop()
		return nil
	}))
}

// The warning of a skip holds the reader, as a freeze would. The next request then meets a short outage.
func TestFrozenTimeDoesNotEndAnExport(t *testing.T) {
	forEachReader(t, func(t *testing.T, kind readerKind) {
		var refusals atomic.Int32
		records, directory := newSource(1), t.TempDir()
		in := listen(t, func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/offsets") {
				w.Header().Set("Logbroker-Skipped", "1")
			}
			if refusals.Add(-1) >= 0 {
				refuse(503)(w, r)
			} else {
				records.serve(w, r)
			}
		})
		synctest.Test(t, func(t *testing.T) {
			topic := open(in, func(text string) {
				if strings.Contains(text, "skipped") {
					time.Sleep(time.Hour)
					refusals.Store(2)
				}
			})
			run := kind(topic, directory, untilNow)
			succeed(t, run(context.Background(), func(logbroker.Record) error { return nil }))
		})
	})
}

func TestFrozenTimeDoesNotEndClose(t *testing.T) {
	if url := os.Getenv("LOGBROKER_TEST_FROZEN"); url != "" {
		producer := must(open(url, quiet).NewProducer())
		succeed(t, producer.Send(patient(t), record))
		go func() {
			await(t, "Close waits", func() bool { return countCalls("(*Producer).await(") > 0 })
			fmt.Println("closing")
		}()
		succeed(t, producer.Close(context.Background()))
		return
	}
	t.Parallel()
	var isThawed atomic.Bool
	var stored store
	afterThaw := failing(1, &stored)
	child := exec.CommandContext(patient(t), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), "LOGBROKER_TEST_FROZEN="+listen(t, func(w http.ResponseWriter, r *http.Request) {
		if isThawed.Load() {
			afterThaw(w, r)
		} else {
			refuse(503)(w, r)
		}
	}))
	output := bufio.NewReader(must(child.StdoutPipe()))
	succeed(t, child.Start())
	must(output.ReadString('\n'))
	succeed(t, child.Process.Signal(syscall.SIGSTOP))
	time.Sleep(5 * time.Second) // This is the patience of Close.
	isThawed.Store(true)
	succeed(t, child.Process.Signal(syscall.SIGCONT))
	if rest := must(io.ReadAll(output)); child.Wait() != nil {
		t.Errorf("%s", rest)
	}
}

func TestNowMeansTheEndsAtTheCall(t *testing.T) {
	forEachReader(t, func(t *testing.T, kind readerKind) {
		records := newSource(3)
		in, directory := listen(t, records.serve), t.TempDir()
		synctest.Test(t, func(t *testing.T) { // A busy machine cannot use up this second.
			run := kind(open(in, quiet), directory, logbroker.WithSince("now"))
			records.add(0)
			err := run(patient(t), func(r logbroker.Record) error { return fmt.Errorf("offset %d", r.Offset) })
			same(t, "the first record", fmt.Sprint(err), "offset 3")
		})
		unused := serve(t, func(http.ResponseWriter, *http.Request) { t.Error("a reader with a position has asked") })
		kind(unused, directory, logbroker.WithSince("now"))
	})
}

func TestNowRemainsATimeWithoutAGoodAnswer(t *testing.T) {
	page := func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "<html>") }
	for _, trouble := range []http.HandlerFunc{refuse(503), hang(func() {}), page} {
		topic := serve(t, func(w http.ResponseWriter, r *http.Request) {
			if r.FormValue("offset") == "now" {
				trouble(w, r)
			} else {
				same(t, "the request has a time", r.URL.Query().Has("since"), true)
				refuse(403)(w, r)
			}
		})
		expect(t, must(topic.Follow(logbroker.WithSince("now"))).Run(patient(t), nil), logbroker.ErrRefused)
	}
}
