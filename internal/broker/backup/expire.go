package backup

import (
	"cmp"
	"fmt"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
)

// Kept describes the backup after Expire.
type Kept struct {
	Oldest Cut             // the oldest cut that can be restored; zero if there is none
	Image  *metadata.Image // of that cut
	Listed int             // how many states the bucket had
}

// Expire deletes the objects that are not needed to restore a moment from horizon on, or to go on with the backup. It removes
// the states in order, because a gap among them means a loss, and then the other objects in parallel.
func Expire(h bucket.Home, a metadata.Archive, horizon time.Time, remove func(name string) error) (kept Kept, err error) {
	states, err := listStates(h)
	if err != nil {
		return kept, err
	}
	first := NumberAt(horizon)
	floor := first
	if a.Running || a.Newest >= horizon.UnixMilli() { // the horizon itself is restored from the last cut before it
		for _, c := range states {
			if c.Complete && c.Number < NumberAt(horizon) {
				first = c.Number
			}
		}
		for _, name := range []string{a.Head, a.LastCut} {
			if c, ok := ParseCut(name); ok {
				first = min(first, c.Number)
				floor = min(floor, c.Oldest) // even if the listing lacks the state
			}
		}
	}
	floor = min(floor, first)
	if a.Running && a.Head == "" {
		return Kept{}, nil // the first step may take longer than the retention
	}
	for _, c := range states {
		if c.Number < first {
			if err := remove(c.Name()); err != nil {
				return kept, err
			}
		} else if floor = min(floor, c.Oldest); c.Complete && kept.Oldest.Number == 0 {
			kept.Oldest = c
		}
	}
	for _, dir := range []string{stepsDir, summariesDir, packsDir, metadataDir, erasuresDir} {
		limit := fmt.Sprintf("%s%016x", dir, floor)
		if dir == erasuresDir && !a.Running && kept.Oldest.Number == 0 && a.Newest == 0 {
			limit = dir + "g" // all of them
		}
		var listing error
		expired := func(yield func(string) bool) {
			listing = h.Walk(dir, func(name string) bool { return name < limit && yield(name) })
		}
		err = bucket.Each(h.Budget, bucket.Parallel, expired, remove)
		if err = cmp.Or(err, listing); err != nil {
			return kept, err
		}
	}
	if kept.Listed = len(states); kept.Oldest.Number == 0 {
		return kept, nil
	}
	state, err := ReadState(h, kept.Oldest)
	if err == nil {
		kept.Image, _, err = readMetadata(h, state)
	}
	return kept, err
}

func listStates(h bucket.Home) (all []Cut, err error) {
	err = h.Walk(statesDir, func(name string) bool {
		if c, ok := ParseCut(name); ok {
			all = append(all, c)
		}
		return true
	})
	return all, err
}
