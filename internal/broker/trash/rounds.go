package trash

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	roundInterval = time.Second
	// surveyInterval is how often the nodes are asked for all their copies.
	surveyInterval = 10 * time.Second
	maxPerRound    = 1000
)

func (s *Service) hasWork(image *metadata.Image) bool {
	for range image.EarlierRetentions {
		return true
	}
	return image.TrashCount() > 0 || image.TrashSettings().Earlier != nil || !s.knowsDefaults(image)
}

// steer runs a round on the active controller's node, and starts again while there is work. The next round repeats what fails.
func (s *Service) steer(t *loop.Task) {
	s.noteStalled()
	if s.Controller.Active() {
		for _, e := range s.Image().TrashRestores() {
			s.progressOf(e)
		}
		s.expire(t)
		s.survey(t)
	}
	t.Sleep(roundInterval)
	s.steering.Store(false)
	if s.hasWork(s.Image()) && !s.steering.Swap(true) {
		s.tasks.Start(s.steer)
		return
	}
	s.stalled.Store(nil)
}

// expire removes the entries and the earlier retentions whose time is over, and discards the entries that have missed an erasure.
func (s *Service) expire(t *loop.Task) {
	now := s.Clock.Confirmed(s.Runtime.Now())
	if image := s.Image(); len(expired(image, now)) == 0 && len(s.updateRetentions(image, now)) == 0 {
		return
	}
	_, _ = s.edit(t, func(editor *controller.Editor, d *decision) error {
		for _, e := range expired(d.image, now) {
			if missedErasure(d.image, e) {
				d.discard(e, erasedUnawares)
			} else {
				d.remove(e)
			}
		}
		editor.Add(s.updateRetentions(d.image, now)...)
		return nil
	})
}

func expired(image *metadata.Image, now int64) []*metadata.TrashEntry {
	all := slices.DeleteFunc(image.TrashEntries(), func(e *metadata.TrashEntry) bool {
		return !missedErasure(image, e) && (e.Until > now || e.Restoring())
	})
	return all[:min(len(all), maxPerRound)]
}

// survey finds the entries of which nothing is left, and those of topics that never had a record. It also stores where the
// deleted topics have ended.
func (s *Service) survey(t *loop.Task) {
	asked := s.Image()
	if asked.TrashCount() == 0 || s.Runtime.Now().Sub(s.surveyedAt).Abs() < surveyInterval {
		return
	}
	s.surveyedAt = s.Runtime.Now()
	entries := slices.DeleteFunc(asked.TrashEntries(), func(e *metadata.TrashEntry) bool { return e.Gone != "" || e.Restoring() })
	reports := s.ask(t, asked, question{Entries: idsOf(entries)})
	var worthless []stock
	var ended []*metadata.TrashEntry
	for i := 0; i < len(entries) && len(worthless)+len(ended) < maxPerRound; i++ {
		if found := reports.stockOf(entries[i]); found.isEmpty() || found.gone != "" && reports.haveGivenUp(found.entry) {
			worthless = append(worthless, found)
		} else if e := reports.withEnds(entries[i]); e != nil {
			ended = append(ended, e)
		}
	}
	if len(worthless)+len(ended) == 0 {
		return
	}
	_, _ = s.edit(t, func(_ *controller.Editor, d *decision) error {
		for _, e := range ended {
			if now := d.entry(e.ID); now != nil && now.Gone == "" {
				next := *now
				if next.Partitions = e.Partitions; d.fits(&next, 0) {
					d.changed[e.ID] = &next
				}
			}
		}
		for _, found := range worthless {
			switch e := d.entry(found.entry.ID); {
			case e == nil || e.Gone != "" || e.Restoring() || !sameRecords(e, found.entry):
			case found.gone != "":
				d.discard(e, found.gone)
			default:
				d.remove(e)
			}
		}
		return nil
	})
}

func idsOf(entries []*metadata.TrashEntry) (ids []string) {
	for _, e := range entries {
		ids = append(ids, e.ID)
	}
	return ids
}

func unknownEntry(id string) error {
	r := refuse("the trash has no entry %.100q: it may have expired; see \"gregor trash list\"", id)
	r.code = wire.NotFound
	return r
}

// empty removes one entry, or all that are not being restored.
func (s *Service) empty(t *loop.Task, c command) (o wire.TrashOutcome, err error) {
	_, err = s.edit(t, func(_ *controller.Editor, d *decision) error {
		entries := d.image.TrashEntries()
		if c.ID != "" {
			entries = []*metadata.TrashEntry{d.image.TrashEntry(c.ID)}
		}
		for _, e := range entries {
			if e == nil {
				return unknownEntry(c.ID)
			}
			if e.Restoring() {
				return refuse("the entry %s is being restored: wait for that, or cancel it with \"gregor topic delete %s\"", e.ID, e.Restore.Topic)
			}
		}
		o.Emptied = idsOf(entries)
		o.First = !c.DryRun && len(entries) > 0
		for i := 0; o.First && i < len(entries); i++ {
			d.remove(entries[i])
		}
		return nil
	})
	return o, err
}
