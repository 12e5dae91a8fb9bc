package archive

import (
	"cmp"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// namesPerInterval paces sweeps, so that they list about one page for each interval, however large the bucket is.
const namesPerInterval = 1000

// sweeper deletes the objects that nothing needs. It works only on the active controller's node.
type sweeper struct {
	worker
	suspects map[string]bool // the uncommitted objects and the probes that the last sweep saw
}

// sweep is one pass over the bucket.
type sweep struct {
	*sweeper
	image       *metadata.Image
	horizon     time.Time
	kept        backup.Kept
	listed      int
	broken      error // what the backup lacks
	uncommitted map[string]bool
	only        []string // the directories to sweep, or nil for all
	held        []string // their objects that only the backup needs
	fences      []metadata.TierChange
}

func (s *sweeper) newSweep(image *metadata.Image) *sweep {
	return &sweep{sweeper: s, image: image, uncommitted: map[string]bool{}, horizon: s.Runtime.Now().Add(-milliseconds(image.Archive().RetentionMs))}
}

func (s *sweeper) rest(listed int) {
	s.after(s.interval()*time.Duration(2+listed/namesPerInterval), func() { s.confirm(s.begin) })
}

func (s *sweeper) begin(image *metadata.Image) {
	if image == nil || s.health.writable(image.Archive().Claim) != nil {
		s.rest(0)
		return
	}
	w := s.newSweep(image)
	s.use(w.run, func(err error) {
		s.health.note(sweeping, err)
		s.suspects = w.uncommitted
		for _, fence := range w.fences {
			s.change(wire.ChangeTier, fence, func(error) {}) // the next sweep tries again
		}
		if a := s.Image().Archive(); w.broken != nil && s.Active() {
			s.Logger.Error("the backup has lost an object, copying everything again", "error", w.broken)
			a.Head, a.Oldest, a.Newest = "", 0, 0
			s.changeArchive(a, func(error) {})
		} else if err == nil {
			w.noteOldest()
		}
		s.rest(w.listed + w.kept.Listed)
	})
}

func (w *sweep) run(h bucket.Home) (err error) {
	remove := func(name string) error {
		err := h.Explain(name, h.Store.Delete(h.Path(name)))
		w.stats.Deletes.Count(0, err)
		return err
	}
	a := w.image.Archive()
	if head, ok := backup.ParseCut(a.Head); ok && a.Running && w.only == nil {
		if w.listed, err = backup.Audit(h, head); bucket.IsPermanent(err) {
			w.broken = err
		}
		if err != nil {
			return err
		}
	}
	if a.StartedAt != 0 {
		if w.kept, err = backup.Expire(h, a, w.horizon, remove); err != nil {
			return err
		}
	}
	visit := func(name string) bool {
		w.listed++
		switch p, o, ok := tier.ParseName(name); {
		case strings.HasPrefix(name, probesDir):
			if w.uncommitted[name] = true; w.suspects[name] {
				err = remove(name)
			}
		case !ok:
		case w.image.TopicByID(p.Topic) != nil && o.Version == w.image.Tier(p).Version:
			if w.uncommitted[name] = true; w.suspects[name] {
				w.fences = append(w.fences, metadata.TierChange{Fence: true, TierRecord: metadata.TierRecord{Partition: p, Version: o.Version}})
			}
		case (!a.Running || w.kept.Image != nil) && isDead(cmp.Or(w.kept.Image, w.image), p, o): // a first cut may be about to name it
			err = remove(name)
		case w.only != nil && isDead(w.image, p, o):
			w.held = append(w.held, h.Path(name))
		}
		return err == nil && !w.stopped.Load()
	}
	directories := w.only
	if directories == nil {
		directories = []string{tier.Directory, probesDir}
	}
	for _, dir := range directories {
		if listing := h.Walk(dir, visit); err != nil || listing != nil {
			return cmp.Or(err, listing)
		}
	}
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
