// Copyright (c) 2026 the logbroker authors
// SPDX-License-Identifier: MIT

//go:build go1.27

package logbroker

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// This file decides which appends belong to a Consumer, and when they give up.

// A giveUp says why a wait has ended without success.
type giveUp string

const (
	afterStop      giveUp = "gave up 5 s after the consumer's stop"
	afterSilence   giveUp = "no progress for 30 s"
	afterReturn    giveUp = "gave up 5 s after the end of the consumer's function"
	afterOtherWait giveUp = "gave up, because the consumer's function has already waited in vain"
)

func (reason giveUp) Error() string { return string(reason) }

// A call is one call of a Consumer's function, and the context of that function.
type call struct {
	context.Context // It has the values of stop, but never ends.
	stop            context.Context
	consumer        *Consumer

	excuse atomic.Pointer[Error] // an append's error that no record can have caused

	mu      sync.Mutex
	ended   bool
	failure *Error // of the first wait that gave up; the call is then abandoned
	watch   *watch // nil before the first wait
}

// A watch times the waits of one call. Its clock runs only while there are any, and not while the process is frozen.
type watch struct {
	waits   map[*wait]bool
	timer   *time.Timer
	checked time.Time
	stopped bool

	clock                          time.Duration
	stoppedAt, endedAt, progressAt time.Duration // The first two follow the clock until their event.
	spent                          time.Duration // since the stop, by waits that have met an error
}

// A wait is an append, or a producer's wait, that belongs to a call.
type wait struct {
	ctx    context.Context // ends with the program's context, or when the wait must give up
	cancel context.CancelCauseFunc
	call   *call

	// The call's mutex guards these.
	beganAt     time.Duration
	spentBefore time.Duration
	hasFailed   bool
}

type callKey struct{}

func (c *call) Value(key any) any {
	if key == (callKey{}) {
		return c
	}
	return c.Context.Value(key)
}

// String keeps fmt from reading the fields without the mutex.
func (c *call) String() string { return fmt.Sprint(c.Context) }

// end makes later appends ordinary. It returns the error for which the call was abandoned, or nil.
func (c *call) end() *Error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.watch != nil {
		c.advance()
	}
	c.ended = true
	return c.failure
}

func (c *call) hasEnded() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ended
}

// findCall returns the running call that owns a request to this endpoint, or nil.
func findCall(ctx context.Context, e *endpoint) *call {
	c, _ := ctx.Value(callKey{}).(*call)
	if c == nil || !e.sharesGateway(c.consumer.gateway.endpoint) || c.hasEnded() {
		return nil
	}
	if _, ok := ctx.Deadline(); ok {
		return nil
	}
	return c
}

// beginWait returns a wait, which the caller must end. In an abandoned call, it has already given up.
func (c *call) beginWait(ctx context.Context) *wait {
	w := &wait{call: c}
	w.ctx, w.cancel = context.WithCancelCause(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.watch == nil {
		c.watch = &watch{waits: map[*wait]bool{}, timer: time.AfterFunc(tick, c.checkWaits)}
	} else if len(c.watch.waits) == 0 {
		c.watch.timer.Reset(tick)
	}
	c.advance()
	w.beganAt, w.spentBefore = c.watch.clock, c.watch.spent
	c.watch.waits[w] = true
	if c.failure != nil {
		w.cancel(afterOtherWait)
	}
	return w
}

// advance moves the clock of the watch. The caller holds c.mu.
func (c *call) advance() {
	t := c.watch
	if len(t.waits) > 0 {
		t.clock += awakeSince(t.checked, tick)
	}
	t.checked = time.Now()
	if !t.stopped {
		t.stopped, t.stoppedAt = c.stop.Err() != nil, t.clock
	}
	if !c.ended {
		t.endedAt = t.clock
	}
}

// checkWaits interrupts the waits whose time is over.
func (c *call) checkWaits() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance()
	t := c.watch
	for w := range t.waits {
		switch {
		case t.charge(w) >= defaultTimeout:
			w.cancel(afterStop)
		case t.clock-t.endedAt >= defaultTimeout:
			w.cancel(afterReturn)
		case c.consumer.options.until != "" && t.clock-max(w.beganAt, t.progressAt) >= progressWait:
			w.cancel(afterSilence)
		}
	}
	if len(t.waits) > 0 {
		t.timer.Reset(tick)
	}
}

// charge returns how much of its time after the stop a wait has used. The waits that have met an error share that time.
func (t *watch) charge(w *wait) time.Duration {
	if !w.hasFailed { // It may only wait for its turn, while the appends before it succeed.
		w.beganAt = max(w.beganAt, t.progressAt)
		return t.clock - max(w.beganAt, t.stoppedAt)
	}
	used := w.spentBefore + t.clock - max(w.beganAt, t.stoppedAt)
	t.spent = max(t.spent, used)
	return used
}

func (w *wait) noteFailure() {
	w.call.mu.Lock()
	defer w.call.mu.Unlock()
	w.hasFailed = true
}

func (w *wait) noteProgress() {
	w.call.mu.Lock()
	defer w.call.mu.Unlock()
	w.call.advance()
	w.call.watch.progressAt = w.call.watch.clock
}

// interruption returns a giveUp, the error of the program's context, or nil if the wait may go on.
func (w *wait) interruption() error {
	if reason, ok := context.Cause(w.ctx).(giveUp); ok {
		return reason
	}
	return w.ctx.Err()
}

// end takes the error that the program gets, or nil. If that wraps a giveUp, the call is abandoned.
func (w *wait) end(err *Error) {
	w.cancel(nil)
	c, t := w.call, w.call.watch
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance()
	t.charge(w)
	if delete(t.waits, w); len(t.waits) == 0 {
		t.timer.Stop()
	}
	if err == nil || c.failure != nil {
		return
	}
	if _, gaveUp := errors.AsType[giveUp](err); gaveUp {
		c.failure = err
		for other := range t.waits {
			other.cancel(afterOtherWait)
		}
	}
}
