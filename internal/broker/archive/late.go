package archive

import (
	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
)

// A step's state can reach the bucket after the backup has stopped, or after another controller has taken over. Nobody
// commits it, but a restore lists the bucket and takes it for a moment. If a sweep has meanwhile expired the steps that
// it builds on, that moment fails to restore.
//
// A store cannot refuse a late write. So there are two defences. A sweep expires nothing while such a write is likely,
// which covers a request that outlives its process. And a step that ends uncommitted takes back a state that is
// incomplete, which covers a process that was frozen for longer.

// lateIntervals bounds the wait for another process's step, if sweeps follow each other quickly.
const lateIntervals = 20

// noteOtherSteps notes the present time if another process may be in a step.
func (s *steps) noteOtherSteps() {
	a := s.Image().Archive()
	if hasBackup := a.Running || a.Newest != 0; hasBackup {
		now := s.Runtime.Now()
		s.otherStepsAt.Store(&now)
	}
}

// stateMayArrive reports whether a step that will not be committed may still write its state.
func (e *env) stateMayArrive(a metadata.Archive) bool {
	if !a.Running && e.stepping.Load() {
		return true
	}
	at := e.otherStepsAt.Load()
	return at != nil && e.Runtime.Now().Sub(*at).Abs() < min(persistTime, lateIntervals*e.interval())
}

// abandon ends a step that was not committed. It deletes the step's state if the bucket lacks something that it needs.
func (t *step) abandon(state backup.State, why error) {
	if isMoment := state.Cut.Complete && state.Cut.Number == t.Number; !isMoment {
		t.end(why)
		return
	}
	t.use(func(h bucket.Home) error {
		err := t.surely(h, func() error {
			_, err := backup.Audit(h, state.Cut)
			return err
		})
		if !bucket.IsPermanent(err) {
			return err
		}
		return h.Store.Delete(h.Path(state.Cut.Name()))
	}, func(err error) {
		if err != nil {
			t.Logger.Warn("cannot check the state of a backup step that was not committed", "state", state.Cut.Name(), "error", err)
		}
		t.end(why)
	})
}
