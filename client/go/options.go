// Copyright (c) 2026 the logbroker authors
// SPDX-License-Identifier: MIT

package logbroker

import (
	"crypto/tls"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// An Ack says when the broker acknowledges a record.
type Ack string

const (
	// Written is the default. The record survives a crash of the broker, but perhaps not a power cut.
	Written Ack = "written"
	// Forced waits until the record is on the disk.
	Forced Ack = "forced"
)

// An Option changes a default. Each call lists the options that it takes, and returns ErrInvalid for any other.
// The zero Option changes nothing.
type Option struct {
	name  string
	needs string // what is wrong with the argument, if anything
	apply func(*options)
}

type options struct {
	tls         *tls.Config
	warn        func(string)
	key         []byte   // nil only without WithKey
	keys        [][]byte // nil only without WithKeys
	partition   *int
	expect      *int64
	ack         Ack
	since       string
	partitions  []int
	file        string
	position    string
	limit       int
	bufferBytes int
}

// WithTLS sets the configuration for https, such as the RootCAs for a private certificate.
func WithTLS(config *tls.Config) Option {
	return option("WithTLS", true, "", func(o *options) { o.tls = config })
}

// WithWarn passes the warnings of a Topic, its followers and its producers to warn, instead of package log. Each is one line of
// text. Several goroutines may call warn at once. It may use this package.
func WithWarn(warn func(string)) Option {
	return option("WithWarn", warn != nil, "a function", func(o *options) { o.warn = warn })
}

// WithKey chooses the partition by a key of at most 1024 bytes, which is not stored. An empty or nil key is a key too.
func WithKey(key []byte) Option {
	if key == nil {
		key = []byte{}
	}
	return option("WithKey", true, "", func(o *options) { o.key = key })
}

// WithKeys gives one key for each record, as WithKey does.
func WithKeys(keys [][]byte) Option {
	if keys == nil {
		keys = [][]byte{}
	}
	return option("WithKeys", true, "", func(o *options) { o.keys = keys })
}

// WithPartition appends to this partition.
func WithPartition(partition int) Option {
	return option("WithPartition", partition >= 0, "a number from 0", func(o *options) { o.partition = &partition })
}

// WithExpect appends only if the record gets this offset. Otherwise the error is ErrRefused with status 409. So a retry after
// ErrOutcomeUnknown cannot store a second copy, and its 409 can mean that the first copy was stored.
func WithExpect(offset int64) Option {
	return option("WithExpect", offset >= 0, "an offset from 0", func(o *options) { o.expect = &offset })
}

// WithAck says when the broker acknowledges. The default is Written.
func WithAck(ack Ack) Option {
	return option("WithAck", ack == Written || ack == Forced, "Written or Forced", func(o *options) { o.ack = ack })
}

// WithSince starts at a time as in logbroker(1), such as "5m". "now" is the exact end. The default is the oldest record.
func WithSince(when string) Option {
	return option("WithSince", when != "", `a time such as "5m"`, func(o *options) { o.since = when })
}

// WithSinceTime is WithSince for a time.Time. A time before 1970 means the oldest record.
func WithSinceTime(when time.Time) Option {
	ms := when.UnixMilli()
	if ms < 0 {
		ms = 0
	}
	return WithSince(fmt.Sprintf("@%d.%03d", ms/1000, ms%1000))
}

// WithPartitions reads only these partitions. A Follower needs it if the topic has more than 128.
func WithPartitions(partitions ...int) Option {
	var distinct []int
	valid := len(partitions) > 0
	for _, partition := range partitions {
		valid = valid && partition >= 0
		if !contains(distinct, partition) {
			distinct = append(distinct, partition)
		}
	}
	return option("WithPartitions", valid, "one or more numbers from 0", func(o *options) { o.partitions = distinct })
}

// WithFile keeps a Follower's position in this file. The Follower also creates the files path.new and path.lock.
func WithFile(path string) Option {
	return option("WithFile", path != "", "a path", func(o *options) { o.file = path })
}

// WithPosition starts a Follower at the Position of an earlier Batch. An empty position means that there is none yet.
func WithPosition(position string) Option {
	position = strings.TrimSpace(position)
	return option("WithPosition", true, "", func(o *options) { o.position = position })
}

// WithLimit sets the maximum number of records in a Batch. The default is 500.
func WithLimit(records int) Option {
	return option("WithLimit", records > 0, "a number from 1", func(o *options) { o.limit = records })
}

// WithBufferBytes sets how much a Producer may queue. The default is 8 MiB.
func WithBufferBytes(size int) Option {
	return option("WithBufferBytes", size > 0, "a number from 1", func(o *options) { o.bufferBytes = size })
}

// option returns an Option that fails its call unless valid is true.
func option(name string, valid bool, needs string, apply func(*options)) Option {
	if valid {
		needs = ""
	}
	return Option{name, needs, apply}
}

func collectOptions(call string, opts []Option, allowed ...string) (*options, error) {
	o := &options{warn: logWarning, ack: Written, limit: 500, bufferBytes: 8 << 20}
	for _, opt := range opts {
		switch {
		case opt.apply == nil:
		case !contains(allowed, opt.name):
			return nil, invalid("%s does not take %s", call, opt.name)
		case opt.needs != "":
			return nil, invalid("%s needs %s", opt.name, opt.needs)
		default:
			opt.apply(o)
		}
	}
	return o, nil
}

// startQuery returns the parameters for a read that has no position yet.
func startQuery(since string) string {
	switch since {
	case "":
		return ""
	case "now": // The parameter since is exact only to a second.
		return "&offset=now"
	}
	return "&since=" + url.QueryEscape(since)
}

func partitionsQuery(partitions []int) string {
	if len(partitions) == 0 {
		return ""
	}
	numbers := make([]string, len(partitions))
	for i, partition := range partitions {
		numbers[i] = strconv.Itoa(partition)
	}
	return "&partitions=" + strings.Join(numbers, ",")
}

func contains[T comparable](list []T, wanted T) bool {
	for _, item := range list {
		if item == wanted {
			return true
		}
	}
	return false
}
