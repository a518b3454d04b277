// This program appends one record at a time, to logbroker or to NATS JetStream. It prints the mean time of an append, and its own
// processor time for each.
//
//	append logbroker|nats MILLISECONDS PORT
package main

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"os"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"logbroker"
)

var record = bytes.Repeat([]byte("x"), 100)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func connectLogbroker(ctx context.Context, address string) func() {
	topic := must(logbroker.NewTopic("http://" + address + "/topics/t"))
	return func() { must(topic.Append(ctx, record)) }
}

func connectNATS(ctx context.Context, address string) func() {
	streams := must(jetstream.New(must(nats.Connect(address))))
	must(streams.CreateStream(ctx, jetstream.StreamConfig{Name: "t", Storage: jetstream.FileStorage}))
	return func() { must(streams.Publish(ctx, "t", record)) }
}

func processorNanoseconds() int64 {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		log.Fatal(err)
	}
	return usage.Utime.Nano() + usage.Stime.Nano()
}

func main() {
	clients := map[string]func(context.Context, string) func(){"logbroker": connectLogbroker, "nats": connectNATS}
	if len(os.Args) != 4 || clients[os.Args[1]] == nil {
		log.Fatal("usage: append logbroker|nats MILLISECONDS PORT")
	}
	length := must(time.ParseDuration(os.Args[2] + "ms"))
	// The context can be cancelled, like that of a web request.
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	appendOne := clients[os.Args[1]](ctx, "127.0.0.1:"+os.Args[3])
	for i := 0; i < 1000; i++ {
		appendOne()
	}
	began, before, count := time.Now(), processorNanoseconds(), int64(0)
	for ; time.Since(began) < length; count++ {
		appendOne()
	}
	fmt.Println("append_ns", time.Since(began).Nanoseconds()/count)
	fmt.Println("client_ns", (processorNanoseconds()-before)/count)
}
