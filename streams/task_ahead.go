package streams

import (
	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/streams/internal/store"
)

// One timestamp from a fast clock would close all windows before it. With streamhook.Settings.Clock, it does not. Limiting it to the
// clock would not be enough: time would still jump, and make the records late of an application that is a little behind.
//
// So a record that is ahead is processed at once, but moves stream time only when the clock has reached it, and the task has caught up
// with its input. Horizons come from the stream times of upstream tasks, so they stay behind the clock too. In a task without a horizon,
// its own stream time is the limit of operators and stores.
//
// A task remembers only the earliest and the latest of these timestamps. Between the two, stream time follows the clock.

// aheadTimes are the timestamps of one input that have yet to move stream time. The task commits them.
type aheadTimes struct {
	topic            string
	earliest, latest *int64 // there are none once stream time has reached the latest
	inARow           int    // records that were ahead
}

// steadyRun is after how many records in a row an input is ahead as a whole. Its task may never catch up, so it does not wait for that.
const steadyRun = 100

// clockAt returns the highest time that the task may have at a time of the wall clock.
func (t *streamTask) clockAt(now int64) int64 {
	if clock := t.config.hooks.Clock; clock != nil {
		return clock(now)
	}
	return noHorizon
}

// ownLimit returns what limits the times in a task without a horizon, or nil.
func (t *streamTask) ownLimit() *store.Horizon {
	if t.config.hooks.Clock == nil {
		return nil
	}
	return (*store.Horizon)(&t.streamTime)
}

// watchAhead is called for each input when the task starts.
func (t *streamTask) watchAhead(topic string) {
	if t.config.hooks.Clock == nil {
		return
	}
	a := &aheadTimes{topic: topic}
	a.earliest, _ = t.operatorTime(topic+"/first ahead", -1)
	a.latest, _ = t.operatorTime(topic+"/last ahead", -1)
	t.ahead = append(t.ahead, a)
}

// postpones reports whether the current record is ahead of the clock, and then remembers its timestamp.
func (t *streamTask) postpones(at int64) bool {
	for _, a := range t.ahead {
		if a.topic != t.input.Topic {
			continue
		}
		if at <= max(t.streamTime, t.clockAt(t.now)) {
			a.inARow = 0
			t.noteLeader(&t.leader, at)
			return false
		}
		if isFirst := *a.latest <= t.streamTime; isFirst || at < *a.earliest {
			*a.earliest = at
		}
		*a.latest, a.inARow = max(*a.latest, at), a.inARow+1
		t.noteLeader(&t.leaderAhead, at)
		return true
	}
	return false
}

// noteLeader keeps the current record if it has the highest timestamp so far.
func (t *streamTask) noteLeader(l *streamhook.Leader, at int64) {
	if m := &t.input; at > l.Time {
		*l = streamhook.Leader{Time: at, Topic: m.Topic, Partition: m.Partition, Offset: m.Offset, Value: append(l.Value[:0], m.Value...)}
	}
}

// awaitsClock reports whether stream time has yet to reach a record.
func (t *streamTask) awaitsClock() bool {
	for _, a := range t.ahead {
		if *a.latest > t.streamTime {
			return true
		}
	}
	return false
}

// reachAhead moves stream time to the records that the clock has reached. The task has all input from before caughtUpAt.
func (t *streamTask) reachAhead(caughtUpAt int64) {
	if !t.awaitsClock() {
		return
	}
	for _, a := range t.ahead {
		now := caughtUpAt
		if a.inARow >= steadyRun {
			now = t.now
		}
		to := min(*a.latest, t.clockAt(now))
		if now <= 0 || to < *a.earliest || to <= t.streamTime {
			continue
		}
		t.streamTime, t.partition[a.topic] = to, to
		t.trace.NoteTime(to)
	}
	if l := &t.leaderAhead; l.Time > t.leader.Time && l.Time <= t.streamTime {
		t.leader, t.leaderAhead = t.leaderAhead, t.leader
	}
}

// followOwnLimit lets the operators without a horizon catch up with the records that were ahead of stream time.
func (t *streamTask) followOwnLimit() {
	for _, c := range t.heldClocks {
		to := min(*c.seen, t.streamTime)
		if t.ownLimit() != nil && c.horizon == noHorizon && to > c.reached {
			c.reached, c.idleTo = to, max(c.idleTo, to)
		}
	}
}

// lateError returns what the handler for late records gets.
func (t *streamTask) lateError() error {
	if t.config.hooks.Clock == nil {
		return ErrLate
	}
	return &streamhook.LateError{Err: ErrLate, Leader: t.leader}
}
