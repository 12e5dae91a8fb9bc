package archive

import (
	"slices"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
)

// checkRecent goes on with a step, unless the bucket has lost one of the backup's last objects. It looks before each "backup now",
// and whenever the sweeps of a large bucket have not looked for a while.
func (t *step) checkRecent() {
	var auditedAt int64
	t.health.change(func() { auditedAt = t.health.steps.CheckedAt })
	isOverdue := milliseconds(t.stamp()-max(auditedAt, t.checkedAt)).Abs() > (minRest+1)*t.interval()
	isAsked := slices.ContainsFunc(t.goals, func(g *goal) bool { return g.written == nil })
	if !isOverdue && !isAsked {
		t.check()
		return
	}
	state := t.state
	t.use(func(h bucket.Home) error {
		return t.surely(h, func() (err error) {
			state, err = state.CheckRecent(h)
			return err
		})
	}, func(err error) {
		t.state, t.checkedAt = state, t.stamp()
		switch {
		case bucket.IsPermanent(err) && t.isWanted():
			t.startOver(t.steps.Image().Archive(), err, t.then(t.end))
		case err != nil && isAsked:
			t.end(err)
		default: // a store that fails a read may still take the new records
			t.check()
		}
	})
}

// startOver stops calling any moment restorable, and makes the next step copy everything.
func (w worker) startOver(a metadata.Archive, loss error, done func(error)) {
	w.Logger.Error("the backup has lost an object, copying everything again", "error", loss)
	a.Head, a.Oldest, a.Newest = "", 0, 0
	w.changeArchive(a, done)
}
