// These tests cover RunBatches, the type Batch and detached producers.
package main

import (
	"context"
	"fmt"
	"io"
	"iter"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"logbroker"
)

// listPlaces returns text such as "0:0 1:0".
func listPlaces(batch logbroker.Batch) string {
	var places []string
	for r := range batch.All() {
		places = append(places, fmt.Sprintf("%d:%d", r.Partition, r.Offset))
	}
	return strings.Join(places, " ")
}

// listSaves returns the places of two partitions.
func listSaves(directory string) string {
	var places []string
	for partition := range 2 {
		text := must(os.ReadFile(filepath.Join(directory, strconv.Itoa(partition))))
		places = append(places, strings.Fields(string(text))[0])
	}
	return strings.Join(places, " ")
}

func TestABatchMixesPartitionsAndIsSavedAfterItsFunction(t *testing.T) {
	records, directory := newSource(2, 3), t.TempDir()
	var steps []string
	consumer := must(serve(t, records.serve).NewConsumer(directory, untilNow))
	succeed(t, consumer.RunBatches(patient(t), 3, func(_ context.Context, batch logbroker.Batch) error {
		records.add(1) // This record is after the end.
		steps = append(steps, fmt.Sprintf("%d from %s: %s", batch.Len(), listSaves(directory), listPlaces(batch)))
		return nil
	}))
	same(t, "the batches", strings.Join(steps, "; "), "3 from 0 0: 0:0 0:1 1:0; 2 from 2:1:00000007 1:1:00000007: 1:1 1:2")
	same(t, "the saves", listSaves(directory), "2:1:00000007 3:1:00000007")
}

func TestTheNextBatchBeginsWithTheNextPartition(t *testing.T) {
	records := newSource(2, 2)
	var starts journal
	consumer := must(serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("limit") == "1" {
			starts.warn("start " + r.FormValue("offset"))
		}
		records.serve(w, r)
	}).NewConsumer(t.TempDir(), untilNow))
	succeed(t, consumer.RunBatches(patient(t), 1, func(context.Context, logbroker.Batch) error { return nil }))
	same(t, "requests that begin with partition 1", starts.count("start 1:0,0:1:"), 1)
}

func TestRunAndRunBatchesContinueEachOtherInTheirShare(t *testing.T) {
	records, directory := newSource(1, 0), t.TempDir()
	topic := serve(t, records.serve)
	var got []string
	for _, name := range []string{"RunBatches", "Run", "RunBatches"} {
		records.add(1)
		run := readerKinds[name](topic, directory, untilNow, logbroker.WithShare(1, 2))
		succeed(t, run(patient(t), func(r logbroker.Record) error {
			got = append(got, fmt.Sprintf("%d:%d", r.Partition, r.Offset))
			return nil
		}))
	}
	same(t, "the records", strings.Join(got, " "), "1:0 1:1 1:2")
}

func TestAFailedBatchComesAgainAndGetsNoSeekCommand(t *testing.T) {
	url, directory := listen(t, newSource(2, 1).serve), t.TempDir()
	for _, row := range []struct {
		limit, seeks int
		fail         func() error
		batch        string
	}{
		{500, 0, func() error { return io.EOF }, "0:0 0:1 1:0"},
		{500, 0, func() error { panic(io.EOF) }, "0:0 0:1 1:0"},
		{1, 1, func() error { return io.EOF }, "0:0"},
	} {
		var warnings journal
		var result any
		func() {
			defer func() {
				if panicked := recover(); panicked != nil {
					result = panicked
				}
			}()
			consumer := must(open(url, warnings.warn).NewConsumer(directory))
			result = consumer.RunBatches(patient(t), row.limit, func(_ context.Context, batch logbroker.Batch) error {
				same(t, "the batch", listPlaces(batch), row.batch)
				return row.fail()
			})
		}()
		same(t, "the result", result, any(io.EOF))
		same(t, "seek commands", warnings.count("logbroker seek"), row.seeks)
		same(t, "advice", warnings.count("a limit of 1"), 1-row.seeks)
	}
}

func TestABatchWithAHoleOrAForeignPartitionIsRefused(t *testing.T) {
	foreign := frame(0)
	foreign[3] = 1
	for _, body := range [][]byte{frame(1), append(frame(0), frame(2)...), append(frame(0), foreign...)} {
		consumer := must(serve(t, func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/records") {
				w.Header().Set("Stream-Next-Offset", "0:3")
				w.Write(body)
			} else {
				newSource(3).serve(w, r)
			}
		}).NewConsumer(t.TempDir()))
		expect(t, consumer.RunBatches(patient(t), 500, func(context.Context, logbroker.Batch) error { return io.EOF }))
	}
}

func TestABatchIsNotSavedIfItsLoopIsLeftAfterTheContextsEnd(t *testing.T) {
	for _, row := range []struct {
		loop  func(iter.Seq[logbroker.Record])
		saved int
	}{
		{func(all iter.Seq[logbroker.Record]) { _ = slices.Collect(all) }, 2},
		{func(all iter.Seq[logbroker.Record]) {
			for range all {
				break
			}
		}, 0},
	} {
		for _, isConsumer := range []bool{true, false} {
			topic, directory := serve(t, newSource(2).serve), t.TempDir()
			ctx, cancel := context.WithCancel(patient(t))
			handle := func(batch logbroker.Batch) error {
				cancel()
				row.loop(batch.All())
				return nil
			}
			if isConsumer {
				handleBatch := func(_ context.Context, batch logbroker.Batch) error { return handle(batch) }
				succeed(t, must(topic.NewConsumer(directory)).RunBatches(ctx, 500, handleBatch))
			} else {
				succeed(t, must(topic.Follow(logbroker.WithFile(filepath.Join(directory, "pos")))).Run(ctx, handle))
			}
			same(t, "the save", saved(directory), row.saved)
		}
	}
}

// The library cannot see that a loop over a slice is left early.
func TestABatchExportsNoSlice(t *testing.T) {
	for field := range reflect.TypeFor[logbroker.Batch]().Fields() {
		same(t, field.Name+" is an exported slice", field.IsExported() && field.Type.Kind() == reflect.Slice, false)
	}
}

func TestAProgramMayMakeItsOwnBatch(t *testing.T) {
	batch := logbroker.NewBatch([]logbroker.Record{{Offset: 4}, {Partition: 1}})
	for range batch.All() {
		break
	}
	same(t, "the length", batch.Len(), 2)
	same(t, "the records", listPlaces(batch), "0:4 1:0")
	same(t, "the zero Batch", listPlaces(logbroker.Batch{}), "")
}

func TestAReaderIgnoresADetachedProducerAndItsLoss(t *testing.T) {
	forEachReader(t, func(t *testing.T, kind readerKind) {
		producer := must(open(listen(t, hang(func() {})), quiet).NewProducer(logbroker.WithDetached()))
		succeed(t, kind(serve(t, newSource(2).serve), t.TempDir(), untilNow)(patient(t), func(r logbroker.Record) error {
			succeed(t, forward(producer)(r))
			if r.Offset == 1 {
				expect(t, producer.Close(ended()), logbroker.ErrOutcomeUnknown)
			}
			return nil
		}))
	})
}
