// These tests cover the memory of large requests and pages, which the library uses again.
package main

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"runtime"
	"slices"
	"sync"
	"testing"

	"logbroker"
)

// These sizes lie around those of the library's buffers.
var oddSizes = []int{1, 255, 256, 2049, 65_400, 65_532, 65_536, 131_072, 262_140, 262_141, 300_000, 1 << 20, 3, 600_000, 5}

// makeRecords returns records of these sizes, each filled with the next byte from first on.
func makeRecords(first byte, sizes []int) (records [][]byte) {
	for i, size := range sizes {
		records = append(records, bytes.Repeat([]byte{first + byte(i)}, size))
	}
	return records
}

func sameFrames(t *testing.T, stored *store, wanted [][]byte) {
	t.Helper()
	isEqual := func(frame string, record []byte) bool { return frame == string(record) }
	same(t, "the frames are unchanged", slices.EqualFunc(stored.list(), wanted, isEqual), true)
}

func readMemory() (stats runtime.MemStats) {
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return stats
}

func TestARetriedAppendSendsItsWholeBodyAgain(t *testing.T) {
	var stored store
	records, keys := makeRecords(0, oddSizes), makeRecords(100, slices.Repeat([]int{0, 7, 1024}, len(oddSizes)/3))
	succeed(t, serve(t, afterBody(failing(2, &stored))).AppendMany(patient(t), records, logbroker.WithKeys(keys)))
	var wanted [][]byte
	for i, record := range records {
		wanted = append(wanted, keys[i], record)
	}
	sameFrames(t, &stored, wanted)
}

// afterBody reads the whole request before the handler may refuse it.
func afterBody(handler http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		r.Body = io.NopCloser(bytes.NewReader(must(io.ReadAll(r.Body))))
		handler(w, r)
	}
}

func TestARequestThatWasCutLeavesNothingForTheNext(t *testing.T) {
	var stored store
	refusing, storing := serve(t, refuse(400)), serve(t, stored.serve)
	for range 5 {
		if err := refusing.AppendMany(patient(t), makeRecords(0, slices.Repeat([]int{1000}, 16_000))); err == nil {
			t.Error("the append has succeeded")
		}
		must(storing.Append(patient(t), record))
	}
	sameFrames(t, &stored, slices.Repeat([][]byte{record}, 5))
}

func TestAnAppendDoesNotAllocateItsBody(t *testing.T) {
	topic := serve(t, func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		acknowledge(w, r)
	})
	records := makeRecords(0, slices.Repeat([]int{10_000}, 1000))
	before := readMemory().TotalAlloc
	succeed(t, topic.AppendMany(patient(t), records))
	must(topic.AppendBatch(patient(t), records))
	if size := readMemory().TotalAlloc - before; size > 2<<20 {
		t.Errorf("two appends of 10 MB allocate %d bytes", size)
	}
}

func TestProducersThatShareMemoryKeepTheirRecordsThroughRetries(t *testing.T) {
	var running sync.WaitGroup
	for n := range 3 {
		running.Go(func() {
			var stored store
			producer := produce(t, afterBody(failing(int32(n), &stored)), quiet)
			records, buffer := makeRecords(byte(80*n), slices.Repeat(oddSizes, 5)), []byte(nil)
			for _, record := range records {
				buffer = append(buffer[:0], record...)
				succeed(t, producer.Send(patient(t), buffer))
			}
			clear(buffer)
			succeed(t, producer.Close(patient(t)))
			sameFrames(t, &stored, records)
		})
	}
	running.Wait()
}

func TestAProducerSplitsARefusedRequestInMemoryThatItHasUsedBefore(t *testing.T) {
	var stored store
	producer := produce(t, afterBody(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength > 100_000 {
			refuse(413)(w, r)
		} else {
			stored.serve(w, r)
		}
	}), quiet)
	var wanted [][]byte
	for _, size := range []int{3000, 7001, 20_002} {
		for _, record := range makeRecords(0, slices.Repeat([]int{size}, 2_000_000/size)) {
			succeed(t, producer.Send(patient(t), record))
			wanted = append(wanted, record)
		}
		succeed(t, producer.Flush(patient(t)))
	}
	sameFrames(t, &stored, wanted)
}

func TestAKeptRecordStaysValidAndHoldsNoPage(t *testing.T) {
	topic := open(logbroker.StartTestBroker(t, []string{"big=1"}).URL("big"), quiet)
	const pages = 30
	for n := range pages {
		succeed(t, topic.AppendMany(patient(t), makeRecords(byte(3*n), []int{100, 3000, 900_000})))
	}
	var kept []logbroker.Record
	before := readMemory().HeapAlloc
	consumer := must(topic.NewConsumer(t.TempDir(), untilNow))
	succeed(t, consumer.RunBatches(patient(t), 3, func(_ context.Context, batch logbroker.Batch) error {
		for r := range batch.All() {
			if len(r.Data) <= 3000 {
				kept = append(kept, r)
			}
		}
		if size := readMemory().HeapAlloc; size > before+10<<20 {
			t.Errorf("the consumer holds %d bytes", size-before)
		}
		return nil
	}))
	same(t, "kept records", len(kept), 2*pages)
	for _, r := range kept {
		same(t, "unchanged bytes", bytes.Count(r.Data, []byte{byte(r.Offset)}), len(r.Data))
	}
}
