package jdbc

import (
	"testing"
	"time"
)

// TestCursorWaitsForRepeatedHour checks, around both changes of the clocks, that no later row can look older than the
// bound of a query.
func TestCursorWaitsForRepeatedHour(t *testing.T) {
	for name, changes := range map[string][]string{
		"Europe/Berlin": {"2026-03-29T01:00:00Z", "2026-10-25T01:00:00Z"}, "America/New_York": {"2026-03-08T07:00:00Z", "2026-11-01T06:00:00Z"},
	} {
		zone, _ := time.LoadLocation(name)
		r := &reader{source: &source{db: &database{dialect: &postgres{}, zone: zone}}}
		r.columns, r.timesAt = []readColumn{{column: column{kind: localKind}}}, []int{0}
		for _, text := range changes {
			change, _ := time.Parse(time.RFC3339, text)
			for now := change.Add(-2 * time.Hour); now.Before(change.Add(2 * time.Hour)); now = now.Add(7 * time.Minute) {
				bound, earliest := wallClock(r.settledTime(now), zone), wallClock(now, zone)
				for later := now; later.Before(now.Add(2 * time.Hour)); later = later.Add(time.Minute) {
					if wall := wallClock(later, zone); wall.Before(earliest) {
						earliest = wall
					}
				}
				if bound.After(earliest) || bound.Before(earliest.Add(-time.Minute)) {
					t.Errorf("%s at %v: the bound is %v, and the earliest future row has %v", name, now, bound, earliest)
				}
			}
		}
	}
}

func TestPositionSurvivesRestart(t *testing.T) {
	for _, m := range []mark{
		{at: time.Unix(-2, 500_001_000), timed: true, number: -7, increased: true}, {text: "0000-00-00 00:00:00", timed: true, increased: true},
	} {
		if got := newCursor(map[string]string{"mode": "timestamp+incrementing"}, m.position()).last; !got.equal(m) {
			t.Errorf("got %v, want %v", got, m)
		}
	}
}
