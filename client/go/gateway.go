package logbroker

import (
	"context"
	"io"
	"log"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	maxConnections = 32
	maxWarnings    = 4
	defaultTimeout = 5 * time.Second
	silenceTimeout = 40 * time.Second // This exceeds a long poll, and the gateway's own wait for the broker.
	warningPause   = 10 * time.Second
	attemptMargin  = 100 * time.Millisecond // A retry needs this much more time than the last attempt took.
)

// A gateway shares connections between requests, and decides what a failure means and whether to retry.
type gateway struct {
	*endpoint
	silence  time.Duration // 0 if the requests have deadlines
	turns    chan struct{} // one element for each running request
	warnings atomic.Int32  // warnings that wait for the logger

	mu     sync.Mutex
	idle   []*conn // the newest is last
	closed bool
}

func newGateway(e *endpoint, silence time.Duration) *gateway {
	return &gateway{endpoint: e, silence: silence, turns: make(chan struct{}, maxConnections)}
}

// close closes the idle connections now, and the others after their requests.
func (g *gateway) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, c := range g.idle {
		c.socket.Close()
	}
	g.idle, g.closed = nil, true
}

// takeIdle returns a fresh connection, or nil.
func (g *gateway) takeIdle() *conn {
	g.mu.Lock()
	defer g.mu.Unlock()
	for len(g.idle) > 0 {
		c := g.idle[len(g.idle)-1]
		g.idle = g.idle[:len(g.idle)-1]
		if c.isFresh() {
			return c
		}
		c.socket.Close()
	}
	return nil
}

func (g *gateway) release(c *conn) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed || c.idleSince.IsZero() {
		c.socket.Close()
	} else {
		g.idle = append(g.idle, c)
	}
}

// awaitTurn waits until fewer than maxConnections requests run. It gives up shortly before the deadline, because a request
// that starts then would end with an unknown outcome.
func (g *gateway) awaitTurn(ctx context.Context) error {
	select {
	case g.turns <- struct{}{}:
		return nil
	default:
	}
	if deadline, ok := ctx.Deadline(); ok {
		margin := attemptMargin
		if half := time.Until(deadline) / 2; half < margin {
			margin = half
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-margin))
		defer cancel()
	}
	select {
	case g.turns <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// attempt sends a request once.
func (g *gateway) attempt(ctx context.Context, r request) (*answer, *Error) {
	if err := g.awaitTurn(ctx); err != nil {
		return nil, newError(ErrUnavailable, "%s: all %d connections are busy: %w", g.name, maxConnections, err)
	}
	defer func() { <-g.turns }()
	c := g.takeIdle()
	if c == nil {
		var err error
		if c, err = g.dial(ctx, g.silence); err != nil {
			if ctx.Err() != nil {
				err = ctx.Err()
			}
			return nil, newError(ErrUnavailable, "%s: %w", g.name, err)
		}
	}
	defer g.release(c)
	a, sentWhole, err := c.exchange(ctx, r)
	fallback := ErrUnavailable
	if sentWhole && r.body != nil {
		fallback = ErrOutcomeUnknown
	}
	switch {
	case err == io.ErrUnexpectedEOF:
		return nil, newError(fallback, "%s: the connection ended before the whole answer", g.name)
	case err != nil:
		return nil, newError(fallback, "%s: %w", g.name, err)
	case a.status == http.StatusNoContent, a.status == http.StatusOK && r.body == nil:
		return a, nil
	}
	return nil, g.classify(r, a, fallback)
}

// classify returns the error for an answer. Its kind is fallback if the answer does not say whether the request was stored.
func (g *gateway) classify(r request, a *answer, fallback error) *Error {
	line := strings.Join(strings.Fields(strings.ToValidUTF8(string(a.body), "?")), " ")
	if line == "" || strings.HasPrefix(a.header.Get("Content-Type"), "text/html") {
		line = http.StatusText(a.status)
	}
	if a.status == http.StatusBadRequest && (strings.Contains(line, "unknown parameter 'limit'") ||
		strings.Contains(line, "framing: must be") && !strings.Contains(line, "pairs")) {
		line += "; the gateway is too old, and 1.3.0 or later is needed"
	}
	err := newError(ErrRefused, "%s: %d %s", g.name, a.status, line)
	switch {
	case a.status < 300:
		return g.foreign(fallback)
	case a.status >= 500 && r.body != nil && a.header.Get("Logbroker-Stored") != "no":
		err.kind = fallback
	case a.status == 408, a.status == 429, a.status >= 502 && a.status <= 504:
		err.kind = ErrUnavailable
	default:
		err.Status = a.status
	}
	return err
}

// foreign returns the error for a successful answer that no gateway would send.
func (g *gateway) foreign(kind error) *Error {
	return newError(kind, "%s does not answer like a topic of loggateway; check the URL", g.name)
}

// call sends a request, and repeats it while that is safe and the deadline allows.
func (g *gateway) call(ctx context.Context, r request) (a *answer, err error) {
	err = retry(ctx, func(ctx context.Context) (failure *Error) {
		a, failure = g.attempt(ctx, r)
		return failure
	})
	return a, err
}

// retry repeats attempt after ErrUnavailable. It skips a last attempt that has no time to finish, because its outcome would
// be unknown.
func retry(ctx context.Context, attempt func(context.Context) *Error) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	deadline, _ := ctx.Deadline()
	for pause := 20 * time.Millisecond; ; pause = double(pause, 250*time.Millisecond) {
		began := time.Now()
		err := attempt(ctx)
		if err == nil {
			return nil
		}
		if err.kind != ErrUnavailable || ctx.Err() != nil || time.Until(deadline) < pause+time.Since(began)+attemptMargin {
			return err
		}
		if !sleep(ctx, pause) {
			return newError(ErrUnavailable, "%v: %w", err.cause, ctx.Err())
		}
		if time.Until(deadline) < attemptMargin/2 { // A busy program may wake late.
			return err
		}
	}
}

// insist repeats a request without a deadline, while goOn returns true for its error. It also stops when ctx ends.
func (g *gateway) insist(ctx context.Context, r request, goOn func(*Error) bool) (*answer, *Error) {
	var warned time.Time
	for pause := 100 * time.Millisecond; ; pause = double(pause, time.Second) {
		a, err := g.attempt(ctx, r)
		if err == nil || ctx.Err() != nil || !goOn(err) {
			return a, err
		}
		if time.Since(warned) > warningPause {
			g.warnLater("%v; retrying", err.cause)
			warned = time.Now()
		}
		if !sleep(ctx, pause) {
			return nil, err
		}
	}
}

func withDefaultTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, defaultTimeout)
}

// sleep returns false if ctx ends first.
func sleep(ctx context.Context, pause time.Duration) bool {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

func double(pause, limit time.Duration) time.Duration {
	if pause > limit/2 {
		return limit
	}
	return 2 * pause
}

func warn(format string, args ...any) {
	log.Printf("logbroker: "+format, args...)
}

// warnLater does not wait, because the logger's output may be a producer that needs this goroutine. It skips a warning while
// the logger is blocked.
func (g *gateway) warnLater(format string, args ...any) {
	if g.warnings.Add(1) > maxWarnings {
		g.warnings.Add(-1)
		return
	}
	go func() {
		defer g.warnings.Add(-1)
		warn(format, args...)
	}()
}
