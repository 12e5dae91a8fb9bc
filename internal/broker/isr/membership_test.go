package isr_test

import (
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/broker/isr"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

const (
	tick = 10 * time.Millisecond

	self, near, far kafka.NodeID = 0, 1, 2
)

type allActive struct{}

func (allActive) Eligible(kafka.NodeID, int64) bool { return true }
func (allActive) BrokerEpoch(kafka.NodeID) int64    { return 1 }

// leader gets a record at each tick. Its controller accepts all proposals.
type leader struct {
	*isr.Tracker
	isr.View
	t       *testing.T
	state   metadata.Partition
	nearLag time.Duration
	changes int // of the ISR
}

func newLeader(t *testing.T, members ...kafka.NodeID) *leader {
	l := &leader{t: t, state: metadata.Partition{Replicas: []kafka.NodeID{self, near, far}, ISR: members}}
	l.View = isr.View{Limits: isr.Limits{Max: 30 * time.Second, Slow: time.Second}, Now: time.Unix(1, 0), MinISR: 2, Brokers: allActive{}}
	l.Tracker = isr.NewTracker(self, &l.state, 0, 0, l.Now)
	return l
}

// frozen is the lag of a follower that does not fetch.
const frozen = -1

// run runs for at least a tick, while each record takes lag to reach the far follower.
func (l *leader) run(d, lag time.Duration) {
	for range d / tick {
		l.Now = l.Now.Add(tick)
		l.End++
		l.fetch(near, l.nearLag)
		l.fetch(far, lag)
		l.Watermark = max(l.Watermark, l.Committed(l.End, false))
		if proposal := l.Propose(&l.View); proposal != nil {
			l.commit(proposal.ISR...)
		}
		if l.hasFar() && l.Follower(far).Durable < l.Watermark {
			l.t.Fatal("a member of the ISR lacks committed records")
		}
	}
}

func (l *leader) fetch(id kafka.NodeID, lag time.Duration) {
	if lag != frozen {
		held := max(l.End-int64(lag/tick), l.Follower(id).End)
		l.Fetched(id, 1, held, held, 0, l.End, l.Now)
	}
}

func (l *leader) commit(members ...kafka.NodeID) {
	l.state.ISR = members
	l.state.PartitionEpoch++
	l.Adopt(&l.state, l.Now)
	l.changes++
}

func (l *leader) hasFar() bool { return slices.Contains(l.ISR, far) }

func (l *leader) expectFar(inSync bool, event isr.Event) {
	l.t.Helper()
	if got := l.Follower(far).TakeNews().Event; l.hasFar() != inSync || got != event {
		l.t.Fatalf("got the ISR %v and event %d; want in sync %v and event %d", l.ISR, got, inSync, event)
	}
}

func TestFollowerWithASteadyLagJoinsAndStays(t *testing.T) {
	l := newLeader(t, self, near)
	l.run(time.Minute, frozen)
	l.run(2*time.Second, 900*time.Millisecond)
	l.expectFar(true, isr.NoEvent)
	l.run(2*time.Minute, 900*time.Millisecond)
	l.expectFar(true, isr.NoEvent)
}

func TestWatermarkDoesNotWaitForAFollowerThatCouldNotStay(t *testing.T) {
	l := newLeader(t, self, near)
	for range time.Minute / tick {
		if l.run(tick, 1100*time.Millisecond); l.Watermark < l.End {
			t.Fatal("the watermark waits")
		}
	}
}

func TestMissedAdmissionsAreBriefAndGetRarer(t *testing.T) {
	l := newLeader(t, self, near)
	var pauses []int
	for range 6 {
		began := l.Now
		for !l.Admitting() && l.Now.Sub(began) < time.Hour {
			l.run(tick, 100*time.Millisecond)
		}
		pauses = append(pauses, int(l.Now.Sub(began).Seconds()))
		if deadline := l.Deadline(&l.View); deadline.Sub(l.Now) != l.Slow {
			t.Fatalf("the deadline is in %v", deadline.Sub(l.Now))
		}
		if l.run(l.Slow, frozen); l.Committed(l.End, false) < l.End {
			t.Fatal("the watermark still waits")
		}
		l.expectFar(false, isr.MissedAdmission)
	}
	if want := []int{0, 5, 10, 20, 40, 40}; !slices.Equal(pauses, want) {
		t.Errorf("got pauses of %v seconds, want %v", pauses, want)
	}
}

func TestAdmissionEndsWithItsReplica(t *testing.T) {
	l := newLeader(t, self, near)
	if l.run(150*time.Millisecond, 100*time.Millisecond); !l.Admitting() {
		t.Fatal("there is no admission")
	}
	l.state.Replicas = l.state.ISR
	l.state.PartitionEpoch++
	l.Adopt(&l.state, l.Now)
	if l.Committed(l.End, false) < l.End {
		t.Error("the watermark waits for a replica that is gone")
	}
}

func TestSlowFollowerStaysOutForItsBackoff(t *testing.T) {
	l := newLeader(t, self, near, far)
	for _, backoff := range []time.Duration{10 * time.Second, 20 * time.Second, 20 * time.Second} {
		l.run(time.Second, 0)
		l.expectFar(true, isr.NoEvent)
		l.run(l.Slow+tick, frozen)
		l.run(backoff-tick, 0)
		l.expectFar(false, isr.LeftSlow)
	}
}

func TestFollowerThatIsLateForANewLeaderReturnsAtOnce(t *testing.T) {
	l := newLeader(t, self, near, far)
	l.run(l.Slow+tick, frozen)
	l.expectFar(false, isr.LeftSlow)
	l.run(tick, 0)
	l.expectFar(true, isr.NoEvent)
}

func TestNeededFollowerLeavesOnlyByKafkasRule(t *testing.T) {
	needsThree := newLeader(t, self, near, far)
	needsThree.MinISR = 3
	hasTwo := newLeader(t, self, far)
	hasTwo.MinISR = 1
	hasTwo.DeletedTo = 1 // keeps the near follower out
	for _, l := range []*leader{needsThree, hasTwo} {
		l.run(l.Max, frozen)
		l.expectFar(true, isr.NoEvent)
		l.run(tick, frozen)
		l.expectFar(false, isr.LeftLagging)
	}
}

func TestLeadersOwnStallIsNotTheFollowersFault(t *testing.T) {
	l := newLeader(t, self, near, far)
	l.run(time.Second, 300*time.Millisecond)
	l.Now = l.Now.Add(3 * time.Second)
	l.run(time.Second, 300*time.Millisecond)
	l.expectFar(true, isr.NoEvent)
}
