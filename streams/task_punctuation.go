package streams

import (
	"cmp"
	"slices"
	"time"
)

// PunctuationType is the clock that a punctuation uses (Java's PunctuationType).
type PunctuationType int

// These are the clocks that a punctuation can use.
const (
	// StreamTime advances with the timestamps of records. The first record triggers a punctuation. After that, a
	// punctuation is due at the end of each interval. If a record advances stream time by several intervals, the
	// punctuation runs only once. Unlike in Java, a restart causes no extra punctuation. Behind a repartition
	// topic, it also waits until the upstream tasks have reached its time.
	StreamTime PunctuationType = iota
	// WallClockTime advances in real time. The first punctuation is due one interval after it was scheduled. Missed
	// punctuations are skipped.
	WallClockTime
)

// schedule contains the punctuations that use one clock. The punctuate method sorts them by due time.
type schedule []*punctuation

type punctuation struct {
	due      int64
	interval int64
	at       *nodeInstance
	run      func(time.Time) error
	canceled bool
}

func (t *streamTask) schedule(clock PunctuationType, p *punctuation) (cancel func()) {
	if clock == WallClockTime {
		p.due = t.now + p.interval
	} else if resumes := !t.started && t.punctuationTime() >= 0; resumes {
		p.due = nextDue(0, p.interval, t.punctuationTime())
	}
	t.clocks[clock] = append(t.clocks[clock], p)
	return func() { p.canceled = true }
}

// punctuate runs the punctuations that are due. As in Java, they receive the current time, not the time at which they
// were due.
func (t *streamTask) punctuate(clock PunctuationType, now int64) {
	if now < 0 || len(t.clocks[clock]) == 0 {
		return
	}
	for {
		s := t.clocks[clock]
		s = slices.DeleteFunc(s, func(p *punctuation) bool { return p.canceled })
		t.clocks[clock] = s
		slices.SortStableFunc(s, func(a, b *punctuation) int { return cmp.Compare(a.due, b.due) })
		if len(s) == 0 || s[0].due > now {
			return
		}
		if len(t.calls) > 0 {
			t.finishCalls()
			continue // the results may have changed the schedule
		}
		p := s[0]
		p.due = nextDue(p.due, p.interval, now)
		t.time = now
		t.counts.punctuated++
		p.fire(now)
	}
}

func (p *punctuation) fire(now int64) {
	defer p.at.recoverNode()
	must(p.run(time.UnixMilli(now)))
}

// nextDue returns the next time after now at which a punctuation is due.
func nextDue(due, interval, now int64) int64 {
	if next := due + interval; next > now {
		return next
	}
	return due + ((now-due)/interval+1)*interval
}
