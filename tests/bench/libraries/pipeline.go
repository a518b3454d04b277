// The sides of pipelines.sh. They copy the records with their keys from TOPIC to TOPIC1.

package main

import (
	"context"

	"logbroker"
)

const batchRecords = 500

func init() {
	sides["batches_append"], sides["batches_send"] = copyWithAppendMany, copyWithSend
	sides["run_append"], sides["run_send"] = copyEachWithAppend, copyEachWithSend
}

var copies = must(logbroker.NewTopic("http://" + address + "/topics/" + name + "1"))

func findKey(record logbroker.Record) []byte {
	return record.Data[9:16]
}

// timeCopy times run, which reports its progress to advance. It returns the number of new copies.
func timeCopy(ctx context.Context, run func(ctx context.Context, consumer *logbroker.Consumer, advance func(int)) error) int {
	first := must(topic.NewConsumer("positions", logbroker.WithUntil("1d"))) // This run only creates the directory.
	check(first.Run(ctx, func(context.Context, logbroker.Record) error { return nil }))
	consumer, left, before := must(topic.NewConsumer("positions")), records, countStored(ctx, copies)
	running, stop := context.WithCancel(ctx)
	defer stop()
	report := startClocks()
	check(run(running, consumer, func(count int) {
		if left -= count; left <= 0 {
			stop()
		}
	}))
	report()
	return countStored(ctx, copies) - before
}

func copyWithAppendMany(ctx context.Context) int {
	return timeCopy(ctx, func(ctx context.Context, consumer *logbroker.Consumer, advance func(int)) error {
		return consumer.RunBatches(ctx, batchRecords, func(ctx context.Context, batch logbroker.Batch) error {
			defer advance(batch.Len())
			values, keys := make([][]byte, 0, batch.Len()), make([][]byte, 0, batch.Len())
			for record := range batch.All() {
				values, keys = append(values, record.Data), append(keys, findKey(record))
			}
			return copies.AppendMany(ctx, values, logbroker.WithKeys(keys))
		})
	})
}

func copyWithSend(ctx context.Context) int {
	producer := must(copies.NewProducer())
	return timeCopy(ctx, func(ctx context.Context, consumer *logbroker.Consumer, advance func(int)) error {
		return consumer.RunBatches(ctx, batchRecords, func(ctx context.Context, batch logbroker.Batch) error {
			defer advance(batch.Len())
			for record := range batch.All() {
				check(producer.Send(ctx, record.Data, logbroker.WithKey(findKey(record))))
			}
			return nil
		})
	})
}

func copyEachWithAppend(ctx context.Context) int {
	return timeCopy(ctx, func(ctx context.Context, consumer *logbroker.Consumer, advance func(int)) error {
		return consumer.Run(ctx, func(ctx context.Context, record logbroker.Record) error {
			defer advance(1)
			_, err := copies.Append(ctx, record.Data, logbroker.WithKey(findKey(record)))
			return err
		})
	})
}

func copyEachWithSend(ctx context.Context) int {
	producer := must(copies.NewProducer())
	return timeCopy(ctx, func(ctx context.Context, consumer *logbroker.Consumer, advance func(int)) error {
		return consumer.Run(ctx, func(ctx context.Context, record logbroker.Record) error {
			defer advance(1)
			return producer.Send(ctx, record.Data, logbroker.WithKey(findKey(record)))
		})
	})
}
