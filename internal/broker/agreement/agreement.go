// Package agreement finds out what the other nodes think about deletions, so that no node deletes on its own word.
//
// A deletion depends on a clock and on settings, and a node can have either wrong. Leaving deletions to a partition's leader
// does not help, because any replica may become the leader. Refusing a node that differs would rule out a rolling change.
// Instead, each node asks all others for their time and their settings every few seconds. It goes by the majority's clock
// (see package clock), and deletes only what the settings of every node would delete. Nothing of this is stored: a node that
// has just started knows nothing, and keeps everything until it has asked.
//
// Silence is not consent. A node that does not answer still counts towards the majority, and its last known settings still
// hold, so a restart changes nothing. But a dead node must not fill the others' disks, so that ends after Options.Patience.
package agreement

import (
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/cluster/clock"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// tickInterval is how often a node looks whether a round is due, or its clock has been set.
	tickInterval = 250 * time.Millisecond
	// roundInterval is the time between rounds, and retryInterval that after a round that has left a question open.
	roundInterval = 3 * time.Second
	retryInterval = 500 * time.Millisecond
	answerTime    = time.Second
	// maxChecks limits the rounds for which a starting node waits while not even the controller answers.
	maxChecks = 5
	// validFor is how long a round's result allows deletions.
	validFor = 3 * roundInterval
)

// Options configures a Service.
type Options struct {
	Runtime loop.Runtime
	Logger  *slog.Logger
	Node    kafka.NodeID
	Static  config.Static
	Cluster route.Nodes
	// Clock gets the results of the measurements.
	Clock *clock.Majority
	// Image returns the metadata that the node has applied.
	Image func() *metadata.Image
	// Patience is how long a silent node keeps its say.
	Patience time.Duration
	// Changed is called when Others may return something else for the same metadata. It must not block.
	Changed func()
}

// Service is a node's part in the agreement. Its exported methods may be called from any goroutine.
type Service struct {
	Options
	loop     loop.Loop
	own      settings
	known    atomic.Pointer[knowledge]
	inForce  atomic.Pointer[inForce] // a cache
	farthest atomic.Int64            // see RoundTrip

	// The fields below are used on the loop only.

	peers   map[kafka.NodeID]*peer
	round   *round    // in progress, or nil
	next    time.Time // when the next round is due
	waiting []func()  // for a round that has not begun; see Check
	// registered is set by the first Check. Until then, the metadata may be old, and lack most nodes.
	registered bool
	checks     int // rounds that Check has repeated
	// newestOffset is the newest metadata that a node has reported in an earlier round.
	newestOffset int64
	verdict      verdict
	logged       logged
	stopped      bool
}

// peer is what a node knows about another one.
type peer struct {
	epoch    int64
	heard    time.Time // the last answer, or else when this process learned of the node
	answered bool      // at least once
	opinion  opinion
	times    answerTimes
	// absent is set while the cluster has done without the node for longer than Patience.
	absent bool
	fenced bool
	// answers is set if the latest question that has ended got an answer, and answersFenced if the node was fenced before it.
	answers, answersFenced bool
	// silentSince is when the first question after its last answer, restart or fencing was sent; zero for none.
	silentSince time.Time
}

// opinion is what another node's settings count for.
type opinion struct {
	settings settings // nil while they are unknown
	ignored  bool     // the node has been silent for too long, or is too old to tell
}

// knowledge is what other goroutines see. It never changes.
type knowledge struct {
	opinions map[kafka.NodeID]opinion
	verdict
	absent      []kafka.NodeID
	unanswered  []int32 // running nodes whose silence holds up deletions
	contacts    []wire.Contact
	unreachable []int32
}

// New returns a service that allows no deletion by time until it has asked the other nodes.
func New(o Options) *Service {
	s := &Service{Options: o, loop: o.Runtime.Loop("agreement"), own: settingsOf(o.Static), peers: map[kafka.NodeID]*peer{}}
	s.known.Store(new(knowledge))
	o.Clock.Set(&clock.Estimate{At: o.Runtime.Now(), Doubtful: true})
	return s
}

// Start begins the rounds.
func (s *Service) Start() { s.loop.Do(s.tick) }

// Stop ends the rounds.
func (s *Service) Stop() { s.loop.Do(func() { s.stopped = true }) }

// Check begins a round, and calls done when most nodes have answered, or the time is up. A node calls it when it has
// registered and before it leads anything, so that no timestamp comes from a clock that it has not compared.
func (s *Service) Check(done func()) {
	s.loop.Do(func() {
		if r := s.round; r != nil && !r.current {
			r.stopTime()
			s.round = nil
		}
		s.registered = true
		s.waiting = append(s.waiting, done)
		s.beginRound()
	})
}

// Update must be called with each image that the node has applied.
func (s *Service) Update(image *metadata.Image) {
	s.loop.Do(func() {
		if !s.track(image) {
			return
		}
		s.next = time.Time{}
		s.publish()
		if !s.verdict.agreed.known() {
			s.beginRound() // the node may become the controller before it has registered
		}
	})
}

// track makes the peers those of an image, and reports whether one has come, gone, restarted, or been fenced or unfenced.
func (s *Service) track(image *metadata.Image) (changed bool) {
	for b := range image.Brokers {
		p := s.peers[b.ID]
		if p != nil && p.fenced != b.Fenced {
			p.fenced, p.answersFenced = b.Fenced, false
			p.silentSince = time.Time{}
			changed = true
		}
		if b.ID == s.Node || p != nil && p.epoch == b.Epoch {
			continue
		}
		if p == nil {
			p = &peer{fenced: b.Fenced}
			s.peers[b.ID] = p
		}
		p.epoch, p.heard, p.absent = b.Epoch, s.Runtime.Now(), false
		p.silentSince = time.Time{}
		p.opinion.ignored = false
		changed = true
	}
	tracked := len(s.peers)
	maps.DeleteFunc(s.peers, func(id kafka.NodeID, _ *peer) bool { return image.Broker(id) == nil })
	return changed || len(s.peers) < tracked
}

func (s *Service) tick() {
	if s.stopped {
		return
	}
	now, estimate := s.Runtime.Now(), s.Clock.Estimate()
	clockWasSet := estimate != nil && s.verdict.confirmed && estimate.Step(now).Abs() >= clock.Tolerance
	if clockWasSet || !now.Before(s.next) {
		s.beginRound()
	}
	s.loop.After(tickInterval, s.tick)
}

// publish shows the loop's state to other goroutines.
func (s *Service) publish() {
	next := &knowledge{opinions: map[kafka.NodeID]opinion{}, verdict: s.verdict}
	for _, id := range slices.Sorted(maps.Keys(s.peers)) {
		p := s.peers[id]
		next.opinions[id] = p.opinion
		if p.answers {
			next.contacts = append(next.contacts, p.contact(id))
		}
		if p.isUnreachable(s.Runtime.Now()) {
			next.unreachable = append(next.unreachable, int32(id))
		}
		if p.absent {
			next.absent = append(next.absent, id)
		}
		if s.holdsUp(id, p) {
			next.unanswered = append(next.unanswered, int32(id))
		}
	}
	same := func(a, b opinion) bool { return a.ignored == b.ignored && maps.Equal(a.settings, b.settings) }
	if previous := s.known.Swap(next); !maps.EqualFunc(previous.opinions, next.opinions, same) {
		s.Changed()
	}
}

// Register adds the call that the service answers.
func (s *Service) Register(calls route.Calls) {
	route.Handle(calls, wire.ReportOpinion, func(_ struct{}, answer func(report, error)) {
		known, now := s.known.Load(), s.Runtime.Now()
		r := report{Node: s.Node, TimeMs: now.UnixMilli(), Settings: s.own, Offset: s.Image().Offset(), Absent: known.absent}
		if known.agreed.known() {
			r.AgreedMs = now.Add(known.agreed.aheadOf(now)).UnixMilli()
		}
		answer(r, nil)
	})
}

// report answers wire.ReportOpinion.
type report struct {
	Node   kafka.NodeID
	TimeMs int64 // by the node's own clock
	// AgreedMs continues the time on which a majority last agreed. It is 0 if the node knows none.
	AgreedMs int64 `json:",omitempty"`
	Settings settings
	Offset   int64          // of the metadata that the node has applied
	Absent   []kafka.NodeID `json:",omitempty"`
}
