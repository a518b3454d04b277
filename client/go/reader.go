package logbroker

import (
	"bytes"
	"context"
	"encoding/json"
	"math"
	"net/url"
)

const maxPositionPartitions = 128

// A Record has the exact bytes that were stored. The program may keep and change them.
type Record struct {
	Partition int
	Offset    int64
	Data      []byte
}

// A Reader reads a topic up to the ends that it saw first, each partition in order. It reads in pages and keeps nothing open,
// so it needs no closing. It is not safe for concurrent use.
//
//	for reader.Next(ctx) {
//		fmt.Printf("%s\n", reader.Record().Data)
//	}
//	if err := reader.Err(); err != nil {
//		...
//	}
type Reader struct {
	gateway *gateway
	since   string
	ends    map[int]int64 // nil before the first page
	waiting []int         // the partitions whose reading has not begun
	current []int         // the partitions that the next page asks for
	start   string        // the parameter that says where the next page begins
	page    []Record
	record  Record
	err     error
}

// Read returns a Reader. It does no I/O.
//
// It takes the options WithSince or WithSinceTime, and WithPartitions.
func (t *Topic) Read(opts ...Option) (*Reader, error) {
	o, err := collectOptions("Read", opts, "WithSince", "WithPartitions")
	if err != nil {
		return nil, err
	}
	return &Reader{gateway: t.gateway, since: o.since, waiting: o.partitions}, nil
}

// Next advances to the next record. It returns false at the end, or after an error; see Err. If ctx has no deadline, each page
// gets 5 seconds.
func (r *Reader) Next(ctx context.Context) bool {
	if r.ends == nil && r.err == nil {
		r.err = retry(ctx, r.fetchEnds)
	}
	for len(r.page) == 0 && r.err == nil && r.choosePartitions() {
		r.err = retry(ctx, r.fetchPage)
	}
	if len(r.page) == 0 {
		return false
	}
	r.record, r.page = r.page[0], r.page[1:]
	return true
}

// Record returns the record that Next advanced to.
func (r *Reader) Record() Record { return r.record }

// Err returns the error that ended the Reader, or nil if no record is missing. A closed partition gives ErrUnavailable.
func (r *Reader) Err() error { return r.err }

func (r *Reader) fetchEnds(ctx context.Context) *Error {
	a, err := r.gateway.attempt(ctx, request{})
	if err != nil {
		return err
	}
	var topic struct {
		Partitions []struct {
			Partition int
			Watermark *int64
			Status    string
		}
	}
	if json.Unmarshal(a.body, &topic) != nil || len(topic.Partitions) == 0 {
		return r.gateway.foreign(nil)
	}
	var all []int
	ends := map[int]int64{}
	for _, partition := range r.waiting {
		ends[partition] = math.MaxInt64 // If the topic lacks it, the gateway refuses its page.
	}
	for _, p := range topic.Partitions {
		if r.waiting != nil && !contains(r.waiting, p.Partition) {
			continue
		}
		if p.Watermark == nil || p.Status == "closed" {
			return newError(ErrUnavailable, "%s: partition %d is closed", r.gateway.name, p.Partition)
		}
		all, ends[p.Partition] = append(all, p.Partition), *p.Watermark
	}
	if r.ends = ends; r.waiting == nil {
		r.waiting = all
	}
	return nil
}

// choosePartitions reports whether any partition is left. It selects at most as many as a position can hold.
func (r *Reader) choosePartitions() bool {
	if len(r.current) == 0 {
		count := len(r.waiting)
		if count > maxPositionPartitions {
			count = maxPositionPartitions
		}
		r.current, r.waiting, r.start = r.waiting[:count], r.waiting[count:], startQuery(r.since)
	}
	return len(r.current) > 0
}

func (r *Reader) fetchPage(ctx context.Context) *Error {
	a, err := r.gateway.attempt(ctx, request{target: "/records?framing=jsonl" + partitionsQuery(r.current) + r.start})
	if err != nil {
		return err
	}
	if closed := a.header.Get("Logbroker-Closed-Partitions"); closed != "" {
		return newError(ErrUnavailable, "%s: closed partitions: %s", r.gateway.name, closed)
	}
	records, position, ok := decodePage(a)
	if !ok {
		return r.gateway.foreign(nil)
	}
	finished := map[int]bool{}
	for _, record := range records {
		end := r.ends[record.Partition]
		if record.Offset < end {
			r.page = append(r.page, record)
		}
		if record.Offset+1 >= end {
			finished[record.Partition] = true
		}
	}
	var unfinished []int
	for _, partition := range r.current {
		if !finished[partition] && a.header.Get("Stream-Up-To-Date") == "" {
			unfinished = append(unfinished, partition)
		}
	}
	r.current, r.start = unfinished, "&offset="+url.QueryEscape(position)
	return nil
}

// decodePage returns the records of an answer with the framing jsonl, and the position after them.
func decodePage(a *answer) (records []Record, position string, ok bool) {
	for lines := json.NewDecoder(bytes.NewReader(a.body)); lines.More(); {
		var line struct {
			Partition int    `json:"partition"`
			Offset    int64  `json:"offset"`
			Text      string `json:"payload"`
			Data      []byte `json:"payload_base64"`
		}
		if lines.Decode(&line) != nil || line.Text == "" && line.Data == nil {
			return nil, "", false
		}
		records = append(records, Record{line.Partition, line.Offset, append(line.Data, line.Text...)})
	}
	position = a.header.Get("Stream-Next-Offset")
	return records, position, position != ""
}
