package archive

// This file finds lost tiered objects while the leader still has their records, and uploads them again.
//
// The sweep lists the bucket anyway, and tells the leaders which objects it has not seen. A leader also checks each object
// just before it deletes the segments, because the next sweep would be too late. A check reads only the index.

import (
	"cmp"
	"errors"
	"slices"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// maxChecks is how many objects a node checks or uploads again at once.
	maxChecks = 8
	// maxUnseen limits the objects of a partition that one sweep reports.
	maxUnseen = 100
)

// unseen is the body of CheckObjects.
type unseen struct {
	Partition metadata.PartitionID
	Objects   []metadata.Object
}

// findUnseen lists the partitions again of which the sweep has counted too few objects.
func (w *sweep) findUnseen(h bucket.Home) error {
	for t := range w.image.Topics {
		for _, p := range t.Partitions {
			id := metadata.PartitionID{Topic: t.ID, Partition: p.Number}
			if w.census.counts[id].listed >= w.image.Tier(id).Objects {
				continue
			}
			seen, u := map[uint64]bool{}, unseen{Partition: id}
			err := h.Walk(tier.PartitionDirectory(id), func(name string) bool {
				_, o, _ := tier.ParseName(name)
				seen[o.ID] = true
				return true
			})
			if err != nil {
				return err
			}
			w.image.Objects(id, 0, func(o metadata.Object) bool {
				if !seen[o.ID] {
					u.Objects = append(u.Objects, o)
				}
				return true
			})
			slices.Reverse(u.Objects) // the leader is most likely to have the newest
			u.Objects = u.Objects[:min(len(u.Objects), maxUnseen)]
			w.unseen = append(w.unseen, u)
		}
	}
	return nil
}

func (w *sweep) reportUnseen() {
	for _, u := range w.unseen {
		if p := w.Image().TopicByID(u.Partition.Topic).Partition(u.Partition.Partition); p != nil && p.Leader != kafka.NoNode {
			route.Ask(w.Nodes, p.Leader, wire.CheckObjects, u, func(struct{}, error) {}) // the next sweep tries again
		}
	}
}

// checks are the objects that a leader has to check.
type checks struct {
	queue, failed []*check // the next pass repeats those that have failed
	pending       map[uint64]bool
	running       int
}

type check struct {
	q      *tiered
	object metadata.Object
	blocks bool // the partition's uploads wait for it, because each would void the commit of the other
}

func (t *tiering) serveCheck(u unseen, answer func(struct{}, error)) {
	t.do(func() {
		if q := t.partitions[t.replicas.TopicByID(u.Partition.Topic).Partition(u.Partition.Partition)]; q != nil {
			for _, o := range u.Objects {
				t.check(q, o)
			}
		}
		answer(struct{}{}, nil)
	})
}

// checkedRelease returns how far the objects before an offset are known to be there, and checks the next one.
func (t *tiering) checkedRelease(q *tiered, plan plan, wanted int64) int64 {
	if q.checkedTo > plan.list.End { // the list was cut back
		q.checkedTo = 0
	}
	limit := max(q.checkedTo, plan.list.Start, plan.log.LogStart())
	if o, ok := t.replicas.Image().ObjectAt(q.ID(), limit); ok && wanted > limit {
		t.check(q, o)
	}
	return min(wanted, limit)
}

func (t *tiering) check(q *tiered, o metadata.Object) {
	if c := &t.checks; !c.pending[o.ID] {
		c.pending[o.ID] = true
		c.queue = append(c.queue, &check{q: q, object: o})
		t.startChecks()
	}
}

func (t *tiering) repeatChecks() {
	c := &t.checks
	c.queue, c.failed = append(c.queue, c.failed...), nil
	t.startChecks()
}

func (t *tiering) startChecks() {
	for all := &t.checks; len(all.queue) > 0 && all.running < maxChecks; {
		c := all.queue[0]
		all.queue = all.queue[1:]
		if c.q.CheckLeader(-1) != kafka.None || !isListed(t.replicas.Image(), c.q.ID(), c.object) {
			t.dropCheck(c)
			continue
		}
		all.running++
		t.readIndex(c)
	}
}

func (t *tiering) dropCheck(c *check) {
	if delete(t.checks.pending, c.object.ID); c.blocks {
		c.q.mending--
	}
}

func (t *tiering) endCheck(c *check, err error) {
	if t.checks.running--; err != nil {
		t.checks.failed = append(t.checks.failed, c)
	} else {
		t.dropCheck(c)
	}
	t.startChecks()
}

func (t *tiering) readIndex(c *check) {
	o := c.object
	name, index := tier.Name(c.q.ID(), o), span{o.Size - o.IndexSize, o.IndexSize}
	t.readPart(name, index, func(err error) {
		switch {
		case bucket.IsPermanent(err) && c.hasRecords(t.replicas.Image()):
			t.mend(c, err)
		case bucket.IsPermanent(err):
			t.Controller.Barrier(func(upToDate bool) { // the object may have expired
				if upToDate && isListed(t.Image(), c.q.ID(), o) {
					t.health.downloaded(name, index, err)
				}
				t.do(func() { t.endCheck(c, nil) })
			})
		default:
			t.health.downloaded(name, index, err)
			if t.endCheck(c, err); err == nil {
				t.passed(c)
			}
		}
	})
}

func (t *tiering) readPart(name string, part span, done func(error)) {
	t.use(func(h bucket.Home) error {
		return t.surely(h, func() error {
			_, err := h.ReadAt(name, part.position, make([]byte, part.size))
			return err
		})
	}, func(err error) {
		t.stats.Fetches.Count(part.size, err)
		done(err)
	})
}

// passed lets the release go on, if it waits for this object.
func (t *tiering) passed(c *check) {
	q, image := c.q, t.replicas.Image()
	if q.CheckLeader(-1) != kafka.None {
		return
	}
	next, _ := image.ObjectAt(q.ID(), max(q.checkedTo, image.Tier(q.ID()).Start, q.Log().LogStart()))
	if next.ID == c.object.ID {
		q.checkedTo = next.End
		t.advance(q)
	}
}

// hasRecords reports whether the local log has all records of the object that have not expired.
func (c *check) hasRecords(image *metadata.Image) bool {
	q, o := c.q, c.object
	if q.CheckLeader(-1) != kafka.None {
		return false
	}
	log := q.Log()
	return log.LogStart() <= max(o.Base, image.Tier(q.ID()).Start) && log.End() >= o.End && log.EpochAt(o.End-1) == o.LastEpoch
}

var errNotYet = errors.New("the partition is not ready for an upload")

// mend uploads a lost object again. That keeps its name, which earlier moments of the backup list, unless this replica has
// other segments than the one that first uploaded it.
func (t *tiering) mend(c *check, lost error) {
	q, old, log := c.q, c.object, c.q.Log()
	if !c.blocks {
		c.blocks = true
		q.mending++
	}
	change := q.NextChange(q.State().LeaderEpoch)
	fresh := metadata.Object{Base: max(old.Base, log.LogStart()), End: old.End, Version: change.Version, ID: t.newObjectID(), Uploaded: old.Uploaded}
	change.Claim, change.Replace, change.Add = t.Image().Archive().Claim, old.ID, &fresh
	if q.Eraser().Erasing() || q.LastStableOffset() < old.End || change.Cut != metadata.NoCut {
		t.endCheck(c, errNotYet)
		return
	}
	finish := func(err error) {
		if err == nil {
			t.stats.Mended.Add(1)
			t.health.change(func() { delete(t.health.damaged, tier.Name(q.ID(), old)) })
			t.Logger.Warn("uploaded a lost object again", "partition", q.TopicPartition.String(), "error", lost)
		}
		t.endCheck(c, err)
	}
	t.store(func(h bucket.Home) (err error) {
		fresh, err = tier.Rebuild(h, log, old, fresh)
		return err
	}, func(err error) {
		t.stats.Copies.Count(fresh.Size, err)
		if t.health.note(writing, err); err != nil || fresh.ID == old.ID {
			finish(err)
			return
		}
		t.change(wire.ChangeTier, change, t.then(unlessFailed(finish, func() {
			t.dropEarlierMoments()
			finish(nil)
		})))
	})
}

// dropEarlierMoments stops calling the moments restorable that list an object which has been replaced after its loss.
func (t *tiering) dropEarlierMoments() {
	if a := t.Image().Archive(); a.Running && t.health.writable(a.Claim) == nil {
		a.Oldest, a.Newest = 0, 0
		t.changeArchive(a, func(err error) {
			if errors.Is(err, kafka.InvalidUpdateVersion) { // a step has come first
				t.after(minPause, t.dropEarlierMoments)
			}
		})
	}
}

// rereadDamage reads the damaged parts again, because the operator may have put their objects back.
func (t *tiering) rereadDamage() {
	if t.rereading > 0 {
		return
	}
	for _, d := range t.health.listedDamage(t.Image()) {
		t.rereading++
		t.readPart(d.name, d.span, func(err error) {
			t.rereading--
			t.health.downloaded(d.name, d.span, err)
		})
	}
}

// firstDamage describes an object that this node cannot read, or returns "".
func (e *env) firstDamage() (text string) {
	for _, d := range e.health.listedDamage(e.Image()) {
		text = cmp.Or(text, d.text)
	}
	return text
}
