//go:build kafka

// The sides with franz-go. libraries.sh adds that module to a copy of go.mod.

package main

import (
	"context"
	"crypto/rand"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
)

func init() {
	sides["kafka_read"], sides["kafka_producer"] = readKafka, produceToKafka
	sides["kafka_pipeline"] = copyInKafka
}

var writing = []kgo.Opt{kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(),
	kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(1 << 20)}

func connectKafka(ctx context.Context, options ...kgo.Opt) *kgo.Client {
	client := must(kgo.NewClient(append(options, kgo.SeedBrokers(address))...))
	check(client.Ping(ctx))
	return client
}

func readKafka(ctx context.Context) int {
	client, size := connectKafka(ctx, kgo.ConsumeTopics(name)), 0
	defer startClocks()()
	for size < records*recordBytes {
		fetches := client.PollFetches(ctx)
		check(fetches.Err())
		fetches.EachRecord(func(record *kgo.Record) { size += len(record.Value) })
	}
	return size / recordBytes
}

func produceToKafka(ctx context.Context) int {
	client := connectKafka(ctx, writing...)
	keys, values := makePairs()
	var acknowledged atomic.Int64
	countRecord := func(_ *kgo.Record, err error) {
		check(err)
		acknowledged.Add(1)
	}
	defer startClocks()()
	for n := 0; n < records; n++ {
		client.Produce(ctx, &kgo.Record{Topic: name, Key: keys[n%keyCount], Value: values[n%keyCount]}, countRecord)
	}
	check(client.Flush(ctx))
	return int(acknowledged.Load())
}

func copyInKafka(ctx context.Context) int {
	producer := connectKafka(ctx, append(writing, kgo.DefaultProduceTopic(name+"1"))...)
	joined := make(chan struct{})
	noteJoin := sync.OnceFunc(func() { close(joined) })
	consumer := connectKafka(ctx, kgo.ConsumeTopics(name), kgo.ConsumerGroup(rand.Text()), kgo.DisableAutoCommit(),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { noteJoin() }))
	var acknowledged atomic.Int64
	countRecord := func(_ *kgo.Record, err error) {
		check(err)
		acknowledged.Add(1)
	}
	<-joined
	defer startClocks()()
	for acknowledged.Load() < int64(records) {
		fetches := consumer.PollRecords(ctx, batchRecords)
		check(fetches.Err())
		for record := range fetches.RecordsAll() {
			producer.Produce(ctx, &kgo.Record{Key: record.Key, Value: record.Value}, countRecord)
		}
		check(producer.Flush(ctx))
		check(consumer.CommitUncommittedOffsets(ctx))
	}
	return int(acknowledged.Load())
}
