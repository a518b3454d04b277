// Copyright (c) 2026 the logbroker authors
// SPDX-License-Identifier: MIT

//go:build go1.27

package logbroker

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"time"
)

// This file sends an append. One that belongs to a Consumer waits through an outage; see call.go.

const maxUnknownTries = 4

// An appendWarner paces the warnings of all appends of one Consumer.
type appendWarner struct {
	output *warner

	mu        sync.Mutex
	warned    time.Time
	announced bool // whether the end of the outage needs a warning
}

func (w *appendWarner) noteFailure(err *Error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.warned) > warningPause {
		w.output.postRetry(err)
		w.warned, w.announced = time.Now(), true
	}
}

func (w *appendWarner) noteRecovery(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.announced {
		w.output.postRecovery(name)
	}
	w.announced = false
}

// append sends records. Only with mayRepeat can it store them twice.
func (g *gateway) append(ctx context.Context, r request, mayRepeat bool) (a *answer, err *Error) {
	defer func() { noteExcuse(ctx, g.endpoint, err) }()
	owner := findCall(ctx, g.endpoint)
	if owner == nil {
		return g.call(ctx, r)
	}
	r.silence = silenceTimeout
	owned := ownedAppend{wait: owner.beginWait(ctx), gateway: g, request: r, mayRepeat: mayRepeat}
	a, err = owned.insist()
	if err != nil && owned.unknownTries > 0 {
		err = explainUnknown(err)
	}
	owned.end(err)
	return a, err
}

// An ownedAppend is the state of an append that belongs to a Consumer.
type ownedAppend struct {
	*wait
	gateway   *gateway
	request   request
	mayRepeat bool

	problem      *Error // the last failure
	unknownTries int
}

func (o *ownedAppend) insist() (*answer, *Error) {
	warnings := &o.call.consumer.appendWarnings
	for pause := firstPause; o.ctx.Err() == nil; pause = min(2*pause, time.Second) {
		a, err := o.try()
		switch {
		case err == nil:
			if o.noteProgress(); o.problem != nil {
				warnings.noteRecovery(o.gateway.name)
			}
			return a, nil
		case err.kind == ErrRefused:
			return nil, err
		case o.ctx.Err() != nil:
			return nil, o.explainInterruption()
		case !o.maySend():
			return nil, err
		}
		o.problem = err
		o.noteFailure()
		warnings.noteFailure(err)
		sleep(o.ctx, pause)
	}
	return nil, o.explainInterruption()
}

func (o *ownedAppend) try() (*answer, *Error) {
	if o.unknownTries > 0 { // A proxy's 502 makes each POST of an outage unknown, which must not use up the tries.
		_, err := o.gateway.attempt(o.ctx, request{silence: silenceTimeout})
		if err != nil && err.kind == ErrUnavailable {
			return nil, err
		}
	}
	if !o.maySend() {
		return nil, o.problem
	}
	a, err := o.gateway.attempt(o.ctx, o.request)
	if err != nil && err.kind == ErrOutcomeUnknown {
		o.unknownTries++
	}
	return a, err
}

func (o *ownedAppend) maySend() bool {
	return o.unknownTries == 0 || o.mayRepeat && o.unknownTries < maxUnknownTries && !o.call.hasEnded()
}

func (o *ownedAppend) explainInterruption() *Error {
	problem := cmp.Or(o.problem, newError(nil, "%s: no answer", o.gateway.name))
	return newError(ErrUnavailable, "%s; %w", describeProblem(problem), o.interruption())
}

// describeProblem leaves out the gateway's promise that nothing was stored, because an earlier try may have stored the records.
func describeProblem(err *Error) string {
	text, _, _ := strings.Cut(err.cause.Error(), "; nothing was")
	return text
}

// A retold is an error with another text.
type retold struct {
	text  string
	cause error
}

func (e retold) Error() string { return e.text }
func (e retold) Unwrap() error { return e.cause }

// explainUnknown returns the error of an append that any of its tries may have stored.
func explainUnknown(last *Error) *Error {
	return &Error{kind: ErrOutcomeUnknown, cause: retold{describeProblem(last) + "; the append may be stored", last.cause}}
}
