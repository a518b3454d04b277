// Copyright (c) 2026 the logbroker authors
// SPDX-License-Identifier: MIT

package logbroker

import (
	"context"
	"time"
)

const manySaves = 1200 // This many in a minute cause the warning.

// A lingerer lets records gather for a Follower at the end of the log. Without WithLinger, it warns once of frequent saves.
type lingerer struct {
	gateway   *gateway
	duration  *time.Duration // nil without WithLinger
	file      *positionFile  // nil without WithFile
	saves     int
	minuteEnd time.Time
}

// wait follows the save of a batch that reached the end of the log. The duration counts from the arrival of that batch.
func (l *lingerer) wait(ctx context.Context, arrival time.Time) {
	if l.duration != nil {
		sleep(ctx, *l.duration-time.Since(arrival))
	} else if l.file != nil && l.saves < manySaves {
		l.countSave(arrival)
	}
}

func (l *lingerer) countSave(arrival time.Time) {
	if arrival.After(l.minuteEnd) {
		l.minuteEnd = arrival.Add(time.Minute)
		l.saves = 0
	}
	l.saves++
	if l.saves == manySaves {
		l.gateway.warnings.write("%s: saved %s %d times within a minute, which wears out the disk; "+
			"pass WithLinger(time.Second) to gather records for a second, or 0 to silence this warning",
			l.gateway.name, l.file.path, manySaves)
	}
}
