package api

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/record"
)

// modelProducer sends inFlight requests at once, gets their responses after wait, and then pauses.
type modelProducer struct {
	records, recordSize, partitions, inFlight int
	wait, pause                               time.Duration
	throttled                                 bool

	now      time.Time
	reported limitedProducers
}

func (p *modelProducer) Now() time.Time { return p.now }

func defaultProducer() *modelProducer {
	return &modelProducer{records: 15, recordSize: 1024, partitions: 6, inFlight: 5, wait: 4 * time.Millisecond,
		pause: time.Millisecond, now: time.Unix(1e9, 0)}
}

// run produces on a new connection for two periods, and reports whether the node then has a problem.
func (p *modelProducer) run() bool {
	builder := record.NewBuilder(record.DefaultBatchOptions())
	for range p.records {
		builder.Add(0, nil, make([]byte, p.recordSize))
	}
	batch := builder.Build()
	var request batchCounts
	for range p.partitions {
		request.addBatch(batch)
	}
	b := batching{clock: p}
	for end := p.now.Add(2 * batchingPeriod); p.now.Before(end); p.now = p.now.Add(p.pause) {
		for range p.inFlight {
			if sample, limited := b.received(request, p.throttled); limited {
				p.reported.add(limitedProducer{"loader", "10.0.0.7", sample})
			}
		}
		p.now = p.now.Add(p.wait)
		for range p.inFlight {
			b.answered()
		}
	}
	return len(p.reported.problems(p.now)) > 0
}

func TestProducerIsReportedUntilItsBatchesAreLarger(t *testing.T) {
	for size, records := range map[int]int{100: 148, 1024: 15, 6000: 2, 10_000: 1} {
		p := defaultProducer()
		p.recordSize, p.records = size, records
		if !p.run() {
			t.Fatalf("records of %d bytes: no problem", size)
		}
		got := p.reported.problems(p.now)[0]
		if !strings.Contains(got.Detail, `"loader" at 10.0.0.7`) || !strings.Contains(got.Cause, "80%") {
			t.Errorf("records of %d bytes: got %+v", size, got)
		}
		p.records, p.partitions = 8*records, 1
		if p.run() {
			t.Errorf("records of %d bytes: the problem outlasts its remedy", size)
		}
	}
}

func TestProducerThatBatchSizeDoesNotLimitIsNotReported(t *testing.T) {
	for name, change := range map[string]func(*modelProducer){
		"batches with room":    func(p *modelProducer) { p.records = 10 },
		"room for a request":   func(p *modelProducer) { p.inFlight = 4 },
		"bursts":               func(p *modelProducer) { p.pause = 50 * time.Millisecond },
		"a quota":              func(p *modelProducer) { p.throttled = true },
		"a stalled cluster":    func(p *modelProducer) { p.wait = 10 * time.Second },
		"the largest requests": func(p *modelProducer) { p.partitions = 64 },
	} {
		p := defaultProducer()
		change(p)
		if p.run() {
			t.Errorf("%s: got %v", name, p.reported.problems(p.now))
		}
	}
}

func TestLimitedProducersAreBounded(t *testing.T) {
	var l limitedProducers
	sample := batchingSample{began: time.Unix(0, 0), ended: time.Unix(30, 0)}
	for i := range 100 {
		l.add(limitedProducer{id: strconv.Itoa(i / 2), batchingSample: sample})
	}
	if got := l.problems(sample.ended); len(got) != maxLimitedProducers || got[1].Name != "1" {
		t.Errorf("got %v", got)
	}
}
