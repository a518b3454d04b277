// These tests cover that a consumer advises a step only over a record that can be bad.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"logbroker"
)

// A ring is an error that is its own cause, twice.
type ring []error

func (r ring) Error() string   { return "ring" }
func (r ring) Unwrap() []error { return r }

func newRing(member error) error {
	r := ring{nil, nil, member}
	r[0], r[1] = r, r
	return r
}

func TestAnErrorWithOnlyTheTextOfAnAppendGetsAStepOnlyIfTheRecordCanCauseIt(t *testing.T) {
	for status, wantsStep := range map[string]bool{"404": false, "502": false, "400": true, "409": true} {
		inPipeline(t, status, func(t *testing.T, p *pipeline, run launcher) {
			err := run(func(ctx context.Context) error {
				limited, cancel := context.WithTimeout(ctx, time.Hour)
				defer cancel()
				return fmt.Errorf("store: %v", p.append(limited))
			})
			if err == nil || (p.warnings.count("logbroker seek") > 0) != wantsStep {
				t.Errorf("after %s, the run returned %v; a step is wanted: %v", status, err, wantsStep)
			}
		})
	}
}

func TestOnlyAFailureThatTheRecordCanCauseGetsAStep(t *testing.T) {
	appendTo := func(status int, records ...[]byte) error {
		var out script
		out.set(fmt.Sprint(status))
		return serve(t, out.serve).AppendMany(patient(t), records)
	}
	_, unavailable := serve(t, acknowledge).Append(ended(), record)
	closed := must(serve(t, acknowledge).NewProducer())
	succeed(t, closed.Close(patient(t)))
	dropping := must(open(listen(t, refuse(413)), quiet).NewProducer(logbroker.WithDetached()))
	succeed(t, dropping.Send(patient(t), record))
	for i, row := range []struct {
		err    error
		isGood bool
	}{
		{unavailable, true},
		{appendTo(502, record), true},
		{appendTo(403, record), true},
		{appendTo(404, record), true},
		{appendTo(409, record), true},
		{appendTo(413, record, record), true},
		{fmt.Errorf("copy: %w", unavailable), true},
		{fmt.Errorf("copy: %w", logbroker.ErrUnavailable), true},
		{errors.Join(io.EOF, appendTo(400, record), fmt.Errorf("%w and %w", io.EOF, unavailable)), true},
		{newRing(unavailable), true},
		{closed.Send(patient(t), record), true},
		{dropping.Close(patient(t)), true},
		{io.EOF, false},
		{newRing(io.EOF), false},
		{appendTo(400, record, record), false},
		{appendTo(413, record), false},
		{appendTo(413, record, make([]byte, 8<<20)), false},
		{appendTo(204, nil), false},
		{closed.Send(patient(t), make([]byte, 8<<20)), false},
	} {
		for _, panics := range []bool{false, true} {
			var warnings journal
			var outcome any
			directory := t.TempDir()
			consumer := must(open(listen(t, newSource(1).serve), warnings.warn).NewConsumer(directory))
			func() {
				if panics {
					defer func() { outcome = recover() }()
				}
				outcome = consumer.Run(patient(t), func(context.Context, logbroker.Record) error {
					if panics {
						panic(row.err)
					}
					return row.err
				})
			}()
			same(t, "the outcome", fmt.Sprint(outcome), row.err.Error())
			same(t, "the save", saved(directory), 0)
			if got := [2]int{warnings.count(comeAgain), warnings.count("logbroker seek")}; row.isGood {
				same(t, fmt.Sprint("row ", i), got, [2]int{1, 0})
			} else {
				same(t, fmt.Sprint("row ", i), got, [2]int{0, 1})
			}
		}
	}
}

func TestABatchGetsNoAdviceToSearchAfterAnOutage(t *testing.T) {
	var warnings journal
	topic := open(listen(t, newSource(3).serve), warnings.warn)
	expect(t, must(topic.NewConsumer(t.TempDir())).RunBatches(patient(t), 3, func(context.Context, logbroker.Batch) error {
		return topic.AppendMany(ended(), [][]byte{record})
	}), logbroker.ErrUnavailable, context.Canceled)
	same(t, "promises of a repeat", warnings.count(comeAgain), 1)
	same(t, "advice", warnings.count("limit of 1"), 0)
}

func TestADroppedRecordExcusesTheFunctionsOwnError(t *testing.T) {
	var warnings journal
	producer := produce(t, refuse(413), quiet)
	run := readerKinds["Run"](open(listen(t, newSource(1).serve), warnings.warn), t.TempDir())
	same(t, "Run", run(patient(t), func(r logbroker.Record) error {
		succeed(t, forward(producer)(r))
		expect(t, producer.Close(patient(t)), logbroker.ErrRefused)
		return io.EOF
	}), io.EOF)
	same(t, "promises of a repeat", warnings.count(comeAgain), 1)
	same(t, "seek commands", warnings.count("logbroker seek"), 0)
}

func TestAnAbbreviatedZoneIsInvalid(t *testing.T) {
	topic := serve(t, acknowledge)
	for _, with := range []func(string) logbroker.Option{logbroker.WithSince, logbroker.WithUntil} {
		for _, text := range []string{
			"Fri 2027-01-08 09:00 CST", "2027-01-08 09:00:00.5 CET", "2027-01-08 EST", " 09:00 CEST\n", "today CST",
			"Fri Jan  8 09:00:00 CST 2027", "Fri 08 Jan 2027 09:00:00 AM CST", "Fri, 08 Jan 2027 09:00:00",
			"Fri 08 Jan 2027 09:00:00 AM",
		} {
			_, err := topic.Read(with(text))
			expect(t, err, logbroker.ErrInvalid)
			mention(t, err, `the time "`+text+`" has no clear zone; write an offset such as +08:00`)
		}
		for _, text := range []string{
			"2027-01-08 09:00 UTC", "2027-01-08 09:00 GMT", "2027-01-08T09:00Z", "2027-01-08 09:00 +08:00",
			"2027-01-08 09:00 Asia/Shanghai", "2027-01-08 09:00 Japan", "Fri Jan  8 09:00:00 UTC 2027",
			"Fri, 08 Jan 2027 09:00:00 +0800", "FRI 2027-01-08 09:00",
			"TODAY", "NOW", "5 MIN AGO", "-15 MIN", "+5 MIN", "@0",
		} {
			_, err := topic.Read(with(text))
			succeed(t, err)
		}
	}
}
