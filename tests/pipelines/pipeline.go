// This program is the pipeline of run.py in Go.
//
//	pipeline WAY SHARE LIMIT
package main

import (
	"bytes"
	"context"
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
	producer = must(copies.NewProducer())
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func checkRecord(data []byte) error {
	if _, err := os.Stat(string(data)); err == nil {
		return fmt.Errorf("bad record %s", data)
	}
	return nil
}

// copyRecords prints the records, and then stores them in the chosen way.
func copyRecords(ctx context.Context, records ...[]byte) error {
	fmt.Printf("%s\n", bytes.Join(records, []byte(" ")))
	var keys [][]byte
	for _, data := range records {
		if err := checkRecord(data); err != nil {
			return err
		}
		if way == "append_many" {
			keys = append(keys, data[:3])
		} else if err := producer.Send(ctx, data, logbroker.WithKey(data[:3])); err != nil {
			return err
		}
	}
	if way != "append_many" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Hour) // A busy machine can miss the default deadline.
	defer cancel()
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

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	consumer := must(events.NewConsumer("positions", logbroker.WithShare(share, 2)))
	var err error
	if way == "run" {
		err = consumer.Run(ctx, copyRecord)
	} else {
		err = consumer.RunBatches(ctx, limit, copyBatch)
	}
	if err != nil {
		log.Fatal(err)
	}
}
