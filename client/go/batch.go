// Copyright (c) 2026 the logbroker authors
// SPDX-License-Identifier: MIT

//go:build go1.27

package logbroker

import (
	"iter"
	"sync/atomic"
)

// A Batch is what Follower.Run and Consumer.RunBatches pass to the program. It is never empty. Only a Follower sets the fields.
type Batch struct {
	Position string // where to continue after these records; see WithPosition
	Skipped  int64  // how many unread records were skipped since the last Batch, because of retention or a skippable gap

	records   []Record
	openLoops *atomic.Int32 // A loop over All that is left early stays open.
}

// NewBatch returns a Batch of these records, for a test of the program's function.
func NewBatch(records []Record) Batch {
	return Batch{records: records, openLoops: new(atomic.Int32)}
}

// Len returns the number of records.
func (b Batch) Len() int { return len(b.records) }

// All yields the records. If the program leaves this loop early after Stop or the end of the reader's context, the batch is not
// saved. slices.Collect(b.All()) gives a slice; to leave a loop over that early, return an error.
func (b Batch) All() iter.Seq[Record] {
	return func(yield func(Record) bool) {
		if b.openLoops == nil { // A program's test may use the zero Batch.
			return
		}
		b.openLoops.Add(1)
		for _, record := range b.records {
			if !yield(record) {
				return
			}
		}
		b.openLoops.Add(-1)
	}
}

func (b Batch) isLeftEarly() bool { return b.openLoops.Load() > 0 }
