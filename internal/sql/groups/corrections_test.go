package groups_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/sql/blocks"
)

const hour, day = 3_600_000, 24 * 3_600_000

// Rows are up to two days late, and also arrive while a window has written only some of its results.
func TestLateRowsCorrectTheirWindows(t *testing.T) {
	for seed := range uint64(120) {
		random := rand.New(rand.NewPCG(seed, 0))
		from, emit := windows[random.IntN(len(windows))], []string{"", "", "EMIT CHANGES"}[random.IntN(3)]
		zone := "SET 'table.local-time-zone' = '" + []string{"UTC", "Europe/Berlin"}[random.IntN(2)] + "';"
		j := newJobWith(t, zone, from, emit, []blocks.Limits{{Entries: 2, BlockBytes: 1}, blocks.UsualLimits}[random.IntN(2)])
		now := time.Date(2025, 10, 25, 0, 0, 0, 0, time.UTC).UnixMilli()
		j.now, j.keptFor = now, 1000*day
		model := map[string][]int64{}
		for range 200 {
			now += random.Int64N(hour / 2)
			k, v, ms := random.Int64N(5), random.Int64N(9), now-random.Int64N([]int64{1, hour, 2 * day}[random.IntN(3)])
			for _, bounds := range j.plan.Window.Append(nil, ms) {
				model[fmt.Sprint(bounds, k)] = append(model[fmt.Sprint(bounds, k)], v)
			}
			if j.add(k, v, ms); random.IntN(5) == 0 {
				if j.commit(); random.IntN(3) == 0 {
					j.restart()
				}
			}
		}
		j.finish()
		for name, values := range model {
			if want := resultOf(values); j.results[name] != want {
				t.Fatalf("seed %d, %s %s: %s is %q, want %s", seed, from, emit, name, j.results[name], want)
			}
		}
		if len(j.results) != len(model) || j.expired > 0 {
			t.Fatalf("seed %d: %d results for %d groups, and %d rows have expired", seed, len(j.results), len(model), j.expired)
		}
	}
}

func (j *job) passTime(to int64) {
	j.now, j.time = to, max(j.time, to)
	j.commit()
	for range 2 { // the first call closes the windows
		j.must(j.table.Work(func() bool { return false }))
	}
}

func TestWindowIsKeptFromItsLastChange(t *testing.T) {
	const start = 20_000 * day
	j := newJobWith(t, "", windows[0], "", blocks.Limits{Entries: 2, BlockBytes: 1})
	j.now, j.keptFor = start, 7*day
	for k := range int64(5) {
		j.add(k, 1, start)
		j.add(k, 1, start+hour)
	}
	j.passTime(start + 3*hour)
	j.passTime(start + 6*day)
	j.add(0, 2, start) // only the first window changes
	j.passTime(start + 6*day)
	j.passTime(start + 8*day)
	j.restart()
	j.add(0, 3, start)
	j.add(0, 3, start+hour)
	j.add(9, 3, start+hour)
	j.passTime(start + 8*day)
	first, second := j.plan.Window.Append(nil, start)[0], j.plan.Window.Append(nil, start+hour)[0]
	got := fmt.Sprint(j.results[fmt.Sprint(first, 0)], "; ", j.results[fmt.Sprint(second, 0)], "; ", len(j.results), " ", j.expired)
	if want := "3 6 3; 1 1 1; 10 2"; got != want {
		t.Errorf("the results and the counts are %q, want %q", got, want)
	}
}

func TestGrowthOfCorrectedWindows(t *testing.T) {
	const start = 20_000 * day
	for _, c := range []struct{ from, emit string }{{windows[0], ""}, {windows[2], ""}, {windows[0], "EMIT CHANGES"}} {
		j := newJobWith(t, "", c.from, c.emit, blocks.UsualLimits)
		j.now, j.keptFor = start, 6*hour
		var sizes []int
		for at := int64(start); at < start+4*day; at += hour {
			for k := range int64(10) {
				j.add(k, k, at)
				j.add(k, at, at-2*hour)
			}
			j.passTime(at + hour)
			sizes = append(sizes, len(j.store.entries))
		}
		if early, late := sizes[23], sizes[len(sizes)-1]; late > early+early/10 || j.expired > 0 {
			t.Errorf("%v: the store has %d entries after a day and %d after four, and %d rows have expired", c, early, late, j.expired)
		}
	}
}
