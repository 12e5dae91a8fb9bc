package trash

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// A node copies maxCopiers partitions at a time, each with up to maxUncommitted reads that its followers have not confirmed.
	maxCopiers     = 4
	maxUncommitted = 8
	commitTime     = 3 * time.Second
	// A read from the bucket takes up to maxAhead bytes from the budget, and spans up to maxAheadObjects.
	maxAhead, maxAheadObjects = 60 << 20, 256
)

// order tells the leaders of a topic that is being restored to go on.
type order struct {
	Entry string
	Topic kafka.TopicID
	// Settled is set once the metadata has the outcomes of all transactions that were open when the entry's topic was deleted.
	Settled bool
}

// copied is how far a leader is with a partition.
type copied struct {
	Partition int32
	Epoch     int32
	End       int64
	Done      bool
	Unknown   int    `json:",omitempty"` // the transactions that it has aborted because their outcome is not known
	Expired   int64  `json:",omitempty"` // the first offsets, which are older than the topic's retention
	Unsettled bool   `json:",omitempty"` // it waits for order.Settled
	Problem   string `json:",omitempty"`
	Lost      bool   `json:",omitempty"` // the problem is that an object is missing or damaged
}

// copier fills the partitions that this node leads in the topics that are being restored. Its state belongs to its loop.
type copier struct {
	*Options
	loop    loop.Loop
	tasks   *loop.Group
	copies  map[metadata.PartitionID]*partitionCopy
	queue   []*partitionCopy
	running int
}

// partitionCopy is the work on a partition in one leader epoch. A later leader starts afresh from what its log has.
type partitionCopy struct {
	*Options
	copied
	target  *replica.Partition
	entry   *metadata.TrashEntry
	source  metadata.TrashSource
	settled bool
	busy    bool // it is in the queue, or running
	search  search
}

func newCopier(o *Options) *copier {
	l := o.Runtime.Loop("trash copies")
	return &copier{Options: o, loop: l, tasks: loop.NewGroup(l), copies: map[metadata.PartitionID]*partitionCopy{}}
}

// follow takes up the work that is not done and not under way, and returns how far it is.
func (c *copier) follow(o order) (all []copied) {
	image := c.Image()
	for id := range c.copies { // any order
		if id.Topic != o.Topic && image.RestoreInto(id.Topic) == nil {
			delete(c.copies, id)
		}
	}
	e := image.RestoreInto(o.Topic)
	for n := 0; e != nil && n < len(e.Restore.Sources); n++ {
		p := c.Replicas.TopicByID(o.Topic).Partition(int32(n))
		if p == nil {
			continue
		}
		epoch := p.State().LeaderEpoch
		if p.CheckLeader(epoch) != kafka.None {
			continue
		}
		work := c.copies[p.ID()]
		if work == nil || work.Epoch != epoch {
			work = &partitionCopy{Options: c.Options, copied: copied{Partition: int32(n), Epoch: epoch}, target: p, entry: e,
				source: e.Restore.Sources[n]}
			c.copies[p.ID()] = work
		}
		work.settled, work.End = o.Settled, p.HighWatermark()
		if !work.Done && !work.busy {
			work.busy = true
			c.queue = append(c.queue, work)
		}
		all = append(all, work.copied)
	}
	for ; c.running < min(maxCopiers, len(c.queue)); c.running++ {
		c.tasks.Start(c.work)
	}
	return all
}

func (c *copier) work(t *loop.Task) {
	for len(c.queue) > 0 {
		work := c.queue[0]
		c.queue = c.queue[1:]
		err := work.run(t)
		work.busy, work.Done, work.Problem = false, err == nil, ""
		work.Unsettled, work.Lost = errors.Is(err, errUnsettled), bucket.IsPermanent(err)
		if err != nil {
			work.Problem = err.Error()
		}
	}
	c.running--
}

// run does what is left to do for a partition.
func (c *partitionCopy) run(t *loop.Task) error {
	if err := c.copyBatches(t); err != nil {
		return err
	}
	if c.target.Log().End() < c.source.To { // compaction has removed the last batches, or there are none
		if err := c.target.Import(c.Epoch, 0, []record.Batch{record.EmptyBatch(c.source.To - 1)}); err != nil {
			return err
		}
	}
	if err := c.endTransactions(t); err != nil {
		return err
	}
	if err := c.awaitCommit(t, c.target.Log().End()); err != nil {
		return err
	}
	if err := c.setStart(t); err != nil {
		return err
	}
	return c.countExpired()
}

func (c *partitionCopy) countExpired() error {
	retention := c.target.Settings().Storage.Retention()
	if retention.Ms < 0 || retention.FromArrival || c.source.From >= c.source.To {
		return nil
	}
	young, code := c.target.OffsetFor(max(c.stamp()-retention.Ms, 0), c.Epoch, false)
	if code != kafka.None {
		return fmt.Errorf("the age of its records is not known yet: %w", code)
	}
	if young.Offset < 0 {
		young.Offset = c.source.To
	}
	c.Expired = min(young.Offset, c.source.To) - c.source.From
	return nil
}

func (c *partitionCopy) setStart(t *loop.Task) error {
	if c.source.From == 0 {
		return nil
	}
	return t.Try(func(done func(error)) {
		trim := &replica.Deletion{Partition: c.target, Offset: c.source.From, Done: func(_ int64, code kafka.ErrorCode) {
			if code != kafka.None {
				done(fmt.Errorf("its start cannot be set: %w", code))
				return
			}
			done(nil)
		}}
		c.Replicas.DeleteRecords([]*replica.Deletion{trim}, commitTime)
	})
}

func (c *partitionCopy) copyBatches(t *loop.Task) error {
	var uncommitted []int64 // the ends of the last imports
	if err := c.awaitCommit(t, c.target.Log().End()); err != nil {
		return err
	}
	ahead := readAhead{share: c.Archive.Budget().Share()}
	defer ahead.share.Release(maxAhead)
	for at := max(c.target.Log().End(), c.source.From); at < c.source.To; {
		// The entry would give way at 1/50, and that would end the restore.
		if total, free, err := c.target.Log().Directory().Usage(); err == nil && free < total/(floorShare+5) {
			return errors.New("the disk of its leader is nearly full")
		}
		batches, next, err := c.read(t, &ahead, at)
		if err == nil {
			batches, err = prepare(batches, min(next, c.source.To), c.source.To)
		}
		if err == nil {
			detachUnwitnessed(batches, c.source)
			err = c.target.Import(c.Epoch, 0, batches)
		}
		if uncommitted = append(uncommitted, c.target.Log().End()); err == nil && len(uncommitted) > maxUncommitted {
			err, uncommitted = c.awaitCommit(t, uncommitted[0]), uncommitted[1:]
		}
		if err != nil {
			return err
		}
		at, c.Problem = next, ""
	}
	return nil
}

// prepare drops the batches from the offset next on, cuts the one that reaches past the end, and makes the producers foreign.
func prepare(batches []record.Batch, next, end int64) (_ []record.Batch, err error) {
	batches = slices.DeleteFunc(batches, func(b record.Batch) bool { return b.BaseOffset() >= next })
	for i, b := range batches {
		if id := b.Producer().ID; id >= 0 {
			b.SetProducerID(id | storage.ForeignProducers)
		}
		if b.LastOffset() >= end {
			if batches[i], err = b.Before(end); err != nil {
				return nil, err
			}
		}
	}
	return batches, nil
}

// readAhead has the batches that a copy has downloaded and not imported.
type readAhead struct {
	share   *bucket.Share
	batches []record.Batch
	end     int64
}

// take returns about readBytes of the batches, and the offset after them.
func (a *readAhead) take() (batches []record.Batch, next int64) {
	n := 0
	for bytes := 0; n < len(a.batches) && bytes < readBytes; n++ {
		bytes += len(a.batches[n])
	}
	batches, a.batches = a.batches[:n], a.batches[n:]
	if len(a.batches) > 0 {
		return batches, batches[n-1].LastOffset() + 1
	}
	a.batches = nil
	a.share.Release(maxAhead)
	return batches, a.end
}

// read returns the entry's next batches, which begin at an offset, and the offset after them.
func (c *partitionCopy) read(t *loop.Task, ahead *readAhead, from int64) (batches []record.Batch, next int64, err error) {
	if len(ahead.batches) == 0 {
		if _, ok := objectAt(c.entry, c.Partition, from); !ok || from >= c.source.Local {
			return c.readNode(t, c.source.Node, c.entry.ID, from)
		}
		for range maxAhead / readBytes {
			ahead.share.Take(readBytes)
		}
		extra := ahead.share.Held()
		ahead.batches, ahead.end, err = c.readObjects(t, c.objectsFrom(from, extra), from, readBytes+extra)
	}
	batches, next = ahead.take()
	return batches, next, err
}

// objectsFrom returns the object at an offset, and about extra bytes of those that continue it.
func (c *partitionCopy) objectsFrom(from, extra int64) (objects []tier.Stored) {
	for from < min(c.source.Local, c.source.To) && len(objects) < maxAheadObjects {
		o, ok := objectAt(c.entry, c.Partition, from)
		if !ok {
			break
		}
		if len(objects) > 0 {
			extra -= o.Size
		}
		objects = append(objects, tier.Stored{Partition: c.original(), Object: o})
		if from = o.End; extra <= 0 {
			break
		}
	}
	return objects
}

func (c *partitionCopy) original() metadata.PartitionID {
	return metadata.PartitionID{Topic: c.entry.TopicID, Partition: c.Partition}
}

func objectAt(e *metadata.TrashEntry, partition int32, offset int64) (o metadata.Object, ok bool) {
	if int(partition) >= len(e.Partitions) {
		return o, false
	}
	objects := e.Partitions[partition].Objects
	at, _ := slices.BinarySearchFunc(objects, offset+1, func(o metadata.Object, end int64) int { return cmp.Compare(o.End, end) })
	if at == len(objects) || objects[at].Base > offset {
		return o, false
	}
	return objects[at], true
}

// readObjects returns about maxBytes of consecutive objects from an offset on, and the offset after them.
func (c *partitionCopy) readObjects(t *loop.Task, objects []tier.Stored, from, maxBytes int64) (all []record.Batch, next int64, _ error) {
	chunks, err := loop.Await(t, func(done func([]tier.Chunk, error)) { c.Archive.ReadObjects(objects, from, maxBytes, done) })
	if err != nil {
		return nil, from, fmt.Errorf("the bucket: %w", err)
	}
	next = from
	for _, chunk := range chunks {
		batches, err := replica.CheckedBatches(chunk.Batches)
		if err != nil {
			return nil, from, err
		}
		isOutside := func(b record.Batch) bool { return b.LastOffset() < next || b.BaseOffset() >= chunk.End() }
		all = append(all, slices.DeleteFunc(batches, isOutside)...)
		next = max(next, chunk.End())
	}
	return all, next, nil
}

func (c *partitionCopy) readNode(t *loop.Task, node kafka.NodeID, entry string, from int64) ([]record.Batch, int64, error) {
	request := wire.NewServiceRequest(wire.ReadTrash, readRequest{Entry: entry, ID: c.original(), From: from})
	response, err := loop.Await(t, func(done func(kmsg.Response, error)) { c.Cluster.Send(node, request, done) })
	r, _ := response.(*wire.ServiceResponse)
	switch {
	case err != nil:
	case r.ErrorCode != 0:
		err = &kafka.Error{Code: kafka.ErrorCode(r.ErrorCode), Message: string(r.Body)}
	case len(r.Body) < 8:
		err = wire.ErrMalformed
	}
	if err != nil {
		return nil, from, fmt.Errorf("node %d: %w", node, err)
	}
	batches, err := replica.CheckedBatches(r.Body[8:])
	return batches, int64(binary.BigEndian.Uint64(r.Body)), err
}

func (c *partitionCopy) awaitCommit(t *loop.Task, end int64) error {
	for waited := time.Duration(0); ; {
		committed := c.target.HighWatermark() >= end
		if code := c.target.CheckLeader(c.Epoch); code != kafka.None {
			return code
		}
		if committed {
			return nil
		}
		if waited > commitTime {
			return errors.New("its other replicas do not confirm the records")
		}
		pause := time.Millisecond + waited/8
		t.Sleep(pause)
		waited += pause
	}
}
