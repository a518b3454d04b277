// This program is one side of producers.sh.
//
//	producer RECORDS BYTES KEYS ADDRESS
package main

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"logbroker"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func main() {
	records := must(strconv.Atoi(os.Args[1]))
	record := bytes.Repeat([]byte("x"), must(strconv.Atoi(os.Args[2])))
	keys := make([]logbroker.Option, must(strconv.Atoi(os.Args[3])))
	for n := range keys {
		keys[n] = logbroker.WithKey(fmt.Appendf(nil, "user%d", n))
	}
	producer := must(must(logbroker.NewTopic("http://" + os.Args[4] + "/topics/t")).NewProducer())
	ctx := context.Background()
	began := time.Now()
	for n := 0; n < records; n++ {
		if len(keys) == 0 {
			check(producer.Send(ctx, record))
		} else {
			check(producer.Send(ctx, record, keys[n%len(keys)]))
		}
	}
	check(producer.Close(ctx))
	fmt.Printf("bytes_per_s %f\n", float64(records*len(record))/time.Since(began).Seconds())
}
