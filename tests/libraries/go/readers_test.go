// This file has the gateways and the readers for progress_test.go and batches_test.go.
package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net/http"
	"net/http/httptest"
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

	"logbroker"
)

// A source is a topic with these ends. Its records are all less than a second old, so each time means the oldest.
type source struct {
	mu   sync.Mutex
	ends []int
}

func newSource(ends ...int) *source { return &source{ends: ends} }

func (s *source) add(partition int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ends[partition]++
}

func (s *source) serve(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := make([]int, len(s.ends))
	if r.FormValue("offset") == "now" || r.FormValue("until") != "" {
		copy(next, s.ends)
	}
	for item := range strings.SplitSeq(r.FormValue("offset"), ",") {
		var partition, offset int
		if n, _ := fmt.Sscanf(item, "%d:%d", &partition, &offset); n == 2 {
			next[partition] = offset
		}
	}
	limit, _ := strconv.Atoi(r.FormValue("limit"))
	var body []byte
	var states, position []string
	for partition, end := range s.ends {
		wanted := r.FormValue("partitions")
		isWanted := wanted == "" || slices.Contains(strings.Split(wanted, ","), strconv.Itoa(partition))
		for ; isWanted && limit > 0 && next[partition] < end; limit-- {
			body = append(binary.BigEndian.AppendUint32(body, uint32(partition)), frame(next[partition])[4:]...)
			next[partition]++
		}
		states = append(states, fmt.Sprintf(`{"watermark":%d}`, end))
		position = append(position, fmt.Sprintf("%d:%d", partition, next[partition]))
	}
	switch path.Base(r.URL.Path) {
	case "t":
		fmt.Fprintf(w, `{"partitions":[%s]}`, strings.Join(states, ","))
	case "offsets":
		fmt.Fprintln(w, strings.Join(position, ","))
	default:
		w.Header().Set("Stream-Next-Offset", strings.Join(position, ","))
		w.Write(body)
	}
}

// listen returns a topic's URL. A server must start outside a bubble, or it would stop the bubble's clock.
func listen(t *testing.T, handler http.HandlerFunc) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL + "/topics/t"
}

// A journal keeps warnings.
type journal struct {
	mu    sync.Mutex
	lines []string
}

func (j *journal) warn(text string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lines = append(j.lines, text)
}

func (j *journal) count(part string) int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return strings.Count(strings.Join(j.lines, "\n"), part)
}

func open(url string, warn func(string)) *logbroker.Topic {
	return must(logbroker.NewTopic(url, logbroker.WithWarn(warn)))
}

func quiet(string) {}

const comeAgain = "/topics/t: these records will come again at the next start: "

// A readerKind makes a reader that saves in a directory, and gets one record at a time.
type readerKind func(topic *logbroker.Topic, directory string, opts ...logbroker.Option) runner

type runner func(context.Context, func(logbroker.Record) error) error

var readerKinds = map[string]readerKind{
	"Run": func(topic *logbroker.Topic, directory string, opts ...logbroker.Option) runner {
		consumer := must(topic.NewConsumer(directory, opts...))
		return func(ctx context.Context, handle func(logbroker.Record) error) error {
			return consumer.Run(ctx, func(_ context.Context, r logbroker.Record) error { return handle(r) })
		}
	},
	"RunBatches": func(topic *logbroker.Topic, directory string, opts ...logbroker.Option) runner {
		consumer := must(topic.NewConsumer(directory, opts...))
		return func(ctx context.Context, handle func(logbroker.Record) error) error {
			return consumer.RunBatches(ctx, 1, func(_ context.Context, batch logbroker.Batch) error {
				return handle(slices.Collect(batch.All())[0])
			})
		}
	},
	"Follow": func(topic *logbroker.Topic, directory string, opts ...logbroker.Option) runner {
		file := logbroker.WithFile(filepath.Join(directory, "pos"))
		follower := must(topic.Follow(append(opts, file, logbroker.WithLimit(1))...))
		return func(ctx context.Context, handle func(logbroker.Record) error) error {
			return follower.Run(ctx, func(batch logbroker.Batch) error {
				return handle(slices.Collect(batch.All())[0])
			})
		}
	},
}

func forEachReader(t *testing.T, test func(*testing.T, readerKind)) {
	for name, kind := range readerKinds {
		t.Run(name, func(t *testing.T) { test(t, kind) })
	}
}

// saved returns the next offset of partition 0, for each kind of reader.
func saved(directory string) (offset int) {
	if text, err := os.ReadFile(filepath.Join(directory, "pos")); err == nil {
		must(fmt.Sscanf(string(text), "0:%d", &offset))
	} else {
		must(fmt.Sscanf(string(must(os.ReadFile(filepath.Join(directory, "0")))), "%d", &offset))
	}
	return offset
}

func same[T comparable](t *testing.T, what string, got, wanted T) {
	t.Helper()
	if got != wanted {
		t.Errorf("%s: got %v, not %v", what, got, wanted)
	}
}

func forward(producer *logbroker.Producer) func(logbroker.Record) error {
	return func(r logbroker.Record) error { return producer.Send(context.Background(), r.Data) }
}

var untilNow = logbroker.WithUntil("now")

// failing refuses so many requests, and stores the others.
func failing(refusals int32, stored *store) http.HandlerFunc {
	var requests atomic.Int32
	return func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) <= refusals {
			refuse(503)(w, r)
		} else {
			stored.serve(w, r)
		}
	}
}

// countCalls returns how often the stacks of all goroutines have this text.
func countCalls(text string) int {
	stacks := make([]byte, 1<<20)
	return bytes.Count(stacks[:runtime.Stack(stacks, true)], []byte(text))
}
