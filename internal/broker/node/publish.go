package node

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// publisher applies committed metadata to the node's components, one delta at a time. Requests see a new metadata image
// only after this node's replicas have applied it, so that clients can use every topic that they can see.
type publisher struct {
	node  *Node
	loop  loop.Loop // begins to apply deltas, which can wait for a disk
	image atomic.Pointer[metadata.Image]
	// visible is image without the topics that clients do not see yet.
	visible atomic.Pointer[metadata.Image]
	// topicsVersion is the metadata offset at which topics or partitions were last created or deleted. It is never less
	// than 1.
	topicsVersion atomic.Int64
	changes       Changes

	mu        sync.Mutex
	queue     []*metadata.Delta // nil stands for a call of reconsider
	busy      bool
	busySince time.Time
	stopped   bool
	onIdle    func()
	waiting   []offsetWaiter

	// Only the goroutine that applies a delta uses the fields below.
	coordinators map[string]coordinator        // by internal topic
	led          map[kafka.TopicPartition]bool // partitions of internal topics that this node leads
	strayRemoved bool
}

// coordinator is the group, transaction or share coordinator. It serves the partitions of its internal topic that this
// node leads.
type coordinator interface {
	Elect(partition int32, epoch int32, log statemachine.Log)
	Resign(partition int32)
	// TopicsDeleted is called with the names of deleted topics, so that the coordinator can remove everything that
	// refers to them.
	TopicsDeleted(names ...string)
}

// offsetWaiter is a function to call when the node has applied the metadata up to an offset.
type offsetWaiter struct {
	offset int64
	f      func()
}

func newPublisher(n *Node) *publisher {
	p := &publisher{node: n, loop: n.o.Runtime.Loop("publisher"), led: map[kafka.TopicPartition]bool{}}
	p.image.Store(metadata.Empty())
	p.visible.Store(metadata.Empty())
	p.topicsVersion.Store(1)
	return p
}

// Image returns the newest metadata that the replicas have applied.
func (p *publisher) Image() *metadata.Image { return p.image.Load() }

// publish queues a delta. It must not block, because it is called on the metadata quorum's loop.
func (p *publisher) publish(delta *metadata.Delta) {
	p.mu.Lock()
	p.queue = append(p.queue, delta)
	start := !p.busy && !p.stopped
	if start {
		p.busy, p.busySince = true, p.node.o.Runtime.Now()
	}
	p.mu.Unlock()
	if start {
		p.loop.Do(p.next)
	}
}

// reconsider queues an update of the topics' settings, which also depend on the other nodes.
func (p *publisher) reconsider() { p.publish(nil) }

// next applies the first delta in the queue.
func (p *publisher) next() {
	p.mu.Lock()
	if len(p.queue) == 0 || p.stopped {
		p.busy = false
		idle := p.onIdle
		p.mu.Unlock()
		if idle != nil {
			idle()
		}
		return
	}
	delta := p.queue[0]
	p.queue = p.queue[1:]
	p.mu.Unlock()
	if delta == nil {
		p.node.Replicas.Reconsider(p.node.topicSettings(p.Image()))
		if p.strayRemoved {
			p.node.Trash.Update()
		}
		p.loop.Do(p.next)
		return
	}
	image := delta.Image()
	p.node.applyCordon(image)
	p.node.Replicas.Apply(delta, p.node.topicSettings(image), func() { p.applied(delta, image) })
}

// applied is called when the replicas have applied a delta.
func (p *publisher) applied(delta *metadata.Delta, image *metadata.Image) {
	p.mu.Lock()
	stopped := p.stopped
	p.mu.Unlock()
	if stopped { // the replicas may not have opened all logs
		p.next()
		return
	}
	if p.strayRemoved { // earlier deltas are history that the node replays when it starts
		p.changes.count(p.node.id, delta)
	}
	p.removeStrays(image)
	if p.strayRemoved {
		p.node.API.ApplyLogConfigs(image)
	}
	hasEnded := func(e *metadata.TrashEntry) bool { return image.RestoreInto(e.Restore.TopicID) == nil }
	reveals := slices.ContainsFunc(p.Image().TrashRestores(), hasEnded)
	p.visible.Store(image.WithoutTrashRestores())
	p.image.Store(image)
	p.node.topicUse.applied(image)
	p.node.Agreement.Update(image)
	p.node.Links.Update()
	p.node.Erasures.Update()
	p.node.keyChecks.Update()
	if p.strayRemoved {
		p.node.Trash.Update()
	}
	created := func(u metadata.PartitionUpdate) bool { return u.Old == nil }
	if len(delta.TopicsDeleted()) > 0 || slices.ContainsFunc(delta.PartitionsChanged(), created) || reveals {
		p.topicsVersion.Store(max(image.Offset(), 1))
	}
	withdraws := delta.UsersChanged() || slices.ContainsFunc(delta.ConfigsChanged(), metadata.Resource.IsWithdrawal)
	if withdraws && p.node.o.CredentialsChanged != nil {
		p.node.o.CredentialsChanged()
	}
	p.elect(delta)
	var names []string
	for _, t := range delta.TopicsDeleted() {
		names = append(names, t.Name)
	}
	for _, topic := range slices.Sorted(maps.Keys(p.coordinators)) {
		p.coordinators[topic].TopicsDeleted(names...)
	}
	p.mu.Lock()
	var ready []offsetWaiter
	kept := p.waiting[:0]
	for _, w := range p.waiting {
		if w.offset <= image.Offset() {
			ready = append(ready, w)
		} else {
			kept = append(kept, w)
		}
	}
	p.waiting = kept
	p.mu.Unlock()
	for _, w := range ready {
		w.f()
	}
	p.next()
}

// removeStrays removes the logs of partitions that no longer belong to this node. It does so only once, on the first
// image that contains this process's broker registration. An older image may lack partitions that were created later,
// and removeStrays would delete their logs.
func (p *publisher) removeStrays(image *metadata.Image) {
	broker := image.Broker(p.node.id)
	if p.strayRemoved || broker == nil || !p.node.lifecycle.isOwn(broker) {
		return
	}
	p.strayRemoved = true
	if err := p.node.Replicas.RemoveStrays(image); err != nil {
		p.node.logger.Warn("cannot remove or set aside logs that are not replicas of this node", "error", err)
	}
	p.node.loss.check(image, broker.Epoch)
}

// elect starts and stops coordinators when the leadership of internal topic partitions changes.
func (p *publisher) elect(delta *metadata.Delta) {
	for _, t := range delta.TopicsDeleted() {
		p.resignAll(t.Name)
	}
	for _, u := range delta.PartitionsChanged() {
		c := p.coordinators[u.Topic.Name]
		if c == nil {
			continue
		}
		tp := kafka.TopicPartition{Topic: u.Topic.Name, Partition: u.New.Number}
		replica := p.node.Replicas.TopicByID(u.Topic.ID).Partition(tp.Partition)
		if replica == nil || u.New.Leader != p.node.id {
			p.resign(tp)
			continue
		}
		if u.Old != nil && u.Old.Leader == u.New.Leader && u.Old.LeaderEpoch == u.New.LeaderEpoch && p.led[tp] {
			continue
		}
		p.led[tp] = true
		c.Elect(tp.Partition, u.New.LeaderEpoch, replica.MachineLog())
	}
}

func (p *publisher) resign(tp kafka.TopicPartition) {
	if p.led[tp] {
		delete(p.led, tp)
		p.coordinators[tp.Topic].Resign(tp.Partition)
	}
}

// resignAll stops the coordinators of a topic's partitions, or of all topics if topic is empty.
func (p *publisher) resignAll(topic string) {
	for _, tp := range slices.SortedFunc(maps.Keys(p.led), kafka.TopicPartition.Compare) {
		if topic == "" || topic == tp.Topic {
			p.resign(tp)
		}
	}
}

// committedOffset returns the offset of the last committed metadata batch. Raft may have committed empty entries of its
// own after that batch. No image ever has the offset of such an entry, so the result is capped at the offset of the
// newest image.
func (p *publisher) committedOffset() int64 {
	return min(p.node.quorum.Committed()-1, p.node.follower.Image().Offset())
}

// afterApplied runs f when the node has applied all metadata committed so far.
func (p *publisher) afterApplied(f func()) { p.afterOffset(p.committedOffset(), f) }

// afterOffset runs f when the node has applied the metadata up to an offset, which it may not have received yet. If
// the publisher stops before that, it runs f anyway, so that no caller waits forever.
func (p *publisher) afterOffset(offset int64, f func()) {
	p.mu.Lock()
	if offset <= p.image.Load().Offset() || p.stopped {
		p.mu.Unlock()
		f()
		return
	}
	p.waiting = append(p.waiting, offsetWaiter{offset, f})
	p.mu.Unlock()
}

// stop discards the deltas in the queue. It calls done when the replicas have finished the delta in progress.
func (p *publisher) stop(done func()) {
	p.mu.Lock()
	p.stopped = true
	waiting := p.waiting
	p.waiting = nil
	busy := p.busy
	if busy {
		p.onIdle = done
	}
	p.mu.Unlock()
	for _, w := range waiting {
		w.f()
	}
	if !busy {
		done()
	}
}
