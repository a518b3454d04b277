// Copyright (c) 2026 the logbroker authors
// SPDX-License-Identifier: MIT

//go:build go1.27

package logbroker

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
)

// This file decides whether a record can have caused the failure of a Consumer's function. Only then may the Consumer advise
// stepping over it.

const (
	maxRecordBytes = 8 << 20
	maxCauses      = 1 << 18 // The causes of an error may form a cycle.
)

// listCauses returns an error and all that it wraps or joins. The list may have nil.
func listCauses(err error) []error {
	causes := []error{err}
	for i := 0; i < len(causes) && len(causes) < maxCauses; i++ {
		switch wrapper := causes[i].(type) {
		case interface{ Unwrap() error }:
			causes = append(causes, wrapper.Unwrap())
		case interface{ Unwrap() []error }:
			causes = append(causes, wrapper.Unwrap()...)
		}
	}
	return causes
}

// findExcuse returns the first of this package's errors that no record can have caused, or nil.
func findExcuse(causes []error) *Error {
	for _, cause := range causes {
		if err, ok := cause.(*Error); ok && !err.mayBlameRecord() {
			return err
		} else if cause == ErrUnavailable || cause == ErrOutcomeUnknown {
			return wrap(cause)
		}
	}
	return nil
}

// noteExcuse notes the error of any append, because the function may return only its text. A 409 is an ordinary answer to
// WithExpect, and a cancellation may follow from a bad record, as in an errgroup.
func noteExcuse(ctx context.Context, e *endpoint, err *Error) {
	if err == nil || err.mayBlameRecord() || err.Status == http.StatusConflict || errors.Is(err, context.Canceled) {
		return
	}
	if c, ok := ctx.Value(callKey{}).(*call); ok && e.sharesGateway(c.consumer.gateway.endpoint) {
		c.excuse.Store(err)
	}
}

func (e *Error) mayBlameRecord() bool {
	isAboutContent := e.Status == http.StatusBadRequest || e.Status == http.StatusRequestEntityTooLarge
	return e.kind == ErrInvalid || isAboutContent && !e.excusesRecord
}

// isOutage is errors.Is for ErrUnavailable and ErrOutcomeUnknown, but does not unwrap.
func isOutage(cause error) bool {
	if err, ok := cause.(*Error); ok {
		cause = err.kind
	}
	return cause == ErrUnavailable || cause == ErrOutcomeUnknown
}

// explainSize adds the way forward if the gateway has refused several records for their sum. The call is not split, because each
// start would store the first part again if a later one is refused.
func explainSize(err *Error, records [][]byte) *Error {
	isHuge := func(record []byte) bool { return len(record) >= maxRecordBytes }
	if err.Status != http.StatusRequestEntityTooLarge || len(records) < 2 || slices.ContainsFunc(records, isHuge) {
		return err
	}
	size := 0
	for _, record := range records {
		size += len(record)
	}
	err.excusesRecord = true
	err.cause = fmt.Errorf("%w; this call has %d records with %d bytes; "+
		"append them in slices, or lower the limit of the consumer", err.cause, len(records), size)
	return err
}
