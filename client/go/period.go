// Copyright (c) 2026 the logbroker authors
// SPDX-License-Identifier: MIT

//go:build go1.27

package logbroker

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"time"
)

// This file notes the fixed WithSince of a first start. A position alone cannot tell a second backfill, which would leave out
// records, from a loop over days that was restarted.

var noteText = regexp.MustCompile(`^@(\d{1,11})\.(\d{3})$`) // as in the header Logbroker-Since

// A period is the start that a Consumer, or a Follower with a file, was given.
type period struct {
	gateway *gateway
	ask     asker
	since   string // the parameter; empty unless each run has the same time
	path    string // of the positions
	kind    string // what path is
	note    string // the note's path
}

func (o *options) fixedSince() string {
	if o.since == "" || o.sinceMoves {
		return ""
	}
	return "&since=" + url.QueryEscape(o.since)
}

// parseNote returns the zero time for any other text.
func parseNote(text string) time.Time {
	found := noteText.FindStringSubmatch(text)
	if found == nil {
		return time.Time{}
	}
	ms, _ := strconv.ParseInt(found[1]+found[2], 10, 64)
	return time.UnixMilli(ms)
}

// readNote returns the zero time if there is no note.
func readNote(path string) (time.Time, error) {
	text, err := readText(path)
	noted := parseNote(text)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return noted, nil
	case err == nil && noted.IsZero():
		return noted, fmt.Errorf("%s is damaged; remove it", path)
	}
	return noted, err
}

// writeNote removes the note of an earlier position if since is the zero time. The caller holds a lock.
func writeNote(path string, since time.Time) error {
	if !since.IsZero() {
		return replaceFile(path, formatTime(since)+"\n")
	}
	if err := os.Remove(path); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// locate returns the time as the gateway understands it, and the places at that time. The time is zero if it is not fixed, or if
// an older gateway does not name it.
func (p period) locate(ctx context.Context, partitions []int) (since time.Time, starts places, err *Error) {
	if p.since == "" {
		return since, nil, nil
	}
	starts, err = p.gateway.locate(ctx, func(ctx context.Context, r request) (*answer, *Error) {
		a, err := p.ask(ctx, r)
		if err == nil {
			since = parseNote(a.header.Get("Logbroker-Since"))
		}
		return a, err
	}, partitions, p.since)
	return since, starts, err
}

// fetchTime returns the time for writeNote.
func (p period) fetchTime(ctx context.Context) (time.Time, *Error) {
	since, _, err := p.locate(ctx, []int{0})
	return since, err
}

// check refuses a period that begins before the note, or else calls lower with its time. It warns if one of the reader's own
// partitions continues before the period. Read the positions before this call, because another share may lower the note and go on.
func (p period) check(ctx context.Context, positions places, own []int, lower func(time.Time) error) *Error {
	since, starts, err := p.locate(ctx, sortedKeys(positions))
	if err != nil || since.IsZero() {
		return err
	}
	if noted, err := readNote(p.note); err != nil {
		return wrap(err)
	} else if since.Before(noted) {
		if err := p.refuseLeftOut(positions, starts, noted); err != nil {
			return err
		}
		if err := lower(since); err != nil {
			return wrap(err)
		}
	}
	for _, partition := range own {
		if offset := positions[partition].offset; offset >= 0 && offset < starts[partition].offset {
			p.gateway.warnings.write("%s: resuming from %s, which is before since; "+
				"since applies only to a first start, and logbroker seek moves the position",
				p.gateway.name, p.path)
			break
		}
	}
	return nil
}

func (p period) refuseLeftOut(positions, starts places, noted time.Time) *Error {
	for _, partition := range sortedKeys(starts) {
		if start := starts[partition].offset; start < 0 {
			return newError(ErrUnavailable, "%s: partition %d is %w", p.gateway.name, partition, errPartitionClosed)
		} else if positions[partition].offset > start {
			return newError(nil, "%s: %s began at %s, after this since, so the run would leave out records; "+
				"use a new %s for this period", p.gateway.name, p.path, noted.UTC().Format(time.RFC3339), p.kind)
		}
	}
	return nil
}
