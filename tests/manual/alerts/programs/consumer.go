// usage: consumer URL DIRECTORY ROLE SHARE SHARES; see ../consumers.sh.
package main

import (
	"context"
	"log"
	"os"
	"strconv"
	"time"

	"logbroker"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	url, directory, role := os.Args[1], os.Args[2], os.Args[3]
	share := logbroker.WithShare(must(strconv.Atoi(os.Args[4])), must(strconv.Atoi(os.Args[5])))
	consumer := must(must(logbroker.NewTopic(url)).NewConsumer(directory, share))
	log.Fatal(consumer.Run(context.Background(), func(_ context.Context, record logbroker.Record) error {
		if role == "slow" {
			time.Sleep(50 * time.Millisecond)
		}
		if role == "hung" && string(record.Data) == "hang" {
			time.Sleep(time.Hour)
		}
		return nil
	}))
}
