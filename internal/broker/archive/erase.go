package archive

import (
	"cmp"
	"errors"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// An erasure searches up to searchObjects objects, or about searchBytes, before it replaces those that have its records.
const searchObjects, searchBytes = 256, 1 << 30

// objectErasure is how far the leader of a tiered partition has got with an erasure.
type objectErasure struct {
	number, next int64
	planned      []tier.Erasure // for the objects from next on
	busy         bool           // it waits for its turn, or has it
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

// erase queues a partition that has objects to search or to replace. Uploads wait meanwhile, because each would void the other.
func (t *tiering) erase(q *tiered) {
	if q.erasure.busy || t.nextToErase(q, q.Eraser().Pending()) == nil {
		return
	}
	q.erasure.busy = true
	t.unerased = append(t.unerased, q)
	t.startErasures()
}

func (t *tiering) startErasures() {
	for len(t.unerased) > 0 && t.erasing < maxReaders {
		q := t.unerased[0]
		t.unerased = t.unerased[1:]
		q.erasure.busy = false
		t.takeErasureTurn(q)
	}
}

// nextToErase returns the next objects that may have records to erase, and ends the pass if there are none. Afterwards, the
// first plan, if there is any, is that of the first object, and changes it.
func (t *tiering) nextToErase(q *tiered, eraser *record.Eraser) (objects []tier.Stored) {
	e, image := &q.erasure, t.replicas.Image()
	if eraser == nil || q.erasedTo >= eraser.Number || image.Ledger().Number < eraser.Number {
		return nil
	}
	if e.next == 0 && len(e.planned) == 0 {
		e.number = eraser.Number // a later erasure gets a pass of its own
	}
	var bytes int64
	for o, ok := image.ObjectAt(q.ID(), e.next); ok && o.Base < eraser.End; o, ok = image.ObjectAt(q.ID(), o.End) {
		if !eraser.Touches(o.Base, o.End) || len(objects) == 0 && e.skip(o) {
			continue
		}
		objects = append(objects, tier.Stored{Partition: q.ID(), Object: o})
		bytes += o.Size
		if len(e.planned) > 0 || len(objects) == searchObjects || bytes >= searchBytes {
			break
		}
	}
	if objects == nil {
		q.erasedTo, q.erasure = e.number, objectErasure{}
	}
	return objects
}

// skip passes the next object if the search has found nothing in it. It drops the plans that the list has outdated.
func (e *objectErasure) skip(o metadata.Object) bool {
	for len(e.planned) > 0 && e.planned[0].Old.Object != o {
		e.planned = e.planned[1:]
	}
	if len(e.planned) == 0 || e.planned[0].Changes {
		return false
	}
	e.next, e.planned = o.End, e.planned[1:]
	return true
}

// takeErasureTurn searches the next objects of a partition, or replaces one.
func (t *tiering) takeErasureTurn(q *tiered) {
	e, eraser := &q.erasure, q.Eraser().Pending()
	objects := t.nextToErase(q, eraser)
	if objects == nil || q.CheckLeader(-1) != kafka.None {
		return
	}
	change := q.NextChange(q.State().LeaderEpoch)
	change.Claim = t.replicas.Image().Archive().Claim
	if err := t.health.writable(change.Claim); err != nil || change.Cut != metadata.NoCut {
		e.err = err
		return
	}
	e.busy = true
	t.erasing++
	finish := func(err error) {
		t.erasing--
		if e.busy, e.err = false, err; err == nil {
			t.erase(q)
		}
		t.startErasures()
	}
	if len(e.planned) == 0 {
		t.searchObjects(e, objects, eraser, finish)
	} else {
		t.replaceObject(e, change, finish)
	}
}

func (t *tiering) searchObjects(e *objectErasure, objects []tier.Stored, eraser *record.Eraser, done func(error)) {
	if e.err != nil {
		objects = objects[:1] // each attempt would read ahead in vain
	}
	var planned []tier.Erasure
	// Unlike use, store names a directory that is not mounted, in which every object would be missing.
	t.store(func(h bucket.Home) (err error) {
		planned, err = tier.PlanErasures(h, objects, eraser)
		return err
	}, func(err error) {
		if e.planned = planned; len(planned) > 0 {
			err = nil // the next search begins with the object that has failed
		}
		done(err)
	})
}

func (t *tiering) replaceObject(e *objectErasure, change metadata.TierChange, done func(error)) {
	plan := e.planned[0]
	fresh := plan.Old.Object
	fresh.ID, fresh.Version = t.newObjectID(), change.Version
	change.Replace, change.Add = plan.Old.ID, &fresh
	failed := func(err error) {
		if bucket.IsPermanent(err) || errors.Is(err, bucket.ErrChanged) {
			e.planned = nil // a mended object can have other chunks under the same name
		}
		done(err)
	}
	t.store(func(h bucket.Home) (err error) {
		fresh, err = plan.Store(h, fresh)
		return err
	}, unlessFailed(failed, func() {
		t.stats.Copies.Count(fresh.Size, nil)
		t.change(wire.ChangeTier, change, t.then(unlessFailed(done, func() {
			e.next, e.planned = plan.Old.End, e.planned[1:]
			done(nil)
		})))
	}))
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
