// Copyright (c) 2026 the logbroker authors
// SPDX-License-Identifier: MIT

//go:build go1.27

package logbroker

import (
	"context"
	"time"
)

// This file fetches and decodes a Consumer's next page while its function works on a batch.

const (
	aheadTime = time.Second            // A slower function gains nothing, and its page would grow old.
	briefTime = 100 * time.Microsecond // A quicker function gains less than a second goroutine costs.
)

// An earlyPage is a fetch that runs on its own goroutine.
type earlyPage struct {
	target string
	ctx    context.Context // ends aheadTime after the request, or with the run
	cancel context.CancelFunc

	done  chan struct{} // The goroutine owns the fields below until it closes this.
	pager pager
	page  page // without an answer after a failure
}

// askAhead begins the fetch that follows a batch, if that is worthwhile. The body of the batch's page is then no longer valid.
//
// The broker takes the request for the consumer's position. So the first batch has none, because a consumer that fails there at
// each start must not seem to move. Nor has the last batch, because a consumer that hangs there must show a lag.
func (c *Consumer) askAhead(ctx context.Context, current page, next places, turn int) {
	if time.Since(c.batchBegan) >= aheadTime || c.batchTime < briefTime || !current.hasUnread() {
		return
	}
	e := &earlyPage{target: c.pageQuery(next, turn), done: make(chan struct{}), pager: c.pager}
	e.ctx, e.cancel = context.WithTimeout(ctx, aheadTime)
	c.early = e
	c.pager.buffer = nil
	attempt := c.chooseAttempt()
	go func() {
		defer close(e.done)
		e.page, _ = e.pager.fetch(e.ctx, attempt, request{target: e.target}, nil)
	}()
}

// takeAhead returns the early page if it is fresh, and for this target. It drops a failure, so that the usual request meets and
// explains the error.
func (c *Consumer) takeAhead(target string) (p page, ok bool) {
	defer c.dropAhead()
	e := c.early
	if e == nil || e.target != target {
		return page{}, false
	}
	<-e.done
	return e.page, e.page.answer != nil && e.ctx.Err() == nil
}

// dropAhead ends the early fetch, if there is one, and takes back its memory.
func (c *Consumer) dropAhead() {
	if e := c.early; e != nil {
		e.cancel()
		<-e.done
		c.pager.buffer = e.pager.buffer
		c.early = nil
	}
}
