// These tests cover how the library fits the program around it: ended contexts, waiting calls and warnings.
package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"logbroker"
)

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func ended() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

func produce(t *testing.T, handler http.HandlerFunc, warn func(string)) *logbroker.Producer {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return must(must(logbroker.NewTopic(server.URL+"/topics/t", logbroker.WithWarn(warn))).NewProducer())
}

func TestAnEndedContextStopsAReaderWithinItsPage(t *testing.T) {
	topic := serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Stream-Next-Offset", "2")
		if strings.HasSuffix(r.URL.Path, "/records") {
			w.Write(append(frame(0), frame(1)...))
		} else {
			fmt.Fprintln(w, `{"partitions":[{"partition":0,"watermark":2}]}`)
		}
	})
	reader := must(topic.Read())
	if !reader.Next(patient(t)) || reader.Next(ended()) || reader.Next(patient(t)) {
		t.Error("the reader did not give exactly one record")
	}
	expect(t, reader.Err(), logbroker.ErrUnavailable, context.Canceled)
	reader = must(topic.Read())
	if !reader.Next(patient(t)) || !reader.Next(patient(t)) || reader.Next(ended()) || reader.Err() != nil {
		t.Errorf("a complete read ended with %v", reader.Err())
	}
}

func TestALoopOverAReaderContinuesAfterABreak(t *testing.T) {
	reader := must(serve(t, twoRecords(nil)).Read())
	var offsets []int64
	for range 3 {
		for record, err := range reader.All(patient(t)) {
			succeed(t, err)
			offsets = append(offsets, record.Offset)
			break
		}
	}
	if fmt.Sprint(offsets) != "[0 1]" {
		t.Errorf("the loops got the offsets %v", offsets)
	}
}

func TestALoopOverAReaderEndsWithItsError(t *testing.T) {
	var failures []error
	for _, err := range must(serve(t, refuse(404)).Read()).All(patient(t)) {
		failures = append(failures, err)
	}
	if len(failures) != 1 {
		t.Fatalf("the loop got %v", failures)
	}
	expect(t, failures[0], logbroker.ErrRefused)
}

func TestCloseCountsItsLossOnceBeforeItReturns(t *testing.T) {
	warnings := make(chan string, 2)
	producer := produce(t, hang(func() {}), func(text string) { warnings <- text })
	succeed(t, producer.Send(patient(t), record))
	succeed(t, producer.Send(patient(t), record))
	for i := 0; i < 2; i++ {
		if producer.Close(ended()); len(warnings) != 1 {
			t.Fatalf("there are %d warnings", len(warnings))
		}
	}
	if text := <-warnings; !strings.Contains(text, "/topics/t: 2 records may not be stored: ") {
		t.Error(text)
	}
}

func TestTheWarningFunctionMayCloseItsProducer(t *testing.T) {
	var producer *logbroker.Producer
	var counted atomic.Bool
	producer = produce(t, refuse(503), func(text string) {
		if strings.HasSuffix(text, "retrying") {
			producer.Close(ended())
		}
		counted.Store(strings.Contains(text, "may not be stored"))
	})
	succeed(t, producer.Send(patient(t), record))
	await(t, "the loss is counted", counted.Load)
}

func TestEachDroppedRecordGetsAWarningUnlessItIsOne(t *testing.T) {
	var producer *logbroker.Producer
	var warnings atomic.Int32
	ctx := patient(t)
	producer = produce(t, refuse(413), func(text string) {
		producer.Send(ctx, []byte(text))
		warnings.Add(1)
	})
	succeed(t, producer.Send(ctx, record))
	succeed(t, producer.Send(ctx, record))
	await(t, "both have a warning", func() bool { return warnings.Load() >= 2 })
	if expect(t, producer.Close(ctx), logbroker.ErrRefused); warnings.Load() != 2 {
		t.Errorf("there are %d warnings", warnings.Load())
	}
}

func TestASmallSendWaitsUntilAnEarlierOneGivesUp(t *testing.T) {
	producer := must(serve(t, hang(func() {})).NewProducer(logbroker.WithBufferBytes(100)))
	defer producer.Close(ended())
	results := make(chan error, 2)
	awaitSends := func(n int) {
		await(t, "Send waits", func() bool { return countCalls("(*Producer).await(") == n })
	}
	succeed(t, producer.Send(patient(t), record))
	ctx, cancel := context.WithCancel(patient(t))
	defer cancel()
	go producer.Send(ctx, make([]byte, 100))
	awaitSends(1)
	if producer.Send(ended(), record) == nil {
		t.Fatal("the small record has passed the large one")
	}
	go func() { results <- producer.Send(patient(t), record) }()
	awaitSends(2)
	cancel()
	succeed(t, <-results)
}

func TestAFileInUseWorksWithIs(t *testing.T) {
	topic, file := serve(t, count), logbroker.WithFile(filepath.Join(t.TempDir(), "pos"))
	expect(t, must(topic.Follow(file)).Run(patient(t), func(logbroker.Batch) error {
		return must(topic.Follow(file)).Run(patient(t), func(logbroker.Batch) error { return io.EOF })
	}), logbroker.ErrFileInUse)
}

func TestALockThatIsADanglingLinkCreatesNothing(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pos")
	succeed(t, os.Symlink("target", path+".lock"))
	follower := must(serve(t, count).Follow(logbroker.WithFile(path)))
	expect(t, follower.Run(patient(t), func(logbroker.Batch) error { return io.EOF }), os.ErrNotExist)
}
