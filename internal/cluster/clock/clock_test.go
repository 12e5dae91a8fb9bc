package clock

import (
	"testing"
	"time"
)

const day = 24 * time.Hour

func TestBounds(t *testing.T) {
	for _, c := range []struct {
		name             string
		ahead            []time.Duration
		nodes            int
		earliest, latest time.Duration
		ok               bool
	}{
		{"alone", []time.Duration{day}, 1, day, day, true},
		{"one is fast", []time.Duration{0, day, 0}, 3, 0, 0, true},
		{"one is slow", []time.Duration{-day, 0, 0}, 3, 0, 0, true},
		{"one is fast, one is slow", []time.Duration{day, -day, 0}, 3, 0, 0, true},
		{"one is silent", []time.Duration{0, 0}, 3, 0, 0, true},
		{"one is silent, one is fast", []time.Duration{day, 0}, 3, 0, day, true},
		{"half are slow", []time.Duration{0, -day, -day, 0}, 4, -day, 0, true},
		{"two of five are fast, two are silent", []time.Duration{day, day, 0}, 5, 0, day, true},
		{"half are silent", []time.Duration{0, 0}, 4, 0, 0, false},
	} {
		earliest, latest, ok := Bounds(c.ahead, c.nodes)
		if earliest != c.earliest || latest != c.latest || ok != c.ok {
			t.Errorf("%s: got %v, %v, %t", c.name, earliest, latest, ok)
		}
	}
}

func TestTimes(t *testing.T) {
	at := time.UnixMilli(1_800_000_000_000)
	own := at.Add(5 * time.Second)
	for _, c := range []struct {
		name                      string
		estimate                  *Estimate
		stamp, reached, confirmed time.Time
	}{
		{"alone", nil, own, own, own},
		{"close", &Estimate{at, -Tolerance / 2, Tolerance / 2, time.Minute, false}, own, own, own},
		{"fast", &Estimate{at, -day, -day, time.Minute, false}, own.Add(-day), own.Add(-day), own.Add(-day)},
		{"in doubt", &Estimate{at, 0, day, time.Minute, false}, own.Add(day), own, own},
		{"outdated", &Estimate{at, day, day, time.Second, false}, own.Add(day), own.Add(day), time.UnixMilli(Unconfirmed)},
	} {
		var m Majority
		m.Set(c.estimate)
		got := [3]int64{m.Stamp(own), m.Reached(own), m.Confirmed(own)}
		if want := [3]int64{c.stamp.UnixMilli(), c.reached.UnixMilli(), c.confirmed.UnixMilli()}; got != want {
			t.Errorf("%s: got %v, want %v", c.name, got, want)
		}
	}
}

func TestTrusts(t *testing.T) {
	own := time.UnixMilli(1_800_000_000_000)
	var m Majority
	if !m.Trusts(m.Stamp(own), own) {
		t.Error("a single node doubts its clock")
	}
	m.Set(&Estimate{At: own, Doubtful: true})
	early := m.Stamp(own)
	if m.Trusts(early, own) {
		t.Error("a clock is trusted before it has been compared")
	}
	m.Set(&Estimate{At: own, Reached: day, Stamp: day})
	if m.Trusts(early, own) {
		t.Error("a stamp from before the correction is trusted")
	}
	if !m.Trusts(m.Stamp(own), own.Add(time.Millisecond)) {
		t.Error("the majority's time is not trusted")
	}
}
