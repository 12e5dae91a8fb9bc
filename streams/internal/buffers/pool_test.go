package buffers

import (
	"context"
	"testing"
	"time"
)

func join(t *testing.T, p *Pool) *Share {
	s := p.NewShare(func(string) {})
	t.Cleanup(s.Join())
	return s
}

func TestApplicationsWithABacklogBorrow(t *testing.T) {
	p, now := NewPool(800), time.Now()
	a := join(t, p)
	if a.Limit() != 800 {
		t.Errorf("an application that is alone has %d", a.Limit())
	}
	b, idle := join(t, p), join(t, p)
	leave := p.NewShare(nil).Join()
	for i, step := range []struct {
		share      *Share
		hasBacklog bool
		used       int64
		after      time.Duration
		want       Limit
		exceeds    bool
	}{
		{share: idle, want: 100},
		{share: a, hasBacklog: true, used: 500, want: 500},
		{share: b, hasBacklog: true, want: 100}, // until a gives back
		{share: a, hasBacklog: true, used: 400, want: 300},
		{share: b, hasBacklog: true, want: 200},
		{share: a, hasBacklog: true, used: 300, want: 300},
		{share: b, hasBacklog: true, want: 300},
		{share: a, hasBacklog: true, used: 900, want: 300, exceeds: true},
		{share: b, hasBacklog: true, used: 100, want: 100}, // its reserve
		{share: a, after: loanTime, want: 100},
		{share: b, hasBacklog: true, want: 500},
	} {
		if step.hasBacklog {
			step.share.NoteBacklog()
		}
		now = now.Add(step.after)
		if exceeds := step.share.Update(step.used, now); step.share.Limit() != step.want || exceeds != step.exceeds {
			t.Errorf("step %d: got the limit %d, want %d; exceeds: %v", i, step.share.Limit(), step.want, exceeds)
		}
	}
	leave()
	if idle.Update(0, now); idle.Limit() != 133 {
		t.Errorf("one of three has %d", idle.Limit())
	}
}

func TestPartsLeaveAnEighth(t *testing.T) {
	l := Limit(1600)
	if sum := l.Fetch() + l.Queues() + l.Sorters() + l.Producer() + l.Rows() + l.Restores(); sum != 1400 {
		t.Errorf("got %d", sum)
	}
}

func TestRestoresTakeTurns(t *testing.T) {
	s := join(t, NewPool(1))
	done, err := s.AwaitRestore(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*restoreCheckInterval)
	defer cancel()
	if _, err := s.AwaitRestore(ctx); err == nil {
		t.Error("a second restore has begun")
	}
	time.AfterFunc(restoreCheckInterval, done)
	if _, err := s.AwaitRestore(t.Context()); err != nil {
		t.Error(err)
	}
}
