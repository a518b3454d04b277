// These tests cover the consumer's contexts, panics and goroutines.
package main

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"logbroker"
)

// twoRecords is a topic with one partition. A read at its end hangs.
func twoRecords(atEnd func()) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		offset := 0
		fmt.Sscanf(r.FormValue("offset"), "0:%d", &offset)
		switch route := path.Base(r.URL.Path); {
		case route == "t":
			fmt.Fprintln(w, `{"partitions":[{"partition":0,"watermark":2}]}`)
		case route == "offsets":
			fmt.Fprintln(w, "0:0")
		case offset == 2:
			hang(atEnd)(w, r)
		default:
			for w.Header().Set("Stream-Next-Offset", "2"); offset < 2; offset++ {
				w.Write(frame(offset))
			}
		}
	}
}

func ignore(context.Context, logbroker.Record) error { return nil }

func expectSave(t *testing.T, directory, place string) {
	t.Helper()
	if saved := string(must(os.ReadFile(filepath.Join(directory, "0")))); !strings.HasPrefix(saved, place+" ") {
		t.Errorf("the file has %q, not %s", saved, place)
	}
}

func TestTheFunctionsContextKeepsItsValuesAndOutlivesTheStop(t *testing.T) {
	ctx, stop := context.WithCancel(context.WithValue(patient(t), t, "value"))
	defer stop()
	directory := t.TempDir()
	consumer := must(serve(t, twoRecords(stop)).NewConsumer(directory))
	succeed(t, consumer.Run(ctx, func(ctx context.Context, _ logbroker.Record) error {
		child, cancel := context.WithCancel(ctx)
		defer cancel()
		stop()
		if _, limited := ctx.Deadline(); limited || ctx.Err() != nil || ctx.Value(t) != "value" {
			t.Errorf("the context is %v", ctx)
		}
		return child.Err()
	}))
	expectSave(t, directory, "1:1:00000007")
}

func TestAFailedFunctionSavesNothingAndFreesThePartition(t *testing.T) {
	topic, directory := serve(t, twoRecords(func() {})), t.TempDir()
	_, unavailable := topic.Append(ended(), record)
	for _, row := range []struct {
		fail   func() error
		wanted [2]any // the result and the panic
	}{
		{func() error { panic("function") }, [2]any{nil, "function"}},
		{func() error { runtime.Goexit(); return nil }, [2]any{}},
		{func() error { return unavailable }, [2]any{unavailable}},
		{func() error { return context.Canceled }, [2]any{context.Canceled}},
	} {
		outcome := make(chan [2]any)
		go func(fail func() error) {
			var err error
			defer func() { outcome <- [2]any{err, recover()} }()
			err = must(topic.NewConsumer(directory)).Run(patient(t), func(_ context.Context, r logbroker.Record) error {
				if r.Offset == 0 {
					return nil
				}
				return fail()
			})
		}(row.fail)
		if got := <-outcome; got != row.wanted {
			t.Errorf("Run ended with %v, not %v", got, row.wanted)
		}
		expectSave(t, directory, "1:1:00000007")
	}
}

func TestAConsumerTakesItsLocksWhileTheGatewayHangs(t *testing.T) {
	ctx, stop := context.WithCancel(patient(t))
	defer stop()
	directory, result := t.TempDir(), make(chan error)
	succeed(t, must(serve(t, twoRecords(stop)).NewConsumer(directory)).Run(ctx, ignore))
	file := filepath.Join(directory, "0")
	succeed(t, os.WriteFile(file, []byte("1"), 0o666))
	ctx, stop = context.WithCancel(patient(t))
	go func() { result <- must(serve(t, hang(func() {})).NewConsumer(directory)).Run(ctx, ignore) }()
	await(t, "the place is saved again", func() bool { return must(os.Stat(file)).Size() == 64 })
	stop()
	succeed(t, <-result)
}

func TestAConsumerWrapsAnErrorOfTheFileSystem(t *testing.T) {
	consumer := must(serve(t, twoRecords(func() {})).NewConsumer(filepath.Join(t.TempDir(), "missing", "job")))
	expect(t, consumer.Run(patient(t), func(context.Context, logbroker.Record) error { return io.EOF }), fs.ErrNotExist)
}
