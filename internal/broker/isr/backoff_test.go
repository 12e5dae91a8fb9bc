package isr_test

import (
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/broker/isr"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// evictFar freezes the far follower until it has left, and lets it catch up.
func (l *leader) evictFar() {
	l.t.Helper()
	l.run(time.Second, 0)
	l.run(l.Slow+tick, frozen)
	l.run(tick, 0)
	l.expectFar(false, isr.LeftSlow)
}

// loseNear removes the near follower, as the controller does when its node stops.
func (l *leader) loseNear() {
	l.nearLag = frozen
	l.run(tick, frozen)
	l.Watermark = l.End
	l.commit(self)
}

// timeToJoin returns how long the far follower takes to join, in whole seconds.
func (l *leader) timeToJoin(lag time.Duration) time.Duration {
	began := l.Now
	for !l.hasFar() && l.Now.Sub(began) < time.Hour {
		l.run(tick, lag)
	}
	return l.Now.Sub(began).Round(time.Second)
}

func TestEvictedFollowerJoinsAShortISRAtOnce(t *testing.T) {
	for _, minISR := range []int{1, 2} {
		l := newLeader(t, self, near, far)
		l.MinISR = minISR
		l.evictFar()
		l.loseNear()
		if waited := l.timeToJoin(0); waited > 0 {
			t.Errorf("with min.insync.replicas=%d, the leader is alone for %v", minISR, waited)
		}
	}
}

func TestEvictedFollowerJoinsWhenMoreReplicasAreRequired(t *testing.T) {
	l := newLeader(t, self, near, far)
	l.evictFar()
	l.MinISR = 3
	l.run(tick, 0)
	l.expectFar(true, isr.NoEvent)
}

func TestEvictedFollowerReplacesAStalledOne(t *testing.T) {
	for name, nearLag := range map[string]time.Duration{"frozen": frozen, "slow": 3 * time.Second} {
		l := newLeader(t, self, near, far)
		l.evictFar()
		l.nearLag = nearLag
		l.run(l.Slow, 0)
		l.expectFar(false, isr.NoEvent)
		if l.run(3*tick, 0); !slices.Equal(l.ISR, []kafka.NodeID{self, far}) || l.Watermark < l.End {
			t.Errorf("beside a %s follower, the ISR is %v, and %d records wait", name, l.ISR, l.End-l.Watermark)
		}
	}
}

func TestStalledFollowersDoNotReplaceEachOther(t *testing.T) {
	l := newLeader(t, self, near, far)
	l.evictFar()
	l.nearLag, l.changes = frozen, 0
	if l.run(5*time.Second, frozen); l.changes > 0 {
		t.Errorf("the ISR has changed %d times", l.changes)
	}
}

func TestMissedAdmissionDoesNotLeaveTheLeaderAlone(t *testing.T) {
	const lag = 100 * time.Millisecond
	l := newLeader(t, self, near)
	l.MinISR = 1
	l.run(lag*3/2, lag)
	l.run(l.Slow, frozen)
	l.expectFar(false, isr.MissedAdmission)
	l.loseNear()
	if waited := l.timeToJoin(lag); waited > 0 {
		t.Errorf("the leader is alone for %v", waited)
	}
}

func TestJoiningEndsTheBackoff(t *testing.T) {
	l := newLeader(t, self, near, far)
	l.evictFar()
	l.loseNear()
	l.nearLag = 0
	l.run(tick, 0)
	l.commit(self, near) // the far follower restarts
	if waited := l.timeToJoin(0); waited > 0 {
		t.Errorf("the follower stays out for %v", waited)
	}
}

func TestBackoffDecaysOnlyInTheISR(t *testing.T) {
	l := newLeader(t, self, near, far)
	for i, step := range []struct{ inSync, away, backoff time.Duration }{
		{backoff: 10 * time.Second},
		{inSync: 50 * time.Second, backoff: 20 * time.Second},
		{inSync: time.Minute, backoff: 10 * time.Second},
		{away: time.Hour, backoff: 20 * time.Second},
		{inSync: time.Minute, away: time.Second, backoff: 10 * time.Second},
	} {
		l.run(step.inSync, 0)
		if step.away > 0 {
			l.commit(self, near)
			l.Watermark++
			l.run(step.away, frozen)
			l.run(tick, 0)
		}
		l.evictFar()
		if waited := l.timeToJoin(0); waited != step.backoff {
			t.Errorf("step %d: got a backoff of %v, want %v", i, waited, step.backoff)
		}
	}
}

// The limits are the changes of the ISR under a backoff that always applies and never decays.
func TestFollowerThatStaysTooSlowRarelyFlaps(t *testing.T) {
	for _, c := range []struct {
		name       string
		fast, slow time.Duration // the far follower's turns
		lag        time.Duration // in the slow ones
		nearLag    time.Duration
		limit      int
	}{
		{name: "always behind", slow: time.Second, lag: 1500 * time.Millisecond, limit: 1},
		{name: "catches up in lulls", fast: 500 * time.Millisecond, slow: 3 * time.Second, lag: 2 * time.Second, limit: 99},
		{name: "freezes often", fast: 3 * time.Second, slow: 1200 * time.Millisecond, lag: frozen, limit: 97},
		{name: "freezes for long", fast: 15 * time.Second, slow: 90 * time.Second, lag: frozen, limit: 23},
		{name: "beside a distant one", fast: time.Second, slow: 3 * time.Second, lag: frozen, nearLag: 900 * time.Millisecond, limit: 101},
	} {
		l := newLeader(t, self, near, far)
		l.nearLag = c.nearLag
		for began := l.Now; l.Now.Sub(began) < 20*time.Minute; {
			l.run(c.fast, 0)
			l.run(c.slow, c.lag)
		}
		if l.changes > c.limit {
			t.Errorf("%s: the ISR has changed %d times, want at most %d", c.name, l.changes, c.limit)
		}
	}
}
