// Package liveness is a node's failure detector. Every component that talks to other brokers reports suspected failures
// to the detector, which notifies its subscribers.
//
// A suspicion is not proof: a network fault can also break a connection. The active controller decides whether a
// broker is fenced. Until then, the metadata still names the broker as the leader of its partitions. [Detector.Settled]
// therefore delays responses to clients until the controller has decided, but not for much longer than a second.
package liveness

import (
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

const (
	// suspectTimeout is how long a broker stays suspected after the first report. The controller needs about 200 ms to
	// fence a broker that has died.
	suspectTimeout = time.Second
	// settledPoll is how often Settled checks whether the controller has decided.
	settledPoll = 10 * time.Millisecond
)

// Detector is the failure detector of one node. Its methods may be called from any goroutine.
type Detector struct {
	rt          loop.Runtime
	loop        loop.Loop
	image       func() *metadata.Image
	subscribers []func(kafka.NodeID)

	mu       sync.Mutex
	suspects map[kafka.NodeID]suspect
}

type suspect struct {
	epoch int64 // the broker epoch
	since time.Time
}

// New returns a detector that does not suspect any broker. image returns the metadata that the node has applied.
func New(rt loop.Runtime, image func() *metadata.Image) *Detector {
	return &Detector{rt: rt, loop: rt.Loop("liveness"), image: image, suspects: map[kafka.NodeID]suspect{}}
}

// Subscribe registers f to be called each time a broker is suspected. All calls to Subscribe must happen before the
// first call to Suspect or SuspectEpoch.
func (d *Detector) Subscribe(f func(kafka.NodeID)) { d.subscribers = append(d.subscribers, f) }

// Suspect reports that a broker may have failed.
func (d *Detector) Suspect(id kafka.NodeID) {
	if b := d.image().Broker(id); b != nil {
		d.SuspectEpoch(id, b.Epoch)
	}
}

// SuspectEpoch is like Suspect, for callers that know which broker epoch the suspicion applies to. If the broker has
// since registered with a newer epoch, Settled does not wait for the controller.
func (d *Detector) SuspectEpoch(id kafka.NodeID, epoch int64) {
	d.mu.Lock()
	if old, suspected := d.suspects[id]; !suspected || old.epoch != epoch {
		d.suspects[id] = suspect{epoch, d.rt.Now()}
	}
	d.mu.Unlock()
	for _, f := range d.subscribers {
		f(id)
	}
}

// Alive reports that a broker has sent a request or a response. The broker is then no longer suspected.
func (d *Detector) Alive(id kafka.NodeID) {
	d.mu.Lock()
	delete(d.suspects, id)
	d.mu.Unlock()
}

// Settled runs f when the metadata is no longer likely to name a failed broker as a leader. It runs f immediately
// unless a broker has just come under suspicion.
//
// A killed process loses all of its connections at the same time, so its clients ask other brokers for metadata within
// a millisecond. If the response still names the dead broker as a leader, some clients do not ask again for seconds
// (franz-go: 5 s).
func (d *Detector) Settled(f func()) {
	if !d.undecided() {
		f()
		return
	}
	d.loop.After(settledPoll, func() { d.Settled(f) })
}

// undecided reports whether the controller may still fence a suspected broker.
func (d *Detector) undecided() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.suspects) == 0 {
		return false
	}
	now, image, undecided := d.rt.Now(), d.image(), false
	for id, s := range d.suspects { // any order
		b := image.Broker(id)
		if b == nil || b.Epoch != s.epoch || b.Fenced {
			delete(d.suspects, id)
			continue
		}
		undecided = undecided || !b.ShuttingDown && now.Sub(s.since) < suspectTimeout
	}
	return undecided
}
