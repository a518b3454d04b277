// Copyright (c) 2026 the logbroker authors
// SPDX-License-Identifier: MIT

//go:build go1.27

package logbroker

import (
	"fmt"
	"net/url"
	"path"
	"regexp"
	"strings"
)

const (
	stepAdvice    = `to step over it, run this (or see "Edit a position by hand" in logbroker-consumers(7))`
	skipAdvice    = "to skip such records always, pass WithOnGap(GapEarliest)"
	goneText      = "410 offset %d is gone; the log starts at %d in partition %d"
	lostStartText = "410 the period's first records are gone"
	damageText    = "500 the record at offset %d is damaged in partition %d"
	gapText       = "500 offset %d has no record in partition %d"
)

var plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

func quoteForShell(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'"'"'`) + "'"
}

// formatSeek returns the command without its target. A command ends its message, so that it is easy to copy.
func formatSeek(checkpoint, selection string) string {
	return "logbroker seek --checkpoint " + quoteForShell(checkpoint) + " " + quoteForShell(selection)
}

func (g *gateway) topicName() string {
	topic, _ := url.PathUnescape(path.Base(g.path))
	return topic
}

func (g *gateway) adviseStep(checkpoint string, partition int, next int64) string {
	selection := fmt.Sprintf("%s/%d", g.topicName(), partition)
	return fmt.Sprintf("%s: %s --to %d", stepAdvice, formatSeek(checkpoint, selection), next)
}

// adviseRewind returns the words that follow rewindAdvice.
func (g *gateway) adviseRewind(checkpoint string) string {
	return "for the POSITION in: " + formatSeek(checkpoint, g.topicName()) + " --at-most POSITION"
}

// explainRemoval adds the ways past records that retention has removed. It returns nil for any other error. Without a checkpoint,
// the program stores the position itself.
func (g *gateway) explainRemoval(err *Error, checkpoint string) *Error {
	var offset, start int64
	var partition int
	if n, _ := fmt.Sscanf(strings.TrimPrefix(err.cause.Error(), g.name+": "), goneText, &offset, &start, &partition); n < 3 {
		return nil
	}
	how := "run"
	if checkpoint == "" {
		checkpoint = "FILE"
		how = "write the position into a FILE, and store its new content after this"
	}
	seek := formatSeek(checkpoint, fmt.Sprintf("%s/%d", g.topicName(), partition))
	return refusal(err.Status, "%v; %s; to skip only these, %s: %s --to earliest --apply", err.cause, skipAdvice, how, seek)
}

// explainLostStart adds the way forward if retention has removed the start of a Reader's period.
func (g *gateway) explainLostStart(err *Error) *Error {
	if strings.HasPrefix(err.cause.Error(), g.name+": "+lostStartText) {
		err.cause = fmt.Errorf("%w; to read the remaining records, pass WithOffsets instead of WithSince, "+
			"with the result of topic.Offsets(ctx, WithSince(...))", err.cause)
	}
	return err
}

// explainUnreadable replaces the gateway's advice for a damaged record or a gap in Kafka. It returns nil for any other error.
func (g *gateway) explainUnreadable(err *Error, checkpoint string) *Error {
	var offset, next int64
	var partition int
	var cause string
	text := strings.TrimPrefix(err.cause.Error(), g.name+": ")
	if n, _ := fmt.Sscanf(text, damageText, &offset, &partition); n == 2 {
		cause = fmt.Sprintf(damageText, offset, partition)
		next = offset + 1
	} else if n, _ := fmt.Sscanf(text, gapText+"; go on at offset %d", &offset, &partition, &next); n == 3 {
		cause = fmt.Sprintf(gapText, offset, partition)
	} else {
		return nil
	}
	return refusal(err.Status, "%s: %s; %s", g.name, cause, g.adviseStep(checkpoint, partition, next))
}
