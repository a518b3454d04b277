// These tests cover the size of pages, the page that a consumer asks for early, and the quick saves of Run.
package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"logbroker"
)

// A pageLog is a source with one partition, which notes the offset and the limit of each request for a page.
type pageLog struct {
	end    int
	faults map[int]http.HandlerFunc // by the number of the request, from 1

	mu              sync.Mutex
	offsets, limits []int
}

func (l *pageLog) serve(w http.ResponseWriter, r *http.Request) {
	var offset int
	fmt.Sscanf(r.FormValue("offset"), "0:%d", &offset)
	if limit, _ := strconv.Atoi(r.FormValue("limit")); path.Base(r.URL.Path) == "records" && limit > 0 {
		if unread := l.end - offset - limit; unread > 0 {
			w.Header().Set("Logbroker-Unread", strconv.Itoa(unread))
		}
		if fault := l.faults[l.note(offset, limit)]; fault != nil {
			fault(w, r)
			return
		}
	}
	newSource(l.end).serve(w, r)
}

func (l *pageLog) note(offset, limit int) (count int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.offsets, l.limits = append(l.offsets, offset), append(l.limits, limit)
	return len(l.offsets)
}

func (l *pageLog) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.offsets)
}

// awaitCount does not sleep, because that would move the clock of a bubble.
func (l *pageLog) awaitCount(ctx context.Context, t *testing.T, count int) {
	for l.count() < count {
		if runtime.Gosched(); ctx.Err() != nil {
			t.Fatalf("timed out waiting for request %d", count)
		}
	}
}

// runPages runs test in a bubble, whose clock moves only in a sleep. It fails if a goroutine of the consumer outlives it.
func runPages(t *testing.T, l *pageLog, test func(t *testing.T, consumer *logbroker.Consumer, directory string)) {
	url, directory := listen(t, l.serve), t.TempDir()
	var warnings journal
	synctest.Test(t, func(t *testing.T) {
		test(t, must(open(url, warnings.warn).NewConsumer(directory, untilNow)), directory)
	})
	same(t, "warnings of an outage", warnings.count("retrying"), 0)
}

// runSingles passes the offset of each batch of one record to handle. Each batch takes long enough for an early request.
func runSingles(ctx context.Context, consumer *logbroker.Consumer, handle func(offset int) error) error {
	return consumer.RunBatches(ctx, 1, func(_ context.Context, batch logbroker.Batch) error {
		err := handle(int(slices.Collect(batch.All())[0].Offset))
		if err == nil {
			time.Sleep(time.Millisecond)
		}
		return err
	})
}

func TestMaxBytesLetsABatchOfLargeRecordsReachItsLimit(t *testing.T) {
	topic := open(logbroker.StartTestBroker(t, []string{"big=1"}).URL("big"), quiet)
	var records [][]byte
	for n := range 500 {
		records = append(records, fmt.Appendf(nil, "%050000d", n))
	}
	for part := range slices.Chunk(records, 250) {
		succeed(t, topic.AppendMany(patient(t), part))
	}
	for _, row := range []struct {
		opt         logbroker.Option
		least, most int
	}{{logbroker.Option{}, 24, 30}, {logbroker.WithMaxBytes(8 << 20), 3, 4}} {
		for _, isConsumer := range []bool{true, false} {
			var got [][]byte // The records must outlive their batches.
			batches := 0
			handle := func(batch logbroker.Batch) error {
				batches++
				for r := range batch.All() {
					got = append(got, r.Data)
				}
				return nil
			}
			if isConsumer {
				handleBatch := func(_ context.Context, batch logbroker.Batch) error { return handle(batch) }
				consumer := must(topic.NewConsumer(t.TempDir(), untilNow))
				succeed(t, consumer.RunBatches(patient(t), 500, handleBatch, row.opt))
			} else {
				succeed(t, must(topic.Follow(untilNow, row.opt)).Run(patient(t), handle))
			}
			same(t, "the records are unchanged", slices.EqualFunc(got, records, bytes.Equal), true)
			if batches < row.least || batches > row.most {
				t.Errorf("there are %d batches, not %d to %d", batches, row.least, row.most)
			}
		}
	}
}

func TestOnlyTheOptionSendsMaxBytes(t *testing.T) {
	for wanted, opt := range map[string]logbroker.Option{"": {}, "1": logbroker.WithMaxBytes(1)} {
		topic := serve(t, func(w http.ResponseWriter, r *http.Request) {
			if path.Base(r.URL.Path) == "records" {
				same(t, "max_bytes", r.FormValue("max_bytes"), wanted)
				same(t, "there is a limit", r.Form.Has("limit"), true)
			}
			newSource(1).serve(w, r)
		})
		err := must(topic.Follow(opt)).Run(patient(t), func(logbroker.Batch) error { return io.EOF })
		same(t, "the follower's result", err, io.EOF)
		consumer := must(topic.NewConsumer(t.TempDir(), untilNow))
		succeed(t, consumer.RunBatches(patient(t), 1, func(context.Context, logbroker.Batch) error { return nil }, opt))
	}
}

func TestMaxBytesHasBounds(t *testing.T) {
	topic := serve(t, refuse(400))
	for _, size := range []int{0, 8<<20 + 1} {
		_, followErr := topic.Follow(logbroker.WithMaxBytes(size))
		runErr := must(topic.NewConsumer(t.TempDir())).RunBatches(patient(t), 1, nil, logbroker.WithMaxBytes(size))
		for _, err := range []error{followErr, runErr} {
			expect(t, err, logbroker.ErrInvalid)
			mention(t, err, "WithMaxBytes must be from 1 to 8388608")
		}
	}
}

func TestTheNextPageIsAskedForEarlyButNotInTheFirstBatchOrTheLast(t *testing.T) {
	pages, limit := &pageLog{end: 4}, patient(t)
	runPages(t, pages, func(t *testing.T, consumer *logbroker.Consumer, _ string) {
		succeed(t, runSingles(t.Context(), consumer, func(offset int) error {
			wanted := []int{1, 3, 4, 4}[offset]
			pages.awaitCount(limit, t, wanted)
			synctest.Wait()
			same(t, fmt.Sprint("requests in batch ", offset), pages.count(), wanted)
			return nil
		}))
	})
	same(t, "the requests", fmt.Sprint(pages.offsets), "[0 1 2 3]")
}

func TestAFunctionThatTakesNoTimeGetsNoEarlyPage(t *testing.T) {
	pages := &pageLog{end: 4}
	runPages(t, pages, func(t *testing.T, consumer *logbroker.Consumer, _ string) {
		batches := 0
		succeed(t, consumer.RunBatches(t.Context(), 1, func(context.Context, logbroker.Batch) error {
			batches++
			synctest.Wait()
			same(t, "requests", pages.count(), batches)
			return nil
		}))
	})
}

func TestASlowFunctionGetsNoOldPage(t *testing.T) {
	pages := &pageLog{end: 5}
	runPages(t, pages, func(t *testing.T, consumer *logbroker.Consumer, _ string) {
		succeed(t, runSingles(t.Context(), consumer, func(offset int) error {
			if offset > 0 {
				time.Sleep(2 * time.Second)
			}
			return nil
		}))
	})
	same(t, "the requests", fmt.Sprint(pages.offsets), "[0 1 2 2 3 4]")
}

func TestAFailedEarlyRequestIsRepeatedWithoutAWarning(t *testing.T) {
	closed := func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Logbroker-Closed-Partitions", "0")
		newSource(3).serve(w, r)
	}
	for _, fault := range []http.HandlerFunc{refuse(503), refuse(410), acknowledge, closed} {
		pages := &pageLog{end: 3, faults: map[int]http.HandlerFunc{3: fault}}
		runPages(t, pages, func(t *testing.T, consumer *logbroker.Consumer, _ string) {
			var got []int
			succeed(t, runSingles(t.Context(), consumer, func(offset int) error {
				got = append(got, offset)
				return nil
			}))
			same(t, "the records", fmt.Sprint(got), "[0 1 2]")
		})
		same(t, "the requests", fmt.Sprint(pages.offsets), "[0 1 2 2]")
	}
}

func TestAnEarlyRequestThatHangsIsRepeated(t *testing.T) {
	hangIfEarly := func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("live") == "" { // The usual request is a long poll.
			hang(func() {})(w, r)
		} else {
			newSource(3).serve(w, r)
		}
	}
	pages, directory := &pageLog{end: 3, faults: map[int]http.HandlerFunc{3: hangIfEarly}}, t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second) // A request without an answer lasts longer.
	defer cancel()
	succeed(t, runSingles(ctx, must(serve(t, pages.serve).NewConsumer(directory, untilNow)), func(int) error { return nil }))
	same(t, "the save", saved(directory), 3)
}

func TestAnEarlyRequestEndsWithTheRunAndSavesNothing(t *testing.T) {
	for result, wanted := range map[error]int{io.EOF: 1, nil: 2} {
		pages, limit := &pageLog{end: 4, faults: map[int]http.HandlerFunc{3: hang(func() {})}}, patient(t)
		url, directory := listen(t, pages.serve), t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			err := runSingles(ctx, must(open(url, quiet).NewConsumer(directory)), func(offset int) error {
				if offset == 0 {
					return nil
				}
				if pages.awaitCount(limit, t, 3); result == nil {
					stop()
				}
				return result
			})
			same(t, "the result", err, result)
			same(t, "running requests", countCalls("(*conn).exchange("), 0)
		})
		same(t, "the save", saved(directory), wanted)
	}
}

// The first partition reaches its end in the second batch, so the early request has a partition too many.
func TestAnEarlyPageForOtherPartitionsIsDropped(t *testing.T) {
	records := newSource(2, 1)
	url := listen(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Logbroker-Unread", "1")
		records.serve(w, r)
	})
	synctest.Test(t, func(t *testing.T) {
		var got []string
		consumer := must(open(url, quiet).NewConsumer(t.TempDir(), untilNow))
		succeed(t, consumer.RunBatches(t.Context(), 1, func(_ context.Context, batch logbroker.Batch) error {
			time.Sleep(time.Millisecond)
			records.add(0)
			got = append(got, listPlaces(batch))
			return nil
		}))
		same(t, "the batches", strings.Join(got, " "), "0:0 0:1 1:0")
	})
}

func TestAnEarlyPageIsUsedWhenTheTurnPassesToAnotherPartition(t *testing.T) {
	records := newSource(3, 3)
	var polls atomic.Int32
	url := listen(t, func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("live") != "" { // After the first page, each usual request is a long poll.
			polls.Add(1)
		}
		w.Header().Set("Logbroker-Unread", "1")
		records.serve(w, r)
	})
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		batches := 0
		succeed(t, runSingles(ctx, must(open(url, quiet).NewConsumer(t.TempDir())), func(int) error {
			if batches++; batches == 6 {
				cancel()
			}
			return nil
		}))
	})
	same(t, "the long polls", polls.Load(), 1)
}

func TestOnlyAQuickFunctionGetsLargerPages(t *testing.T) {
	pages := &pageLog{end: 2300}
	runPages(t, pages, func(t *testing.T, consumer *logbroker.Consumer, _ string) {
		succeed(t, consumer.Run(t.Context(), func(_ context.Context, r logbroker.Record) error {
			if r.Offset == 500 {
				time.Sleep(50 * time.Millisecond)
			}
			return nil
		}))
	})
	same(t, "the limits", fmt.Sprint(pages.limits), "[100 1000 100 1000 1000]")
}

func TestAFileThatIsChangedBetweenQuickSavesFailsTheRun(t *testing.T) {
	replace := func(file string) error {
		must(0, os.WriteFile(file+".new", []byte("0"), 0o666))
		return os.Rename(file+".new", file)
	}
	overwrite := func(file string) error { return os.WriteFile(file, []byte("0"), 0o666) }
	for name, row := range map[string]struct {
		change  func(file string) error
		pause   time.Duration
		stops   bool
		handled int
	}{
		"new content at once":          {change: overwrite, handled: 2},
		"a new file after 1 ms":        {change: replace, pause: time.Millisecond, handled: 2},
		"a new file at the page's end": {change: replace, handled: 5},
		"a new file at a stop":         {change: replace, stops: true, handled: 2},
	} {
		runPages(t, &pageLog{end: 5}, func(t *testing.T, consumer *logbroker.Consumer, directory string) {
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			handled := 0
			mention(t, consumer.Run(ctx, func(context.Context, logbroker.Record) error {
				if handled++; handled != 2 {
					return nil
				}
				if time.Sleep(row.pause); row.stops {
					stop()
				}
				return row.change(filepath.Join(directory, "0"))
			}), "was changed while")
			same(t, name+": handled records", handled, row.handled)
			same(t, name+": the save", saved(directory), 0)
		})
	}
}
