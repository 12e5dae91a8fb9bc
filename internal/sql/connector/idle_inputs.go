package connector

// A step with several inputs, such as a window on a union, would take its time from the one that is furthest. An input that sends its
// records in batches would then be late each time. So the step's time is that of its slowest input, unless that has been idle.

import (
	"cmp"
	"time"

	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
)

// inputTimes has how far the inputs of a step have come, by their repartition topics.
type inputTimes struct {
	byTopic map[string]*inputTime
	count   int
	began   time.Time
	timeout time.Duration
}

type inputTime struct {
	latest  int64
	heardAt time.Time
}

// awaitInputs returns what shows a step the time of its current record's input.
func (f *flow) awaitInputs(count int, observe func(ms int64)) func(ms int64) {
	if count < 2 || f.idleTimeout() == 0 || f.FollowsClock() || !f.Version.Has(planversion.Corrections) {
		return observe
	}
	inputs := &inputTimes{byTopic: map[string]*inputTime{}, count: count, timeout: f.idleTimeout()}
	advance := func() {
		if ms := inputs.slowest(f.c.WallClockTime()); ms >= 0 {
			observe(ms)
		}
	}
	f.task.OnTurn(func(func() bool) error {
		if inputs.began.IsZero() || !f.writers.mayIdle() {
			inputs.began = f.c.WallClockTime()
		}
		advance()
		return nil
	})
	return func(ms int64) {
		at, _ := f.c.RecordMetadata() // a block always has it
		inputs.hear(at.Topic, ms, f.c.WallClockTime())
		advance()
	}
}

// awaitSides is for a join with a time to live, whose rows must wait for those of the other side. They expire even without an idle
// timeout. A side that has been quiet can be about to get its own backfill, so each time of the others waits for it anew.
func (f *flow) awaitSides(count int, observe func(ms int64)) func(ms int64) {
	sides := &inputTimes{byTopic: map[string]*inputTime{}, count: count, timeout: cmp.Or(f.Settings.IdleTimeout, plan.UsualIdleTimeout)}
	awaited := int64(-1) // the furthest time when the wait began
	f.task.OnTurn(func(func() bool) error {
		now := f.c.WallClockTime()
		if !sides.began.IsZero() && (now.Sub(sides.began) <= sides.timeout || !f.writers.havePassed(sides.began)) {
			return nil
		}
		if ms := min(awaited, sides.slowest(now)); ms >= 0 {
			observe(ms)
		}
		awaited, sides.began = sides.furthest(), now
		return nil
	})
	return func(ms int64) {
		at, _ := f.c.RecordMetadata() // a block always has it
		sides.hear(at.Topic, ms, f.c.WallClockTime())
		if ms := sides.slowest(sides.began); ms >= 0 { // none was idle then
			observe(ms)
		}
	}
}

func (t *inputTimes) furthest() int64 {
	ms := int64(-1)
	for _, input := range t.byTopic { // any order
		ms = max(ms, input.latest)
	}
	return ms
}

func (t *inputTimes) hear(topic string, ms int64, now time.Time) {
	if t.byTopic[topic] == nil {
		t.byTopic[topic] = &inputTime{}
	}
	input := t.byTopic[topic]
	input.latest, input.heardAt = max(input.latest, ms), now
}

// slowest returns -1 while it waits for an input's first time. If all are idle, it returns the time of the furthest.
func (t *inputTimes) slowest(now time.Time) int64 {
	hasWaited := !t.began.IsZero() && now.Sub(t.began) > t.timeout
	if len(t.byTopic) < t.count && !hasWaited {
		return -1
	}
	ms := t.furthest()
	for _, input := range t.byTopic { // any order
		if isIdle := hasWaited && now.Sub(input.heardAt) > t.timeout; !isIdle {
			ms = min(ms, input.latest)
		}
	}
	return ms
}
