// Copyright (c) 2026 the logbroker authors
// SPDX-License-Identifier: MIT

package logbroker

import (
	"context"
	"time"
)

const (
	manySaves  = 1200 // This many in one period cause the warning.
	savePeriod = 10 * time.Minute
)

// A lingerer lets records gather for a Follower at the end of the log, and warns once of frequent saves.
type lingerer struct {
	gateway   *gateway
	duration  *time.Duration // nil without WithLinger
	file      *positionFile  // nil without WithFile
	saves     int
	periodEnd time.Time
}

// wait follows the save of a batch that reached the end of the log. The duration counts from the arrival of that batch.
func (l *lingerer) wait(ctx context.Context, arrival time.Time, full bool) {
	silenced := l.duration != nil && *l.duration == 0
	if l.file != nil && !silenced && l.saves < manySaves {
		l.countSave(arrival, full)
	}
	if l.duration != nil && !full {
		sleep(ctx, *l.duration-time.Since(arrival))
	}
}

func (l *lingerer) countSave(arrival time.Time, full bool) {
	if arrival.After(l.periodEnd) {
		l.periodEnd = arrival.Add(savePeriod)
		l.saves = 0
	}
	l.saves++
	if l.saves == manySaves {
		l.gateway.warnings.write("%s: saved %s %d times within ten minutes, which wears out the disk; %s; "+
			"a linger of 0 silences this warning", l.gateway.name, l.file.path, manySaves, l.advise(full))
	}
}

func (l *lingerer) advise(full bool) string {
	if l.duration != nil && *l.duration >= time.Second {
		return "full batches do not linger, so raise the limit"
	}
	advice := "pass WithLinger(time.Second) to gather records for a second"
	if full {
		advice = "raise the limit and " + advice
	}
	if l.duration != nil {
		advice = "the linger is only " + l.duration.String() + ", so " + advice
	}
	return advice
}
