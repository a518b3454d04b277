// A site with net/http; see run.py. Its argument is the address.
package main

import (
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"

	"logbroker"
)

func kindOf(err error) string {
	switch {
	case errors.Is(err, logbroker.ErrRefused):
		return "Refused"
	case errors.Is(err, logbroker.ErrUnavailable):
		return "Unavailable"
	case errors.Is(err, logbroker.ErrOutcomeUnknown):
		return "OutcomeUnknown"
	}
	return "Error"
}

func main() {
	events, err := logbroker.NewTopic("http://localhost:9094/topics/events")
	if err != nil {
		log.Fatal(err)
	}
	http.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "home") })
	http.HandleFunc("/events", func(w http.ResponseWriter, r *http.Request) {
		record, err := io.ReadAll(r.Body)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		place, err := events.Append(r.Context(), record)
		if err != nil {
			http.Error(w, kindOf(err)+" "+err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprint(w, "Stored ", place.Partition, place.Offset)
	})
	log.Fatal(http.ListenAndServe(os.Args[1], nil))
}
