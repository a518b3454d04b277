// These tests cover the appends of a consumer's function: when they wait, send again and give up.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"logbroker"
)

// A script answers the requests for an output topic with its statuses, and then repeats the last. 502 is an unknown outcome.
type script struct {
	mu       sync.Mutex
	statuses []string
	methods  []string
}

func (s *script) set(statuses string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.statuses = strings.Fields(statuses)
}

func (s *script) requests() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Join(s.methods, " ")
}

func (s *script) serve(w http.ResponseWriter, r *http.Request) {
	io.Copy(io.Discard, r.Body)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.methods = append(s.methods, r.Method)
	status := must(strconv.Atoi(s.statuses[0]))
	if len(s.statuses) > 1 {
		s.statuses = s.statuses[1:]
	}
	switch status {
	case 204:
		acknowledge(w, r)
	case 200, 502:
		w.WriteHeader(status)
	default:
		w.Header().Set("Logbroker-Version", "3.0.0")
		refuse(status)(w, r)
		fmt.Fprintln(w, "no; nothing was stored")
	}
}

// A pipeline consumes one record from the topic t. The same gateway has the topic out.
type pipeline struct {
	script
	url       string // of t
	directory string
	out       *logbroker.Topic
	warnings  journal // of the consumer
	stop      context.CancelFunc
}

func route(in *source, out http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/out") || strings.Contains(r.URL.Path, "/out/") {
			out(w, r)
		} else {
			in.serve(w, r)
		}
	}
}

func outURL(in string) string { return strings.TrimSuffix(in, "t") + "out" }

// inPipeline runs a test with a fake clock, once for Run and once for RunBatches.
func inPipeline(t *testing.T, statuses string, test func(*testing.T, *pipeline, launcher)) {
	for _, batches := range []bool{false, true} {
		p := &pipeline{directory: t.TempDir()}
		p.set(statuses)
		p.url = listen(t, route(newSource(1), p.serve))
		synctest.Test(t, func(t *testing.T) {
			p.out = open(outURL(p.url), func(text string) { t.Errorf("the output topic has warned: %s", text) })
			test(t, p, func(work func(context.Context) error, opts ...logbroker.Option) error {
				return p.run(batches, work, opts...)
			})
		})
	}
}

// A launcher runs the consumer, and stops it after the function.
type launcher func(work func(context.Context) error, opts ...logbroker.Option) error

func (p *pipeline) run(batches bool, work func(context.Context) error, opts ...logbroker.Option) error {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	p.stop = stop
	handle := func(ctx context.Context) error {
		if len(opts) == 0 {
			defer stop()
		}
		return work(ctx)
	}
	consumer := must(open(p.url, p.warnings.warn).NewConsumer(p.directory, opts...))
	if batches {
		return consumer.RunBatches(ctx, 1, func(ctx context.Context, _ logbroker.Batch) error { return handle(ctx) })
	}
	return consumer.Run(ctx, func(ctx context.Context, _ logbroker.Record) error { return handle(ctx) })
}

func (p *pipeline) append(ctx context.Context) error {
	_, err := p.out.Append(ctx, record)
	return err
}

// outageFor refuses all requests for this time.
func (p *pipeline) outageFor(length time.Duration) {
	p.set("503")
	time.AfterFunc(length, func() { p.set("204") })
}

// expectRepeat checks that the record is not saved, and that the consumer advises no step over it.
func (p *pipeline) expectRepeat(t *testing.T) {
	t.Helper()
	same(t, "the save", saved(p.directory), 0)
	same(t, "promises of a repeat", p.warnings.count(comeAgain), 1)
	same(t, "blames", p.warnings.count("the function failed"), 0)
}

func expectWait(t *testing.T, began time.Time, seconds int) {
	t.Helper()
	same(t, "the wait", time.Since(began).Round(time.Second), time.Duration(seconds)*time.Second)
}

func TestEachKindOfAppendWaitsThroughAnOutage(t *testing.T) {
	inPipeline(t, "", func(t *testing.T, p *pipeline, run launcher) {
		succeed(t, run(func(ctx context.Context) error {
			derived, cancel := context.WithCancel(ctx)
			defer cancel()
			p.outageFor(40 * time.Second)
			succeed(t, p.append(derived))
			p.outageFor(7 * time.Second)
			_, err := p.out.AppendBatch(ctx, [][]byte{record}, logbroker.WithPartition(0), logbroker.WithExpect(0))
			succeed(t, err)
			p.outageFor(7 * time.Second)
			return p.out.AppendMany(ctx, [][]byte{record})
		}))
		same(t, "the save", saved(p.directory), 1)
	})
}

func TestAnAppendSendsAgainOnlyAfterAnAnsweredGet(t *testing.T) {
	const again = " GET POST"
	for _, row := range []struct {
		statuses, requests string
		expects            bool
		kind               error
	}{
		{"503 502 200 204", "POST POST" + again, false, nil},
		{"502 502 503 502 502 502 403 204", "POST GET GET GET GET GET" + again, false, nil},
		{"502 200 503 200 204", "POST" + again + again, false, nil},
		{"502 200 502 200 502 200 204", "POST" + again + again + again, false, nil},
		{"502 200 502 200 502 200 502 200 204", "POST" + again + again + again, false, logbroker.ErrOutcomeUnknown},
		{"502 200 403", "POST" + again, false, logbroker.ErrOutcomeUnknown},
		{"503 502 200 204", "POST POST", true, logbroker.ErrOutcomeUnknown},
		{"503 403 204", "POST POST", false, logbroker.ErrRefused},
	} {
		inPipeline(t, row.statuses, func(t *testing.T, p *pipeline, run launcher) {
			succeed(t, run(func(ctx context.Context) error {
				opts := []logbroker.Option{logbroker.WithPartition(0), {}}
				if row.expects {
					opts[1] = logbroker.WithExpect(0)
				}
				if _, err := p.out.Append(ctx, record, opts...); row.kind == nil {
					succeed(t, err)
				} else if expect(t, err, row.kind); row.kind == logbroker.ErrOutcomeUnknown {
					mention(t, err, "the append may be stored")
					same(t, "a false promise", strings.Contains(err.Error(), "nothing was"), false)
				}
				return nil
			}))
			same(t, row.statuses, p.requests(), row.requests)
			same(t, "the save after a handled error", saved(p.directory), 1)
		})
	}
}

func TestOtherAppendsKeepTheirFiveSecondsAndNeverSendTwice(t *testing.T) {
	var distant script
	elsewhere := outURL(listen(t, distant.serve))
	inPipeline(t, "", func(t *testing.T, p *pipeline, run launcher) {
		check := func(ctx func() context.Context, url string) {
			for status, kind := range map[string]error{
				"503": logbroker.ErrUnavailable, "502 204": logbroker.ErrOutcomeUnknown,
			} {
				p.set(status)
				distant.set(status)
				began := time.Now()
				_, err := open(url, quiet).Append(ctx(), record)
				expect(t, err, kind)
				same(t, "a short wait", time.Since(began) <= 5*time.Second, true)
			}
		}
		var kept func() context.Context
		succeed(t, run(func(ctx context.Context) error {
			kept = func() context.Context { return ctx }
			check(context.Background, outURL(p.url))
			check(func() context.Context {
				ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
				t.Cleanup(cancel)
				return ctx
			}, outURL(p.url))
			check(kept, elsewhere)
			check(kept, strings.Replace(outURL(p.url), "/topics/", "/prefix/topics/", 1))
			return nil
		}))
		check(kept, outURL(p.url))
		same(t, "the save", saved(p.directory), 1)
		same(t, "warnings", p.warnings.count("retrying"), 0)
	})
}

func TestASocketDecidesWhichGatewayIsTheSame(t *testing.T) {
	var out script
	t.Chdir(t.TempDir())
	server := &http.Server{Handler: route(newSource(1), out.serve)}
	defer server.Close()
	go server.Serve(must(net.Listen("unix", "a")))
	go server.Serve(must(net.Listen("unix", "b")))
	in := must(logbroker.NewTopic("http://one.invalid/topics/t", logbroker.WithSocket("a"), logbroker.WithWarn(quiet)))
	appendTo := func(ctx context.Context, url, socket string) error {
		out.set("502 200 204")
		return must(logbroker.NewTopic(url, logbroker.WithSocket(socket))).AppendMany(ctx, [][]byte{record})
	}
	succeed(t, must(in.NewConsumer(t.TempDir(), untilNow)).Run(patient(t), func(ctx context.Context, _ logbroker.Record) error {
		expect(t, appendTo(ctx, "http://one.invalid/topics/out", "b"), logbroker.ErrOutcomeUnknown)
		return appendTo(ctx, "http://two.invalid:1/topics/out", must(filepath.Abs("a")))
	}))
}

func TestTheCaseOfAHostDoesNotMakeAnotherGateway(t *testing.T) {
	p := &pipeline{directory: t.TempDir()}
	p.set("502 200 204")
	p.url = strings.Replace(listen(t, route(newSource(1), p.serve)), "127.0.0.1", "localhost", 1)
	p.out = open(strings.Replace(outURL(p.url), "localhost", "LocalHost", 1), quiet)
	succeed(t, p.run(false, p.append))
}

func TestTheProgramMayCancelAWaitingAppend(t *testing.T) {
	for statuses, kind := range map[string]error{"503": logbroker.ErrUnavailable, "502": logbroker.ErrOutcomeUnknown} {
		inPipeline(t, statuses, func(t *testing.T, p *pipeline, run launcher) {
			succeed(t, run(func(ctx context.Context) error {
				derived, cancel := context.WithCancel(ctx)
				defer expectWait(t, time.Now(), 12)
				time.AfterFunc(12*time.Second, cancel)
				expect(t, p.append(derived), kind, context.Canceled)
				p.set("204")
				return p.append(ctx)
			}))
			same(t, "the save", saved(p.directory), 1)
		})
	}
}

func TestAfterAStopAnAppendWaitsFiveSecondsAndNothingIsSaved(t *testing.T) {
	for statuses, kind := range map[string]error{"503": logbroker.ErrUnavailable, "502": logbroker.ErrOutcomeUnknown} {
		for _, row := range []struct {
			react  func(error) error
			wanted error
		}{
			{func(err error) error { return fmt.Errorf("copy: %w", err) }, nil},
			{func(error) error { return nil }, nil},
			{func(error) error { return io.EOF }, io.EOF},
		} {
			inPipeline(t, statuses, func(t *testing.T, p *pipeline, run launcher) {
				defer expectWait(t, time.Now(), 13)
				same(t, "Run", run(func(ctx context.Context) error {
					time.AfterFunc(8*time.Second, p.stop)
					err := p.append(ctx)
					expect(t, err, kind)
					same(t, "a cancellation", errors.Is(err, context.Canceled), false)
					p.set("204")
					before := p.requests()
					expect(t, p.append(ctx), logbroker.ErrUnavailable)
					same(t, "requests of an abandoned call", p.requests(), before)
					return row.react(err)
				}), row.wanted)
				p.expectRepeat(t)
			})
		}
	}
}

func TestAStoppedExportFailsAsAnEarlyEnd(t *testing.T) {
	inPipeline(t, "503", func(t *testing.T, p *pipeline, run launcher) {
		defer expectWait(t, time.Now(), 5)
		expect(t, run(func(ctx context.Context) error {
			p.stop()
			return p.append(ctx)
		}, untilNow), logbroker.ErrUnavailable, context.Canceled)
		p.expectRepeat(t)
	})
}

func TestTheFailingAppendsOfAStoppedConsumerShareFiveSeconds(t *testing.T) {
	inPipeline(t, "", func(t *testing.T, p *pipeline, run launcher) {
		defer expectWait(t, time.Now(), 65)
		succeed(t, run(func(ctx context.Context) error {
			p.stop()
			p.outageFor(3 * time.Second)
			succeed(t, p.append(ctx))
			time.Sleep(time.Minute)
			p.outageFor(3 * time.Second)
			expect(t, p.append(ctx), logbroker.ErrUnavailable)
			return nil
		}))
		p.expectRepeat(t)
	})
}

func TestASlowFunctionStillFinishesAfterAStop(t *testing.T) {
	inPipeline(t, "204 204 503 204", func(t *testing.T, p *pipeline, run launcher) {
		succeed(t, run(func(ctx context.Context) error {
			p.stop()
			for range 5 {
				time.Sleep(time.Minute)
				succeed(t, p.append(ctx))
			}
			return nil
		}))
		same(t, "the save", saved(p.directory), 1)
	})
}

func TestAnExportGivesUpAllAppendsAfterThirtySecondsWithoutProgress(t *testing.T) {
	inPipeline(t, "503", func(t *testing.T, p *pipeline, run launcher) {
		defer expectWait(t, time.Now(), 90)
		var first error
		err := run(func(ctx context.Context) error {
			time.Sleep(time.Minute)
			later := make(chan error)
			time.AfterFunc(20*time.Second, func() { later <- p.append(ctx) })
			first = p.append(ctx)
			expect(t, <-later, logbroker.ErrUnavailable)
			return nil
		}, untilNow)
		same(t, "the error of Run", err, first)
		mention(t, err, "503 no; no progress for 30 s")
		p.expectRepeat(t)
	})
}

func TestAnotherAppendsSuccessRenewsTheThirtySeconds(t *testing.T) {
	inPipeline(t, "503", func(t *testing.T, p *pipeline, run launcher) {
		defer expectWait(t, time.Now(), 50)
		expect(t, run(func(ctx context.Context) error {
			time.AfterFunc(20*time.Second, func() {
				p.set("204 503")
				same(t, "the other append", p.append(ctx), nil)
			})
			return p.append(ctx)
		}, untilNow), logbroker.ErrUnavailable)
	})
}

func TestAnAppendThatOutlivesItsCallGetsFiveSecondsAndNeverSendsTwice(t *testing.T) {
	for _, row := range []struct {
		before, after string
		kind          error
		seconds       int
	}{
		{"503", "503", logbroker.ErrUnavailable, 13},
		{"502", "200 204", logbroker.ErrOutcomeUnknown, 9},
		{"503", "204", nil, 9},
	} {
		inPipeline(t, row.before, func(t *testing.T, p *pipeline, run launcher) {
			defer expectWait(t, time.Now(), row.seconds)
			result := make(chan error, 1)
			same(t, "Run", run(func(ctx context.Context) error {
				go func() { result <- p.append(ctx) }()
				time.Sleep(8 * time.Second)
				return io.EOF
			}, untilNow), io.EOF)
			p.set(row.after)
			same(t, "the kind", errors.Is(<-result, row.kind), true)
		})
	}
}

func TestManyAppendsWarnOnceInTenSecondsAndHoldNoTurnInAPause(t *testing.T) {
	inPipeline(t, "", func(t *testing.T, p *pipeline, run launcher) {
		succeed(t, run(func(ctx context.Context) error {
			var pool sync.WaitGroup
			p.outageFor(15 * time.Second)
			for range 33 {
				pool.Go(func() { same(t, "the append", p.append(ctx), nil) })
			}
			time.Sleep(time.Second)
			p.set("204 503")
			began := time.Now()
			same(t, "an ordinary append", p.append(context.Background()), nil)
			same(t, "its wait for a turn", time.Since(began), 0)
			pool.Wait()
			return nil
		}))
		same(t, "warnings", p.warnings.count("/topics/out: 503 no; nothing was stored; retrying"), 2)
		same(t, "recoveries", p.warnings.count("/topics/out: the gateway answers again"), 1)
	})
}

func TestAnAppendInTheWarningFunctionIsOrdinaryAndDelaysNoOther(t *testing.T) {
	inPipeline(t, "", func(t *testing.T, p *pipeline, _ launcher) {
		var failures atomic.Int32
		in := open(p.url, func(text string) {
			if strings.HasSuffix(text, "retrying") {
				expect(t, p.append(context.Background()), logbroker.ErrUnavailable)
				failures.Add(1)
			}
		})
		defer expectWait(t, time.Now(), 9)
		p.outageFor(8 * time.Second)
		consumer := must(in.NewConsumer(p.directory, untilNow))
		succeed(t, consumer.Run(patient(t), func(ctx context.Context, _ logbroker.Record) error { return p.append(ctx) }))
		same(t, "failures in the warning function", failures.Load(), 1)
	})
}

// Each needs a producer with one record and a full buffer.
var producerWaits = map[string]func(*logbroker.Producer, context.Context) error{
	"Send":  func(producer *logbroker.Producer, ctx context.Context) error { return producer.Send(ctx, record) },
	"Flush": (*logbroker.Producer).Flush,
	"Close": (*logbroker.Producer).Close,
}

func (p *pipeline) fillProducer(t *testing.T, opts ...logbroker.Option) *logbroker.Producer {
	producer := must(open(outURL(p.url), quiet).NewProducer(append(opts, logbroker.WithBufferBytes(1))...))
	t.Cleanup(func() { producer.Close(ended()) })
	succeed(t, producer.Send(context.Background(), record))
	return producer
}

func TestAProducerWaitsWithItsConsumer(t *testing.T) {
	for _, wait := range producerWaits {
		inPipeline(t, "", func(t *testing.T, p *pipeline, run launcher) {
			succeed(t, run(func(ctx context.Context) error {
				p.outageFor(12 * time.Second)
				return wait(p.fillProducer(t), ctx)
			}))
			same(t, "the save", saved(p.directory), 1)
			same(t, "the consumer's warnings", p.warnings.count("retrying"), 0)
		})
	}
}

func TestAProducersWaitGivesUpAndAbandonsItsCall(t *testing.T) {
	for name, wait := range producerWaits {
		kind := logbroker.ErrOutcomeUnknown
		if name == "Send" {
			kind = logbroker.ErrUnavailable
		}
		inPipeline(t, "503", func(t *testing.T, p *pipeline, run launcher) {
			defer expectWait(t, time.Now(), 13)
			succeed(t, run(func(ctx context.Context) error {
				time.AfterFunc(8*time.Second, p.stop)
				expect(t, wait(p.fillProducer(t), ctx), kind)
				expect(t, p.append(ctx), logbroker.ErrUnavailable)
				return nil
			}))
			p.expectRepeat(t)
		})
		inPipeline(t, "503", func(t *testing.T, p *pipeline, run launcher) {
			defer expectWait(t, time.Now(), 30)
			expect(t, run(func(ctx context.Context) error { return wait(p.fillProducer(t), ctx) }, untilNow), kind)
			p.expectRepeat(t)
		})
	}
}

func TestAFlushInAnExportWaitsWhileAcknowledgementsArrive(t *testing.T) {
	slowly := strings.Repeat("503 ", 23) + "204 "
	inPipeline(t, slowly+slowly, func(t *testing.T, p *pipeline, run launcher) {
		defer expectWait(t, time.Now(), 39)
		succeed(t, run(func(ctx context.Context) error {
			producer := must(open(outURL(p.url), quiet).NewProducer())
			succeed(t, producer.Send(ctx, record))
			succeed(t, producer.Send(ctx, record, logbroker.WithKey(nil))) // This needs a second request.
			return producer.Flush(ctx)
		}, untilNow))
	})
}

func TestADetachedProducerKeepsItsFiveSeconds(t *testing.T) {
	for name, wait := range producerWaits {
		inPipeline(t, "503", func(t *testing.T, p *pipeline, run launcher) {
			defer expectWait(t, time.Now(), 5)
			succeed(t, run(func(ctx context.Context) error {
				same(t, name+" has failed", wait(p.fillProducer(t, logbroker.WithDetached()), ctx) != nil, true)
				return nil
			}))
			same(t, "the save", saved(p.directory), 1)
		})
	}
}

// An open request stops a fake clock, so the next tests take real time.
func TestAnAppendWaitsForASlowAnswer(t *testing.T) {
	t.Parallel()
	p := &pipeline{directory: t.TempDir()}
	p.set("204")
	p.url = listen(t, route(newSource(1), func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(5500 * time.Millisecond)
		p.serve(w, r)
	}))
	p.out = open(outURL(p.url), quiet)
	succeed(t, p.run(false, p.append))
	same(t, "requests", p.requests(), "POST")
}

func TestAfterAStopAnAppendWaitsWhileOthersSucceed(t *testing.T) {
	t.Parallel()
	p, released := &pipeline{directory: t.TempDir()}, make(chan struct{})
	p.set("204")
	p.url = listen(t, route(newSource(1), func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("key") {
			<-released
		}
		p.serve(w, r)
	}))
	p.out = open(outURL(p.url), quiet)
	succeed(t, p.run(false, func(ctx context.Context) error {
		p.stop()
		var others sync.WaitGroup
		defer others.Wait()
		others.Go(func() {
			defer close(released)
			for range 65 {
				time.Sleep(100 * time.Millisecond)
				same(t, "another append", p.append(ctx), nil)
			}
		})
		_, err := p.out.Append(ctx, record, logbroker.WithKey([]byte("slow")))
		return err
	}))
	same(t, "the save", saved(p.directory), 1)
}

func TestAStopInterruptsAnOpenRequestAndTheWaitForATurn(t *testing.T) {
	t.Parallel()
	var arrivals atomic.Int32
	p := &pipeline{directory: t.TempDir()}
	p.url = listen(t, route(newSource(1), hang(func() { arrivals.Add(1) })))
	p.out = open(outURL(p.url), quiet)
	busy := open(outURL(p.url), quiet)
	for range 32 {
		go busy.Append(patient(t), record)
	}
	await(t, "all turns are taken", func() bool { return arrivals.Load() == 32 })
	began := time.Now()
	succeed(t, p.run(false, func(ctx context.Context) error {
		var pool sync.WaitGroup
		pool.Go(func() { expect(t, busy.AppendMany(ctx, [][]byte{record}), logbroker.ErrUnavailable) })
		pool.Go(func() { expect(t, p.append(ctx), logbroker.ErrOutcomeUnknown) })
		await(t, "the request is open", func() bool { return arrivals.Load() == 33 })
		p.stop()
		pool.Wait()
		return nil
	}))
	same(t, "an end before the silence of 40 s", time.Since(began) < 40*time.Second, true)
	p.expectRepeat(t)
}
