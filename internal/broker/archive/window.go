package archive

import (
	"cmp"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/backup"
)

const (
	// minPacks is how many packs a node may always upload at once. Further ones need room in the budget.
	minPacks = 3
	// A pack waits for two round trips: the listing of the markers, and its own. If it takes more than busyTrips, it is the
	// line or the store that limits the rate, and more packs would only take memory.
	busyTrips = 8
)

// packWindow decides how many packs a step uploads at once.
type packWindow struct {
	share     *bucket.Share
	uploads   int
	extra     int           // how many it wants beyond minPacks
	roundTrip time.Duration // the shortest listing
}

// begin counts another upload, or returns false.
func (w *packWindow) begin() bool {
	fits := w.uploads < minPacks || w.uploads < minPacks+w.extra && w.share.Take(backup.PackBytes)
	if fits {
		w.uploads++
	}
	return fits
}

// end undoes begin.
func (w *packWindow) end() {
	w.uploads--
	w.share.Release(backup.PackBytes)
}

// adapt takes the times of a stored pack, before its end: that of the listing, and that of the whole.
func (w *packWindow) adapt(listing, total time.Duration) {
	w.roundTrip = min(cmp.Or(w.roundTrip, listing), listing)
	if total >= busyTrips*w.roundTrip {
		w.extra = max(w.extra-1, 0)
	} else if w.uploads >= minPacks+w.extra {
		w.extra++
	}
}
