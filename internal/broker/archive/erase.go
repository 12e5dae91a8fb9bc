package archive

import (
	"cmp"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// objectErasure is how far the leader of a tiered partition has got with an erasure.
type objectErasure struct {
	number, next int64
	busy         bool
	err          error
}

// ErasedTo works on the objects of a partition that this node leads, and answers with the last erasure that they have had.
func (s *Service) ErasedTo(p *replica.Partition, answer func(int64, error)) {
	t := s.tiering
	t.loop.Do(func() {
		q := cmp.Or(t.partitions[p], &tiered{Partition: p})
		t.partitions[p] = q
		t.erase(q)
		answer(q.erasedTo, q.erasure.err)
	})
}

// erase replaces the next object that has records to erase. Uploads wait meanwhile, because each would void the other.
func (t *tiering) erase(q *tiered) {
	e, image := &q.erasure, t.replicas.Image()
	eraser := q.Eraser().Pending()
	if eraser == nil || e.busy || q.erasedTo >= eraser.Number || image.Ledger().Number < eraser.Number {
		return
	}
	if e.next == 0 {
		e.number = eraser.Number // a later erasure gets a pass of its own
	}
	old, ok := image.ObjectAt(q.ID(), e.next)
	for ok && old.Base < eraser.End && !eraser.Touches(old.Base, old.End) {
		old, ok = image.ObjectAt(q.ID(), old.End)
	}
	if !ok || old.Base >= eraser.End {
		q.erasedTo, q.erasure = e.number, objectErasure{}
		return
	}
	change, fresh, changed := q.NextChange(q.State().LeaderEpoch), old, false
	change.Claim, change.Replace, change.Add = image.Archive().Claim, old.ID, &fresh
	if err := t.health.writable(change.Claim); err != nil || change.Cut != metadata.NoCut {
		e.err = err
		return
	}
	fresh.ID, fresh.Version, e.busy = t.newObjectID(), change.Version, true
	finish := func(err error) {
		if e.busy, e.err = false, err; err == nil {
			e.next = old.End
			t.erase(q)
		}
	}
	t.store(func(h bucket.Home) (err error) {
		fresh, changed, err = tier.Erase(h, q.ID(), old, fresh, eraser)
		return err
	}, func(err error) {
		if err != nil || !changed {
			finish(err)
			return
		}
		t.stats.Copies.Count(fresh.Size, nil)
		t.change(wire.ChangeTier, change, t.then(finish))
	})
}

// NoteErasures stores erasures beside the backup, if the metadata has one or Copies has an unlisted one.
func (s *Service) NoteErasures(all []metadata.Erasure, unlisted bool, done func(error)) {
	a := s.env.Image().Archive()
	if err := s.env.health.writable(a.Claim); !a.Running && a.Newest == 0 && !unlisted {
		done(nil)
	} else if err != nil {
		done(err)
	} else {
		head, _ := backup.ParseCut(a.Head)
		n := head.Next(time.UnixMilli(s.env.stamp()).Add(time.Hour), s.env.Runtime.Rand()) // the next controller's clock may be ahead
		write := func() { s.steps.store(func(h bucket.Home) error { return backup.WriteErasures(h, n, all) }, done) }
		s.steps.do(func() { s.steps.raiseEpoch(unlessFailed(done, write)) })
	}
}

// SweepTopics deletes the dead objects of some topics, and answers with those that the backup still holds.
func (s *Service) SweepTopics(topics []kafka.TopicID, done func(held []string, err error)) {
	sweeps := &sweeper{worker: s.env.worker("sweep")}
	sweeps.confirm(func(image *metadata.Image) {
		if err := s.env.health.writable(s.env.Image().Archive().Claim); err != nil || image == nil {
			done(nil, cmp.Or(err, error(kafka.NotController)))
			return
		}
		w := sweeps.newSweep(image)
		for _, id := range topics {
			w.only = append(w.only, tier.TopicDirectory(id))
		}
		finish := func(err error) { done(w.held, err) }
		// Unlike use, store fails if the listing was empty because the directory is not mounted.
		sweeps.raiseEpoch(unlessFailed(finish, func() { sweeps.store(w.run, finish) }))
	})
}
