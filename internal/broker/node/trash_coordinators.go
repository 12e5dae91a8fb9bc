package node

// The coordinators keep what a restore from the trash needs of them: the groups' positions, and the outcomes of the
// transactions that were open in a deleted topic. This file shows them the trash, and answers the restore's calls.

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/broker/group"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/broker/txn"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// deletedTopics finds the trash's deleted topics by name. Its methods may be called from any goroutine. Unlike groupTopics,
// it also sees the topics that are being restored.
type deletedTopics struct {
	node     *Node
	building sync.Mutex
	latest   atomic.Pointer[deletedIndex]
}

// deletedIndex has the deleted topics of one image. It is immutable.
type deletedIndex struct {
	image  *metadata.Image
	byName map[string][]kafka.TopicID // the oldest first
	// seen has the offset of the first image in which an index found the topic. That is not before its deletion.
	seen map[kafka.TopicID]int64
}

var nothingDeleted deletedIndex

func (t *deletedTopics) index() *deletedIndex {
	image := t.node.publisher.Image()
	if image.TrashCount() == 0 {
		if t.latest.Load() != nil {
			t.latest.Store(nil) // releases its image
		}
		return &nothingDeleted
	}
	if x := t.latest.Load(); x != nil && x.image == image {
		return x
	}
	t.building.Lock()
	defer t.building.Unlock()
	old, image := t.latest.Load(), t.node.publisher.Image()
	if old == nil {
		old = &nothingDeleted
	}
	if old.image == image {
		return old
	}
	x := &deletedIndex{image: image, byName: map[string][]kafka.TopicID{}, seen: map[kafka.TopicID]int64{}}
	for _, e := range image.TrashEntries() {
		if e.Cause != wire.TopicDeleted || e.Gone != "" {
			continue
		}
		x.byName[e.Topic] = append(x.byName[e.Topic], e.TopicID)
		x.seen[e.TopicID] = image.Offset()
		if seen, ok := old.seen[e.TopicID]; ok {
			x.seen[e.TopicID] = seen
		}
	}
	t.latest.Store(x)
	return x
}

func (t *deletedTopics) namesakes(name string) group.Namesakes {
	x := t.index()
	all := group.Namesakes{Trashed: x.byName[name]}
	if len(all.Trashed) == 0 {
		return all
	}
	if current := x.image.Topic(name); current != nil {
		all.Current = current.ID
		e := x.image.RestoreInto(current.ID)
		all.Succeeded = e != nil && e.Topic == name && x.image.WasSucceeded(e.ID)
	}
	return all
}

// kept returns the name of a topic that exists or is in the trash.
func (t *deletedTopics) kept(id kafka.TopicID) (name string, ok bool) {
	image := t.node.publisher.Image()
	if topic := image.TopicByID(id); topic != nil {
		return topic.Name, true
	}
	if e := image.TrashedTopic(id); e != nil {
		return e.Topic, true
	}
	return "", false
}

// allTopics implements sharestate.Topics. A topic gets its states while clients do not see it yet.
type allTopics struct{ publisher *publisher }

func (a allTopics) PartitionCount(topic string) int32 {
	if t := a.publisher.Image().Topic(topic); t != nil {
		return int32(len(t.Partitions))
	}
	return 0
}

func (a allTopics) NameOf(id kafka.TopicID) (string, bool) {
	if t := a.publisher.Image().TopicByID(id); t != nil {
		return t.Name, true
	}
	return "", false
}

// transactionTrash implements txn.Trash.
type transactionTrash struct {
	coordinatorCluster
	deleted *deletedTopics
}

func (t transactionTrash) Version() int64 {
	if x := t.deleted.index(); len(x.byName) > 0 {
		return x.image.Offset()
	}
	return 0
}

func (t transactionTrash) Awaiting(topic string, version, producer int64) (entries []string) {
	x := t.deleted.index()
	for _, id := range x.byName[topic] {
		if x.seen[id] <= version {
			continue
		}
		e := x.image.TrashedTopic(id)
		if _, known := x.image.TrashOutcome(e.ID, producer); !known {
			entries = append(entries, e.ID)
		}
	}
	return entries
}

func (t transactionTrash) Note(o txn.Outcome, done func(error)) {
	t.node.Trash.AwaitDeletions(o.Entries, func(fenced []kafka.NodeID, err error) {
		if err != nil {
			done(err)
			return
		}
		o.Fenced = fenced
		route.Relay(t.coordinatorCluster, wire.NoteOutcomes, o, func(_ struct{}, err error) { done(err) })
	})
}

// maxOutcomes limits the outcomes in one entry, because all nodes keep them in memory.
const maxOutcomes = 10_000

func outcomesAreFull(image *metadata.Image, entry string) bool {
	count := -1 // one config is the entry itself
	for range image.Configs(metadata.TrashResource, entry).All {
		count++
	}
	return count >= maxOutcomes
}

func (n *Node) handleTrashCoordinators(calls route.Calls) {
	route.Handle(calls, wire.NoteOutcomes, n.noteOutcome)
	route.Handle(calls, wire.CheckTransactions, n.checkTransactions)
	route.Handle(calls, wire.RestorePositions, n.restorePositions)
}

// noteOutcome stores the first outcome of a producer in each entry that is still there.
func (n *Node) noteOutcome(o txn.Outcome, answer func(struct{}, error)) {
	n.Controller.Edit(func(e *controller.Editor) error {
		image := e.Image()
		for _, id := range o.Entries {
			entry := image.TrashEntry(id)
			_, known := image.TrashOutcome(id, o.Producer)
			if entry == nil || entry.Gone != "" || known || outcomesAreFull(image, id) {
				continue
			}
			e.Add(metadata.TrashOutcomeRecord(id, o.Producer, o.Committed))
			for _, node := range o.Fenced {
				if o.Committed && !image.WasFencedAtCommit(id, node) {
					e.Add(metadata.FencedAtCommitRecord(id, node))
				}
			}
		}
		return nil
	}, func(_ int64, err error) { answer(struct{}{}, err) })
}

// withEntry calls f once the node has applied the metadata of a query, or else answers with an error.
func (n *Node) withEntry(q wire.PositionsQuery, answer func(wire.RestoredPositions, error), f func(*metadata.TrashEntry)) {
	n.publisher.afterOffset(q.Offset, func() {
		image := n.publisher.Image()
		e := image.TrashEntry(q.Entry)
		switch {
		case image.Offset() < q.Offset:
			answer(wire.RestoredPositions{}, kafka.Errorf(kafka.BrokerNotAvailable, "The node is stopping."))
		case e == nil:
			answer(wire.RestoredPositions{}, kafka.Errorf(kafka.InvalidRequest, "The trash has no entry %s.", q.Entry))
		default:
			f(e)
		}
	})
}

func (n *Node) checkTransactions(q wire.PositionsQuery, answer func(wire.RestoredPositions, error)) {
	n.withEntry(q, answer, func(e *metadata.TrashEntry) {
		n.Transactions.CheckTransactions(e.ID, func(result wire.RestoredPositions) {
			if outcomesAreFull(n.publisher.Image(), e.ID) {
				result.Notes = append(result.Notes, fmt.Sprintf(
					"More than %d transactions may have been open when the topic was deleted. The rest are restored as aborted.", maxOutcomes))
			}
			answer(result, nil)
		})
	})
}

func (n *Node) restorePositions(q wire.PositionsQuery, answer func(wire.RestoredPositions, error)) {
	n.withEntry(q, answer, func(e *metadata.TrashEntry) {
		if e.Cause != wire.TopicDeleted || !e.Restoring() || e.Restore.Topic != e.Topic {
			answer(wire.RestoredPositions{}, kafka.Errorf(kafka.InvalidRequest, "Positions return only to a deleted topic under its own name."))
			return
		}
		to := e.Restore.TopicID
		running := func() bool { return n.publisher.Image().RestoreInto(to) != nil }
		restore := group.Restore{Topic: e.Topic, From: e.TopicID, To: to, Running: running}
		for i := 0; e.Restore.Partial && i < len(e.Restore.Sources); i++ {
			restore.Ends = append(restore.Ends, e.Restore.Sources[i].To)
		}
		n.Groups.RestorePositions(restore, func(result wire.RestoredPositions) {
			// The group coordinators copy the share groups' states, and report those that are pending.
			for number := range (allTopics{n.publisher}).PartitionCount(kafka.ShareGroupStateTopic) {
				if n.ShareStates.PartitionNumber(number) != nil {
					result.Covered[kafka.ShareGroupStateTopic] = append(result.Covered[kafka.ShareGroupStateTopic], number)
				}
			}
			answer(result, nil)
		})
	})
}
