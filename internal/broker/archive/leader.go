package archive

import (
	"cmp"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/broker/inventory"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
)

const (
	// copyTime is how long a step starts new packs. The next step goes on from there.
	copyTime = 20 * time.Second
	// holdTime is how long compaction waits for a backup that makes no progress.
	holdTime = 5 * time.Minute
)

// leader is a node's part in the steps of the backup. Packs have their own loop, so that the disk never extends a pause.
type leader struct {
	worker
	packing worker

	step    backup.Number
	marks   []replica.Watermark
	stamps  map[metadata.PartitionID]stamp
	copying atomic.Bool
	failing bool // the last copy has failed
}

// stamp is a random number that stands for one version of one log.
type stamp struct {
	log        *storage.Log
	generation uint64
	value      uint64
}

type pauseRequest struct {
	Step  backup.Number
	Limit time.Duration
}

// report answers ReleaseWatermarks.
type report struct {
	Early bool // the node has released itself
	Marks []mark
	// Settings is the result of inventory.Chosen. Earlier versions leave it out.
	Settings map[string]string
	Damage   string `json:",omitempty"` // about a tiered object that the node cannot read
}

// mark is a replica.Watermark.
type mark struct {
	ID                  metadata.PartitionID
	Epoch               int32
	Start, End, Written int64
	Size                int64 // of the local log
}

type copyRequest struct {
	Step    backup.Number
	Tasks   []backup.Task // renewals come last
	Renewal time.Duration // how long they may be worked on
}

type copied struct {
	Tasks []backup.Task
	Packs []backup.Pack
}

var (
	errBusy      = errors.New("it is still waiting for the bucket")
	errOtherStep = errors.New("it has restarted, or another controller has begun a step")
)

// check answers with the last step that the node has seen, which may be that of a controller whose clock is ahead.
func (l *leader) check(claim string, answer func(backup.Number, error)) {
	err := l.health.writable(claim)
	if err == nil && l.copying.Load() {
		err = errBusy
	}
	l.loop.Do(func() { answer(l.step, err) })
}

func (l *leader) pause(r pauseRequest, answer func(struct{}, error)) {
	l.loop.Do(func() {
		l.replicas.Resume()
		l.step, l.marks = r.Step, l.replicas.Pause(min(r.Limit, maxPause))
		answer(struct{}{}, nil)
	})
}

func (l *leader) release(step backup.Number, answer func(report, error)) {
	l.loop.Do(func() {
		if step != l.step {
			answer(report{}, errOtherStep)
			return
		}
		r, stamps := report{Early: !l.replicas.Resume(), Damage: l.firstDamage()}, map[metadata.PartitionID]stamp{}
		for _, m := range l.marks {
			id := m.Partition.ID()
			if stamps[id] = l.stamps[id]; stamps[id].log != m.Log || stamps[id].generation != m.Generation {
				stamps[id] = stamp{m.Log, m.Generation, l.Runtime.Rand().Uint64() | 1}
			}
			r.Marks = append(r.Marks, mark{id, m.Epoch, m.Start, m.End, m.Written, m.Log.Size()})
		}
		l.stamps, r.Settings = stamps, inventory.Chosen(l.Configs())
		answer(r, nil)
	})
}

func (l *leader) copy(r copyRequest, answer func(copied, error)) {
	l.loop.Do(func() {
		unknown := func(t backup.Task) bool { return l.stamps[t.Partition].log == nil }
		if r.Step != l.step || slices.ContainsFunc(r.Tasks, unknown) || l.copying.Swap(true) {
			answer(copied{}, errOtherStep)
			return
		}
		for i := range r.Tasks {
			t, s := &r.Tasks[i], l.stamps[r.Tasks[i].Partition]
			t.Log, t.Generation, t.Stamp = s.log, s.generation, s.value
		}
		if !l.failing {
			l.holdCompaction(r.Tasks)
		}
		marks := l.marks
		c := &copier{worker: l.packing, packer: backup.Packer{Step: r.Step, Tasks: r.Tasks}, began: l.Runtime.Now(), renewal: r.Renewal}
		c.window.share = l.Bucket.Budget.Share()
		c.done = l.then(func(err error) {
			l.failing = err != nil
			l.copying.Store(false)
			if slices.ContainsFunc(marks, func(m replica.Watermark) bool {
				return m.Partition.HighWatermark() < m.End || m.Log.EpochAt(m.End-1) > m.Epoch
			}) {
				err = errors.New("an unclean election has changed a log during the copy")
			}
			answer(copied{c.packer.Tasks, c.packer.Packs}, err)
		})
		c.do(c.fill)
	})
}

// holdCompaction keeps compaction behind the runs, and away from the logs of runs that have not caught up.
func (l *leader) holdCompaction(tasks []backup.Task) {
	limits := map[metadata.PartitionID]int64{}
	for _, t := range tasks {
		if t.Renewal && t.Run.ID == 0 {
			continue // it may have to wait for the others
		}
		if limits[t.Partition] = t.Run.End; t.Run.Stamp != 0 {
			limits[t.Partition] = 0
		}
	}
	for _, m := range l.marks {
		limit, ok := limits[m.Partition.ID()]
		if !ok {
			limit = m.End
		}
		m.Partition.HoldCompaction(limit, l.Runtime.Now().Add(holdTime))
	}
}

// copier stores the packs of one step.
type copier struct {
	worker
	packer          backup.Packer
	began, renewing time.Time
	renewal         time.Duration
	done            func(error)

	window packWindow
	spare  []byte
	err    error
}

func (c *copier) fill() {
	for t := c.packer.Remaining(); t != nil && c.err == nil; t = c.packer.Remaining() {
		if !c.window.begin() {
			break
		}
		now := c.Runtime.Now()
		if t.Renewal {
			c.renewing = cmp.Or(c.renewing, now)
		}
		if len(c.packer.Packs) > 0 && (now.Sub(c.began) > copyTime || t.Renewal && now.Sub(c.renewing) > c.renewal) {
			c.window.end()
			break
		}
		name, data := c.packer.Fill(c.spare, c.Runtime.Rand().Uint64())
		if c.spare = nil; name == "" {
			c.window.end()
			continue
		}
		c.storePack(name, data, func(err error) {
			c.stats.Backups.Count(int64(len(data)), err)
			c.health.note(writing, err)
			c.window.end()
			c.spare, c.err = data, cmp.Or(c.err, err)
			c.fill()
		})
	}
	if c.window.uploads == 0 {
		c.done(c.err)
	}
}

func (c *copier) storePack(name string, data []byte, done func(error)) {
	var sealed []byte
	var listed time.Time
	write := func(h bucket.Home) error {
		listed = c.Runtime.Now()
		if sealed == nil {
			sealed = h.Key.Seal(name, 0, data)
		}
		return h.WriteSealed(name, sealed)
	}
	wanted := func() bool { return c.err == nil && c.Image().Archive().Running }
	attempt := func(done func(error)) {
		began := c.Runtime.Now()
		c.store(write, unlessFailed(done, func() {
			c.window.adapt(listed.Sub(began).Abs(), c.Runtime.Now().Sub(began).Abs())
			done(nil)
		}))
	}
	c.persist(wanted, attempt, done)
}
