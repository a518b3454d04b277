// Copyright (c) 2026 the logbroker authors
// SPDX-License-Identifier: MIT

//go:build go1.27

package logbroker

import (
	"sync"
	"time"
)

// This file measures waits without the time in which the process was frozen, as by SIGSTOP or in a paused container. That time
// is not the broker's silence.

const (
	tick         = 100 * time.Millisecond
	progressWait = 30 * time.Second
)

// awakeSince returns the length of a wait that should have ended after pause.
func awakeSince(began time.Time, pause time.Duration) time.Duration {
	return min(time.Since(began), 2*pause)
}

// A patience ends after progressWait without progress. A wait must call hasEnded about once a second.
type patience struct {
	mu      sync.Mutex
	checked time.Time
	waited  time.Duration
}

func (p *patience) renew(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.checked, p.waited = now, 0
}

func (p *patience) hasEnded() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waited += awakeSince(p.checked, time.Second)
	p.checked = time.Now()
	return p.waited >= progressWait
}
