package liveness

import (
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// cluster holds the metadata for two brokers.
type cluster struct {
	world *sim.World
	image *metadata.Image
	*Detector
}

func newCluster() *cluster {
	c := &cluster{world: sim.New(1), image: metadata.Empty()}
	c.Detector = New(c.world, func() *metadata.Image { return c.image })
	c.register(metadata.Broker{ID: 1, Epoch: 10}, metadata.Broker{ID: 2, Epoch: 20})
	return c
}

func (c *cluster) register(brokers ...metadata.Broker) {
	delta := c.image.Delta()
	for _, b := range brokers {
		delta.Replay(b.Epoch, &metadata.RegisterBroker{Broker: b})
	}
	c.image = delta.Image()
}

// settledAfter returns how long Settled waits.
func (c *cluster) settledAfter(t *testing.T) time.Duration {
	t.Helper()
	start, done := c.world.Now(), false
	c.Settled(func() { done = true })
	if !c.world.RunUntil(time.Minute, func() bool { return done }) {
		t.Fatal("Settled did not run its function within a minute")
	}
	return c.world.Now().Sub(start)
}

func TestSubscribersAreNotifiedOfEachSuspicion(t *testing.T) {
	c := newCluster()
	var notified []kafka.NodeID
	c.Subscribe(func(id kafka.NodeID) { notified = append(notified, id) })
	c.Suspect(1)
	c.Suspect(1)
	c.SuspectEpoch(2, 20)
	c.Suspect(3) // not registered
	if !slices.Equal(notified, []kafka.NodeID{1, 1, 2}) {
		t.Errorf("subscribers were notified of %v", notified)
	}
}

func TestSettledWaitsForTheController(t *testing.T) {
	c := newCluster()
	if d := c.settledAfter(t); d != 0 {
		t.Errorf("waited %v with no suspected broker", d)
	}
	c.Suspect(1)
	if d := c.settledAfter(t); d < suspectTimeout || d > suspectTimeout+settledPoll {
		t.Errorf("waited %v with no controller decision, want %v", d, suspectTimeout)
	}
	c.Alive(1)
	c.Suspect(1)
	c.world.Schedule(100*time.Millisecond, func() { c.register(metadata.Broker{ID: 1, Epoch: 10, Fenced: true}) })
	if d := c.settledAfter(t); d > 100*time.Millisecond+settledPoll {
		t.Errorf("waited %v although the broker was fenced after 100ms", d)
	}
}

func TestLiveBrokerIsNotSuspected(t *testing.T) {
	c := newCluster()
	c.Suspect(1)
	c.Alive(1)
	if d := c.settledAfter(t); d != 0 {
		t.Errorf("waited %v although the broker is alive", d)
	}
	c.SuspectEpoch(2, 19) // an earlier registration
	if d := c.settledAfter(t); d != 0 {
		t.Errorf("waited %v although the broker has re-registered", d)
	}
}
