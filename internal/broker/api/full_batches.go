package api

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// This file finds the producers that the default batch.size limits.
//
// The Java producer has at most five requests in flight, each with at most one batch of 16 KiB for a partition. However much
// it has queued, it then waits for a response, and so for a sync. Full batches alone do not show that, because any busy
// producer fills them. Five requests in flight do not either, because any burst has them. Nor does the node see five for long:
// one sync answers several, and others are still on their way. So a connection must show three things over a period: nearly
// all data comes in full batches, a request is often the fifth in flight, and there is seldom none. Only a connection with
// full batches reads the clock.

const (
	defaultBatchSize = 16 << 10
	defaultInFlight  = 5
	// batchSlack is the room that a full batch may have left, because a producer only estimates its compressed size.
	batchSlack = 2 << 10

	batchingPeriod      = 30 * time.Second
	limitedFullPercent  = 90 // of the bytes
	limitedFifthPercent = 10 // of the requests; it is 20 if the node always answers five at once
	limitedWaitPercent  = 60 // of the time
	// With fewer requests in a period, the cluster has stalled, which larger batches do not cure.
	minLimitedRequests = 300
	// With larger requests, max.request.size leaves little room for larger batches.
	maxLimitedRequestBytes = 512 << 10

	maxLimitedProducers = 5
	// limitedLifetime lets a report last until the end of the next period.
	limitedLifetime = batchingPeriod + 5*time.Second
)

// batchCounts describes one or more produce requests.
type batchCounts struct{ requests, bytes, fullBytes int64 }

// addBatch counts a batch, which need not be valid.
func (c *batchCounts) addBatch(b record.Batch) {
	c.bytes += int64(len(b))
	if len(b) <= defaultBatchSize/2 || len(b) > defaultBatchSize {
		return
	}
	nextRecord := len(b) / max(int(b.Count()), 1)
	if defaultBatchSize-len(b) < max(nextRecord, batchSlack) {
		c.fullBytes += int64(len(b))
	}
}

// batchingSample is what a connection has done in a period.
type batchingSample struct {
	batchCounts
	began, ended time.Time
	waited       time.Duration // with requests in flight
	fifths       int64         // the requests that made it defaultInFlight or more
	throttled    bool
}

func (s batchingSample) waitPercent() int64 { return int64(s.waited / (s.ended.Sub(s.began) / 100)) }

func (s batchingSample) isLimited() bool {
	waits := s.waitPercent() >= limitedWaitPercent
	fillsWindow := 100*s.fifths >= limitedFifthPercent*s.requests
	fillsBatches := 100*s.fullBytes >= limitedFullPercent*s.bytes
	hasOtherLimit := s.throttled || s.requests < minLimitedRequests || s.bytes > s.requests*maxLimitedRequestBytes
	return waits && fillsWindow && fillsBatches && !hasOtherLimit
}

// batching watches the produce requests of one connection. It is safe for concurrent use.
type batching struct {
	clock interface{ Now() time.Time }

	mu           sync.Mutex
	inFlight     int
	waitingSince time.Time // the start of the wait that current lacks; zero if there is none
	current      batchingSample
}

// received counts a request. If that ends a period in which the producer was limited, it returns the period and true.
func (b *batching) received(request batchCounts, throttled bool) (ended batchingSample, limited bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.current.requests++
	b.current.bytes += request.bytes
	b.current.fullBytes += request.fullBytes
	b.current.throttled = b.current.throttled || throttled
	b.inFlight++
	if b.inFlight >= defaultInFlight {
		b.current.fifths++
	}
	if request.fullBytes == 0 {
		return ended, false
	}
	now := b.clock.Now()
	if !b.waitingSince.IsZero() {
		b.current.waited += now.Sub(b.waitingSince)
	}
	b.waitingSince = now
	if now.Sub(b.current.began) < batchingPeriod {
		return ended, false
	}
	ended = b.current
	ended.ended = now
	b.current = batchingSample{began: now}
	return ended, ended.isLimited()
}

// answered counts the response to a request that was passed to received.
func (b *batching) answered() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.inFlight--
	if b.inFlight == 0 && !b.waitingSince.IsZero() {
		b.current.waited += b.clock.Now().Sub(b.waitingSince)
		b.waitingSince = time.Time{}
	}
}

// clientWaits reports whether the request is from a client's connection, and gets a response.
func (r *produceRequest) clientWaits() bool { return r.Acks != 0 && r.receipt.meter != nil }

// watchBatching counts a staged request whose client waits for the response.
func (s *session) watchBatching(r *produceRequest, clientID []byte) {
	if sample, limited := s.batching.received(r.counts, r.throttle > 0); limited {
		s.api.limitedProducers.add(limitedProducer{clientText(string(clientID)), s.peer.RemoteHost, sample})
	}
}

type limitedProducer struct {
	id, host string
	batchingSample
}

func (p limitedProducer) isOver(now time.Time) bool { return now.Sub(p.ended) > limitedLifetime }

// limitedProducers holds the latest report for each of a few client ids.
type limitedProducers struct {
	mu  sync.Mutex
	all []limitedProducer
}

// add records a report. A full list keeps its clients, so that their problems do not end and begin in turn.
func (l *limitedProducers) add(p limitedProducer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = slices.DeleteFunc(l.all, func(other limitedProducer) bool { return other.id == p.id || other.isOver(p.ended) })
	if len(l.all) < maxLimitedProducers {
		l.all = append(l.all, p)
	}
}

// forget drops the reports, which would otherwise outlast the saturated disk that has caused them.
func (l *limitedProducers) forget() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = nil
}

func (l *limitedProducers) problems(now time.Time) (all []wire.HostProblem) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.all {
		if !p.isOver(now) {
			all = append(all, p.problem())
		}
	}
	return all
}

func (p limitedProducer) problem() wire.HostProblem {
	perSecond := int64(float64(p.bytes) / p.ended.Sub(p.began).Seconds())
	return wire.HostProblem{
		Kind:   "batch_size_limits",
		Name:   p.id,
		State:  "has a producer that batch.size limits",
		Detail: fmt.Sprintf("(%q at %s)", p.id, p.host),
		Cause: fmt.Sprintf("The client sends %s per second in full batches of 16 KiB. It keeps reaching its limit of five "+
			"requests in flight, and waits for responses %d%% of the time.", bytesize.Format(perSecond), p.waitPercent()),
		Remedy: "If the producer has to be faster, set batch.size=131072 in its configuration.",
	}
}
