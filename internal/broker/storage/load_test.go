package storage

import (
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

const fileSync = 3 * time.Millisecond

// rounds is a series of equal rounds in simulated time.
type rounds struct {
	length      time.Duration // of the series
	every, took time.Duration // rounds overlap if they take longer than their interval
	bytes       int64
	appends     int
}

// run counts rounds of up to lightLoad bytes as journaled, unless they take as long as a file's sync on an idle volume.
func (r rounds) run(w *sim.World, m *loadMeter) {
	journaled := r.bytes
	if r.bytes > lightLoad || r.took == fileSync {
		journaled = 0
	}
	for end := w.Now().Add(r.length); w.Now().Before(end); w.Run(r.every) {
		if r.took > 0 {
			m.roundBegan(w.Now())
			w.Schedule(r.took, func() { m.roundEnded(w.Now(), r.took, r.bytes, journaled, r.appends) })
		}
	}
}

// starved is a runtime whose timers wait for a core.
type starved struct {
	*sim.World
	delay time.Duration
}

func (s starved) Loop(name string) loop.Loop { return starvedLoop{s.World.Loop(name), s.delay} }

type starvedLoop struct {
	loop.Loop
	delay time.Duration
}

func (l starvedLoop) After(d time.Duration, f func()) func() { return l.Loop.After(d+l.delay, f) }

func TestOnlyADiskAtItsLimitIsSaturated(t *testing.T) {
	const ms, s = time.Millisecond, time.Second
	trickle := rounds{5 * s, ms, ms, 4 << 10, 3}
	full := rounds{40 * s, 10 * ms, 10 * ms, 1 << 20, 20}
	for name, c := range map[string]struct {
		series    []rounds
		cpuDelay  time.Duration
		saturated bool
	}{
		"full":                    {series: []rounds{trickle, full}, saturated: true},
		"full from the start":     {series: []rounds{full}, saturated: true},
		"full, rounds overlap":    {series: []rounds{trickle, {40 * s, 2 * ms, 8 * ms, 256 << 10, 1}}, saturated: true},
		"full of second copies":   {series: []rounds{trickle, {40 * s, 3500 * time.Microsecond, 3500 * time.Microsecond, 220 << 10, 14}}, saturated: true},
		"out of requests":         {series: []rounds{trickle, {40 * s, 10 * ms, 10 * ms, 8 << 10, 50}}, saturated: true},
		"idle":                    {series: []rounds{{length: 40 * s, every: s}}},
		"a trickle":               {series: []rounds{{40 * s, ms, ms, 4 << 10, 3}}},
		"a trickle, far disk":     {series: []rounds{{40 * s, 15 * ms, 15 * ms, 16 << 10, 50}}},
		"files that grow":         {series: []rounds{trickle, {40 * s, fileSync, fileSync, 100 << 10, 4}}},
		"a lone producer":         {series: []rounds{trickle, {40 * s, 10 * ms, 10 * ms, 1 << 20, 1}}},
		"a burst":                 {series: []rounds{trickle, {15 * s, 10 * ms, 10 * ms, 1 << 20, 20}}},
		"bursts with overlaps":    {series: []rounds{trickle, {5 * s, 2 * ms, 20 * ms, 1 << 20, 20}, trickle, {length: 5 * s, every: s}, {5 * s, 2 * ms, 20 * ms, 1 << 20, 20}}},
		"half of the time":        {series: []rounds{trickle, {40 * s, 20 * ms, 10 * ms, 1 << 20, 20}}},
		"short of CPU":            {series: []rounds{trickle, full}, cpuDelay: 4 * ms},
		"full until a moment ago": {series: []rounds{full, {length: 10 * s, every: s}}},
		"full until long ago":     {series: []rounds{full, {length: time.Hour, every: time.Hour}}},
	} {
		w := sim.New(1)
		m := &loadMeter{runtime: starved{w, c.cpuDelay}}
		for _, r := range c.series {
			r.run(w, m)
		}
		if load := m.summary(w.Now()); load.Saturated != c.saturated {
			t.Errorf("%s: got %+v", name, load)
		}
		if w.Run(time.Minute); m.timing {
			t.Errorf("%s: a timer still runs on an idle disk", name)
		}
	}
}

func TestLoadReportsWhatTheRoundsDid(t *testing.T) {
	w := sim.New(1)
	m := &loadMeter{runtime: w}
	rounds{5 * time.Second, 2 * time.Millisecond, time.Millisecond, 4 << 10, 1}.run(w, m)
	rounds{40 * time.Second, 10 * time.Millisecond, 10 * time.Millisecond, 1e6, 20}.run(w, m)
	want := Load{Saturated: true, Window: 30 * time.Second, BytesPerSecond: 100e6, Wait: 10 * time.Millisecond, Usual: time.Millisecond}
	if got := m.summary(w.Now()); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
