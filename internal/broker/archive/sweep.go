package archive

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// namesPerInterval paces sweeps, so that they list about one page for each interval.
	namesPerInterval = 1000
	// minRest and maxRest bound the intervals between two sweeps.
	minRest, maxRest = 2, 120
)

// maxFailedDeletes ends a sweep, because the store is then unlikely to take the next request.
const maxFailedDeletes = 10

// sweeper deletes the objects that nothing needs. It works only on the active controller's node.
type sweeper struct {
	worker
	suspects  map[string]bool // the uncommitted objects and the probes that the last sweep saw
	announced bool            // an earlier round has raised the bucket epoch
}

// sweep is one pass over the bucket.
type sweep struct {
	*sweeper
	image       *metadata.Image
	horizon     time.Time
	late        bool // a state may still arrive; see late.go
	kept        backup.Kept
	listed      int
	broken      error // what the backup lacks
	audited     bool  // it lacks nothing but what is unseen
	beganAt     int64
	uncommitted map[string]bool
	only        []string // the directories to sweep, or nil for all
	held        []string // their objects that only the backup needs
	fences      []metadata.TierChange
	census      census
	unseen      []unseen
	failing     sync.Mutex // for failed
	failed      []error    // deletions that the sweep has gone on after
}

func (s *sweeper) newSweep(image *metadata.Image) *sweep {
	horizon := time.UnixMilli(max(s.confirmedTime()-image.Archive().RetentionMs, 0))
	late := s.stateMayArrive(image.Archive())
	if late {
		horizon = time.UnixMilli(0)
	}
	return &sweep{sweeper: s, image: image, uncommitted: map[string]bool{}, horizon: horizon, late: late, beganAt: s.stamp()}
}

// start waits longer than rest. If this is a copy of an idle cluster, the original therefore raises the bucket epoch first.
func (s *sweeper) start() { s.after(s.interval(), func() { s.rest(0) }) }

func (s *sweeper) rest(listed int) {
	s.after(s.interval()*time.Duration(min(minRest+listed/namesPerInterval, maxRest)), func() { s.confirm(s.begin) })
}

func (s *sweeper) begin(image *metadata.Image) {
	if image == nil || s.health.writable(image.Archive().Claim) != nil {
		s.rest(0)
		return
	}
	s.raiseEpoch(func(err error) {
		// The first round deletes nothing, so that another running copy has time to contest the epoch.
		if err != nil || !s.announced {
			s.announced = s.announced || err == nil
			s.health.note(sweeping, err)
			s.rest(0)
			return
		}
		w := s.newSweep(image)
		s.use(w.run, func(err error) {
			s.health.note(sweeping, err)
			s.judge(w.census.newerObjects, func(behind error) {
				if behind == nil {
					w.commit(err)
				}
				s.rest(w.listed + w.kept.Listed)
			})
		})
	})
}

// commit changes the metadata after a sweep that has ended with the given error.
func (w *sweep) commit(err error) {
	w.suspects = w.uncommitted
	w.reportUnseen()
	if w.audited {
		lacks := slices.ContainsFunc(w.unseen, func(u unseen) bool { return len(u.Objects) > 0 })
		w.health.change(func() { w.health.steps.CheckedAt, w.health.steps.LacksTiered = w.beganAt, lacks })
	}
	for _, fence := range w.fences {
		w.change(wire.ChangeTier, fence, func(error) {}) // the next sweep tries again
	}
	if a := w.Image().Archive(); w.broken != nil && a.Running && w.Active() {
		w.startOver(a, w.broken, func(error) {})
	} else if err == nil {
		w.noteOldest()
	}
}

func (w *sweep) run(h bucket.Home) (err error) {
	term := w.image.BucketEpoch().Term
	remove := func(name string) error { return w.remove(h, name) }
	a, isAudited := w.image.Archive(), false
	if head, ok := backup.ParseCut(a.Head); ok && a.Running && w.only == nil {
		err = w.surely(h, func() (err error) {
			w.listed, err = backup.Audit(h, head)
			return err
		})
		if bucket.IsPermanent(err) {
			w.broken = err
		}
		if err != nil {
			return err
		}
		isAudited = true
	}
	a.Running = a.Running || w.late
	if a.StartedAt != 0 {
		if w.kept, err = backup.Expire(h, a, w.horizon, remove); err != nil {
			return err
		}
	}
	// A first cut may be about to name a dead object. A cut from before an adoption may be that of another copy, and then
	// says nothing about the later cuts.
	oldest := cmp.Or(w.kept.Image, w.image)
	mayDelete := (!a.Running || w.kept.Image != nil) && oldest.BucketEpoch().Term == term
	directories := w.only
	if directories == nil {
		directories = []string{tier.Directory, probesDir}
	}
	for _, dir := range directories {
		var listing error
		unneeded := func(yield func(string) bool) {
			listing = h.Walk(dir, func(name string) bool {
				if w.examine(h, name, oldest, mayDelete) && !yield(name) {
					return false
				}
				return !w.stopped.Load()
			})
		}
		if err = bucket.Each(h.Budget, bucket.Parallel, unneeded, remove); err != nil || listing != nil {
			return cmp.Or(err, listing)
		}
	}
	if w.only == nil && !w.stopped.Load() {
		err = w.findUnseen(h)
		w.audited = isAudited && err == nil
	}
	return cmp.Or(err, cmp.Or(w.failed...))
}

// examine notes a listed object, and reports whether to delete it.
func (w *sweep) examine(h bucket.Home, name string, oldest *metadata.Image, mayDelete bool) bool {
	w.listed++
	p, o, ok := tier.ParseName(name)
	if ok {
		w.census.add(w.image, p, o)
	}
	switch {
	case strings.HasPrefix(name, probesDir):
		if w.uncommitted[name] = true; w.suspects[name] {
			return true
		}
	case !ok:
	case w.image.TopicByID(p.Topic) != nil && o.Version == w.image.Tier(p).Version:
		if w.uncommitted[name] = true; w.suspects[name] && isGuarded(o) {
			w.fences = append(w.fences, metadata.TierChange{Fence: true, TierRecord: metadata.TierRecord{Partition: p, Version: o.Version}})
		}
	case w.image.TrashKeeps(p, o):
	case w.only == nil && mayBeListedElsewhere(w.image, p, o):
	case mayDelete && isDead(oldest, p, o) && isDead(w.image, p, o):
		return true
	case w.only != nil && isDead(w.image, p, o):
		w.held = append(w.held, h.Path(name))
	}
	return false
}

// remove deletes an object, and returns an error if the sweep must end. It is safe for concurrent use.
func (w *sweep) remove(h bucket.Home, name string) error {
	if now := w.Image().BucketEpoch(); now.Behind != "" || now.Term != w.image.BucketEpoch().Term {
		return behindError(cmp.Or(now.Behind, "an adoption has interrupted the sweep"))
	}
	err := h.Explain(name, h.Store.Delete(h.Path(name)))
	w.stats.Deletes.Count(0, err)
	_, isState := backup.ParseCut(name) // a state that stays needs its other objects
	w.failing.Lock()
	defer w.failing.Unlock()
	if err == nil || isState || len(w.failed) == maxFailedDeletes {
		return err
	}
	w.failed = append(w.failed, err)
	return nil
}

// noteOldest commits the oldest moment that can still be restored.
func (w *sweep) noteOldest() {
	a := w.Image().Archive()
	switch oldest := w.kept.Oldest.Time().UnixMilli(); {
	case oldest > a.Oldest && a.Newest != 0:
		a.Oldest = oldest
	case oldest == 0 && !a.Running && a.Newest != 0 && a == w.image.Archive():
		a.Oldest, a.Newest, a.LastCut = 0, 0, ""
	default:
		return
	}
	w.changeArchive(a, func(error) {})
}

func isListed(image *metadata.Image, p metadata.PartitionID, o metadata.Object) bool {
	listed, ok := image.ObjectAt(p, o.Base)
	return ok && listed.ID == o.ID
}

// isDead reports whether neither an image nor any later one lists an object. The objects of a topic that is merely unknown
// are kept, because metadata may have been lost.
func isDead(image *metadata.Image, p metadata.PartitionID, o metadata.Object) bool {
	return image.WasDeleted(p.Topic) || o.Version < image.Tier(p).Version && !isListed(image, p, o)
}
