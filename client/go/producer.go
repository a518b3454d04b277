// Copyright (c) 2026 the logbroker authors
// SPDX-License-Identifier: MIT

package logbroker

import (
	"bytes"
	"container/list"
	"context"
	"fmt"
	"math"
	"net/http"
	"strings"
	"sync"
	"time"
)

const (
	// Each parcel waits for a flush, so it may hold what the last one delivered in a second.
	// The maximum is nginx's default limit.
	minParcelBytes = 256 << 10
	maxParcelBytes = 1 << 20

	droppedText = "; dropped one record"
)

// A Producer sends many small records in the background, in batches. It is safe for concurrent use.
//
// It delivers at least once: it retries after every error, and a retry can store a batch twice. The first copies keep each
// key's order, while the topic's partition count stays the same. Records without a key go round robin by batch.
//
// Queued records are lost when the program ends, so call Close first, and check its error.
type Producer struct {
	gateway     *gateway
	ack         Ack
	bufferBytes int
	ctx         context.Context // ends when Close gives up
	giveUp      context.CancelFunc
	sender      sync.WaitGroup
	countLoss   sync.Once

	mu       sync.Mutex
	changed  chan struct{} // closed and replaced when a waiting call may continue
	waiting  list.List     // of *waitingSend, in order of arrival
	queue    []*parcel     // the parcels that are not being sent yet
	bytes    int           // the size of all unsettled records; the sender runs while there are any
	limit    int           // the size up to which a parcel takes records
	accepted int64         // records
	settled  int64         // records that are acknowledged or dropped
	problem  *Error        // why the current batch is not acknowledged yet
	refusal  *Error        // why records were dropped since the last Flush
	dropped  int
	closed   bool
}

// A waitingSend is a call of Send that waits for room in the buffer.
type waitingSend struct {
	record, key []byte
	size        int
	queued      bool
}

// A parcel has the records of consecutive calls of Send. One request cannot mix records with and without keys.
type parcel struct {
	plain, keyed frames
}

// frames is the body of a request.
type frames struct {
	body   []byte
	starts []int // where each record, or its key, begins
}

func (p *parcel) size() int { return len(p.plain.body) + len(p.keyed.body) }

// NewProducer returns a Producer. It does no I/O.
//
// It takes the options WithAck and WithBufferBytes.
func (t *Topic) NewProducer(opts ...Option) (*Producer, error) {
	o, err := collectOptions("NewProducer", opts, "WithAck", "WithBufferBytes")
	if err != nil {
		return nil, err
	}
	p := &Producer{
		gateway:     newGateway(t.gateway.endpoint, silenceTimeout),
		ack:         o.ack,
		bufferBytes: o.bufferBytes,
		changed:     make(chan struct{}),
		limit:       minParcelBytes,
	}
	p.ctx, p.giveUp = context.WithCancel(context.Background())
	return p, nil
}

// Send queues a copy of a record. Only Flush and Close confirm that it is stored. If the buffer stays full until the end of
// ctx, Send returns ErrUnavailable, and the record is not queued. Calls that wait are served in order.
//
// It takes the option WithKey.
func (p *Producer) Send(ctx context.Context, record []byte, opts ...Option) error {
	o, err := collectOptions("Send", opts, "WithKey")
	if err != nil {
		return err
	}
	if err := checkRecord(record, o.key); err != nil {
		return err
	}
	size := 4 + len(record)
	if o.key != nil {
		size += 4 + len(o.key)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waiting.Len() > 0 || !p.accepts(size) {
		return p.awaitRoom(ctx, &waitingSend{record: record, key: o.key, size: size})
	}
	p.enqueue(record, o.key, size)
	return nil
}

// accepts reports whether a record of this size can be queued now. The caller holds p.mu.
func (p *Producer) accepts(size int) bool {
	return !p.closed && (p.bytes == 0 || size <= p.bufferBytes-p.bytes)
}

// awaitRoom waits until wake has queued the record. The caller holds p.mu.
func (p *Producer) awaitRoom(ctx context.Context, send *waitingSend) error {
	place := p.waiting.PushBack(send)
	err := p.await(ctx, func() bool { return send.queued || p.closed })
	if send.queued {
		return nil
	}
	p.waiting.Remove(place)
	if p.nextSend() != nil {
		p.wake()
	}
	if err != nil {
		return newError(ErrUnavailable, "%s; the producer's buffer is full: %w", p.reason(), err)
	}
	return &Error{cause: ErrClosed}
}

// nextSend returns the first waiting call if it has room, or nil. The caller holds p.mu.
func (p *Producer) nextSend() *list.Element {
	if first := p.waiting.Front(); first != nil && p.accepts(first.Value.(*waitingSend).size) {
		return first
	}
	return nil
}

// Flush waits until all earlier records are acknowledged. At the end of ctx it returns ErrOutcomeUnknown with the last reason,
// and the records stay queued. It returns ErrRefused, once, if records were dropped because they are too large.
func (p *Producer) Flush(ctx context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	goal := p.accepted
	err := p.await(ctx, func() bool { return p.settled >= goal || p.ctx.Err() != nil })
	if p.settled < goal {
		if err == nil {
			err = ErrClosed
		}
		return newError(ErrOutcomeUnknown, "%s; records not acknowledged: %d: %w", p.reason(), goal-p.settled, err)
	}
	if p.refusal == nil {
		return nil
	}
	refusal := &Error{Status: p.refusal.Status, kind: ErrRefused,
		cause: fmt.Errorf("%w; records dropped: %d", p.refusal.cause, p.dropped)}
	p.refusal, p.dropped = nil, 0
	return refusal
}

// Close is like Flush, but then gives up the records that are left, and counts them in a warning. It waits up to one more
// second for a blocked logger. Later calls of Send return ErrClosed.
//
// Close needs a live context, such as context.Background(). With one that a signal has ended, it gives up at once.
func (p *Producer) Close(ctx context.Context) error {
	p.update(func() { p.closed = true })
	err := p.Flush(ctx)
	p.update(func() { p.giveUp(); p.queue = nil })
	p.sender.Wait()
	p.gateway.close()
	p.countLoss.Do(func() { // The sender has ended, so the counts are final.
		if lost, name := p.accepted-p.settled, p.gateway.name; lost > 0 {
			cause := strings.TrimPrefix(p.reason(), name+": ")
			if ctx.Err() == context.Canceled {
				cause += "; the context of Close was canceled"
			}
			p.gateway.warnings.post("%s: %d records may not be stored: %s", name, lost, cause)
		}
	})
	p.gateway.warnings.flush()
	return err
}

// update changes the producer's state, and wakes the calls that wait.
func (p *Producer) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
	p.wake()
}

// wake queues the waiting records that have room, and wakes the calls that wait. The caller holds p.mu.
func (p *Producer) wake() {
	for next := p.nextSend(); next != nil; next = p.nextSend() {
		send := p.waiting.Remove(next).(*waitingSend)
		p.enqueue(send.record, send.key, send.size)
		send.queued = true
	}
	close(p.changed)
	p.changed = make(chan struct{})
}

// await waits until done returns true, or ctx ends. The caller holds p.mu, which is released meanwhile.
func (p *Producer) await(ctx context.Context, done func() bool) error {
	if done() {
		return nil
	}
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	for !done() {
		if err := ctx.Err(); err != nil {
			return err
		}
		changed := p.changed
		p.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		p.mu.Lock()
	}
	return nil
}

// reason says why records wait. The caller holds p.mu.
func (p *Producer) reason() string {
	if p.problem == nil {
		return p.gateway.name + ": no answer yet"
	}
	reason, _, _ := strings.Cut(p.problem.cause.Error(), "; nothing was") // An earlier attempt may have stored the batch.
	return reason
}

// enqueue adds a record that takes size bytes in a request. The caller holds p.mu.
func (p *Producer) enqueue(record, key []byte, size int) {
	if len(p.queue) == 0 || p.queue[len(p.queue)-1].size()+size > p.limit {
		p.queue = append(p.queue, &parcel{})
	}
	last := p.queue[len(p.queue)-1]
	to := &last.plain
	if key != nil {
		to = &last.keyed
	}
	to.starts = append(to.starts, len(to.body))
	if key != nil {
		to.body = appendFrame(to.body, key)
	}
	to.body = appendFrame(to.body, record)
	if p.bytes == 0 {
		p.sender.Add(1)
		go p.run()
	}
	p.bytes += size
	p.accepted++
}

// run sends one parcel at a time, which keeps the order. The next parcel fills meanwhile. Unlike in Python, none waits for
// more records, because sending does not hold up the program.
func (p *Producer) run() {
	defer p.sender.Done()
	for more := true; more; {
		next := p.dequeue()
		began := time.Now()
		if next == nil || !p.deliver(false, next.plain) || !p.deliver(true, next.keyed) {
			return
		}
		bytesPerSecond := float64(next.size()) / time.Since(began).Seconds()
		p.update(func() {
			p.limit = int(math.Min(math.Max(bytesPerSecond, minParcelBytes), maxParcelBytes))
			p.bytes -= next.size()
			p.settled += int64(len(next.plain.starts) + len(next.keyed.starts))
			more = p.bytes > 0
		})
	}
}

// dequeue returns nil if Close has given up.
func (p *Producer) dequeue() *parcel {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.queue) == 0 {
		return nil
	}
	next := p.queue[0]
	p.queue[0], p.queue = nil, p.queue[1:]
	return next
}

// deliver returns true when each record is acknowledged or dropped, and false if Close has given up.
func (p *Producer) deliver(keyed bool, f frames) bool {
	if len(f.starts) == 0 {
		return true
	}
	r := request{target: appendTarget(keyed, p.ack), body: f.body[f.starts[0]:]}
	_, err := p.gateway.insist(p.ctx, r, p.noteProblem)
	switch half := len(f.starts) / 2; {
	case err == nil:
		p.update(func() { p.problem = nil })
	case err.Status != http.StatusRequestEntityTooLarge:
		return false
	case half > 0:
		return p.deliver(keyed, frames{f.body[:f.starts[half]], f.starts[:half]}) &&
			p.deliver(keyed, frames{f.body, f.starts[half:]})
	default:
		if !bytes.Contains(r.body, []byte(droppedText)) { // A logger that writes to this producer would never end.
			p.gateway.warnings.post("%v%s", err.cause, droppedText)
		}
		p.update(func() {
			p.problem, p.refusal = nil, err
			p.dropped++
		})
	}
	return true
}

// noteProblem reports whether to repeat the same request. Even a 400, 403 or 404 may end when an operator fixes its cause.
func (p *Producer) noteProblem(err *Error) bool {
	if err.Status == http.StatusRequestEntityTooLarge {
		return false
	}
	p.update(func() { p.problem = err })
	return true
}
