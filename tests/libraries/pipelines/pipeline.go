// This program is the pipeline of run.py in Go.
//
//	pipeline WAY SHARE LIMIT [UNTIL]
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"logbroker"
)

var (
	way, share, limit = os.Args[1], must(strconv.Atoi(os.Args[2])), must(strconv.Atoi(os.Args[3]))

	events   = must(logbroker.NewTopic("http://localhost:9094/topics/events"))
	copies   = must(logbroker.NewTopic("http://localhost:9094/topics/copies"))
	logs     = must(logbroker.NewTopic("http://localhost:9095/topics/logs"))
	producer = must(copies.NewProducer())
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// logLine appends with the function's context, as a handler of slog does.
func logLine(ctx context.Context, line string) {
	if _, err := logs.Append(ctx, []byte(line)); err != nil {
		log.Print("a log line is lost")
	}
}

func checkRecord(data []byte) error {
	if _, err := os.Stat(string(data)); err == nil {
		return fmt.Errorf("bad record %s", data)
	}
	return nil
}

func store(ctx context.Context, data []byte) (err error) {
	key := logbroker.WithKey(data[:3])
	switch way {
	case "send", "run":
		err = producer.Send(ctx, data, key)
	case "append":
		_, err = copies.Append(ctx, data, key)
	case "timeout":
		ctx, cancel := context.WithTimeout(ctx, time.Hour)
		defer cancel()
		_, err = copies.Append(ctx, data, key)
	case "expect":
		_, err = copies.Append(ctx, data, logbroker.WithPartition(0), logbroker.WithExpect(0))
	case "outside":
		_, err = copies.Append(context.Background(), data, key)
	}
	return err
}

// copyRecords prints the records, and then stores them in the chosen way.
func copyRecords(ctx context.Context, records ...[]byte) error {
	fmt.Printf("%s\n", bytes.Join(records, []byte(" ")))
	var keys [][]byte
	for _, data := range records {
		if err := checkRecord(data); err != nil {
			return err
		}
		if way == "append_many" || way == "logging" {
			keys = append(keys, data[:3])
		} else if err := store(ctx, data); err != nil {
			return err
		}
	}
	if way == "logging" {
		logLine(ctx, "copying")
	}
	if keys == nil {
		return nil
	}
	return copies.AppendMany(ctx, records, logbroker.WithKeys(keys))
}

func copyRecord(ctx context.Context, record logbroker.Record) error {
	return copyRecords(ctx, record.Data)
}

func copyBatch(ctx context.Context, batch logbroker.Batch) error {
	records := make([][]byte, 0, batch.Len())
	for record := range batch.All() {
		records = append(records, record.Data)
	}
	return copyRecords(ctx, records...)
}

func nameKind(err error) string {
	switch {
	case errors.Is(err, logbroker.ErrOutcomeUnknown):
		return "OutcomeUnknown"
	case errors.Is(err, logbroker.ErrUnavailable):
		return "Unavailable"
	}
	return "Error"
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	options := []logbroker.Option{logbroker.WithShare(share, 2)}
	if len(os.Args) > 4 {
		options = append(options, logbroker.WithUntil(os.Args[4]))
	}
	consumer := must(events.NewConsumer("positions", options...))
	var err error
	if way == "run" {
		err = consumer.Run(ctx, copyRecord)
	} else {
		err = consumer.RunBatches(ctx, limit, copyBatch)
	}
	must(os.Create(fmt.Sprint("ended-", os.Getpid()))).Close()
	if err != nil {
		log.Fatalf("the run has failed: %s: %v", nameKind(err), err)
	}
}
