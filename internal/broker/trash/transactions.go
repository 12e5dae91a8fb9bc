package trash

// An entry can end inside a transaction. To abort that would lose records whose commit was acknowledged, and to commit it would
// show records that were aborted. So the leader looks for its marker in what followed: in later entries, and in the topic itself.
// Where the topic was deleted before the marker, the coordinator has put the outcome into the metadata. Only a transaction whose
// end has been deleted for good is aborted, and the restore says so.

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// unknownOutcome is the coordinator epoch of the marker for such a transaction, so that the next leader can count it too.
const unknownOutcome = math.MaxInt32 - 1

var (
	errUnsettled = errors.New("a transaction was open when the topic was deleted, and has not ended yet")
	errStillOpen = errors.New("a transaction with some of the records has not ended yet")
	errGap       = errors.New("nothing follows")
)

// AwaitDeletions calls done once the running nodes with whole copies of some entries have deleted their topics, or with an error.
// Until then, a transaction that is open there must not complete. A leader could add the producer's next records to it, and a
// restore would give them its outcome. done gets the nodes with whole copies that were not asked; see fenced.go.
func (s *Service) AwaitDeletions(entries []string, done func(fenced []kafka.NodeID, err error)) {
	s.tasks.Start(func(t *loop.Task) {
		image := s.Image()
		running, fenced := holdersOf(image, entries)
		q := route.Question{To: running, Call: wire.ReportTrash, Body: question{Offset: image.Offset()}, Timeout: answerTime}
		for _, a := range route.AwaitAll[report](t, s.Cluster, q) {
			if errors.Is(a.Err, route.ErrSilent) {
				s.Logger.Warn("a transaction waits for a node that has not applied the deletion of its topic", "node", int(a.Node))
			}
			if hasNoTrash := errors.Is(a.Err, kafka.UnsupportedVersion); a.Err != nil && !hasNoTrash {
				done(nil, a.Err)
				return
			}
		}
		done(fenced, nil)
	})
}

// holdersOf returns the nodes that were in sync in a partition of the entries.
func holdersOf(image *metadata.Image, entries []string) (running, fenced []kafka.NodeID) {
	wasInSync := map[kafka.NodeID]bool{}
	for _, id := range entries {
		e := image.TrashEntry(id)
		if e == nil {
			continue
		}
		for _, p := range e.Partitions {
			for _, node := range p.InSync {
				wasInSync[node] = true
			}
		}
	}
	for b := range image.Brokers {
		switch {
		case !wasInSync[b.ID]:
		case b.Fenced:
			fenced = append(fenced, b.ID)
		default:
			running = append(running, b.ID)
		}
	}
	return running, fenced
}

// search is how far the search for markers has got.
type search struct {
	next      int64
	committed map[int64]bool // by foreign producer id
}

// endTransactions appends a marker for each open transaction.
func (c *partitionCopy) endTransactions(t *loop.Task) error {
	producers, code := c.target.Producers()
	if code != kafka.None {
		return code
	}
	var open []kafka.Producer
	c.Unknown = 0
	for _, p := range producers {
		if p.TxnStartOffset >= 0 {
			open = append(open, p.Producer)
		} else if p.CoordinatorEpoch == unknownOutcome && p.LastTimestamp > c.entry.Grown {
			c.Unknown++
		}
	}
	if err := c.findOutcomes(t, open); err != nil || len(open) == 0 {
		return err
	}
	var markers []record.Batch
	for _, producer := range open {
		committed, known := c.search.committed[producer.ID]
		marker, options := record.Marker{Commit: committed}, record.DefaultBatchOptions()
		if !known {
			marker.CoordinatorEpoch = unknownOutcome
			c.Unknown++
		}
		options.Producer, options.BaseOffset = producer, c.target.Log().End()+int64(len(markers))
		markers = append(markers, record.NewMarkerBatch(options, marker, max(c.stamp(), c.entry.Grown+1)))
	}
	return c.target.Import(c.Epoch, 0, markers)
}

// findOutcomes goes on with the search until it has found all that can be known.
func (c *partitionCopy) findOutcomes(t *loop.Task, open []kafka.Producer) error {
	s := &c.search
	if s.committed == nil {
		*s = search{next: c.source.To, committed: map[int64]bool{}}
	}
	isWanted := func(id int64) bool {
		_, known := s.committed[id]
		return !known && slices.ContainsFunc(open, func(p kafka.Producer) bool { return p.ID == id })
	}
	for slices.ContainsFunc(open, func(p kafka.Producer) bool { return isWanted(p.ID) }) {
		if c.entry.Cause == wire.TopicDeleted && !c.entry.Restore.Partial { // the source is whole, so nothing follows it
			return c.readOutcomes(open)
		}
		batches, next, err := c.readOnward(t, s.next)
		switch {
		case errors.Is(err, errGap):
			return nil
		case err != nil:
			return err
		case next == endOfTopic:
			return c.readOutcomes(open)
		case next <= s.next:
			return errStillOpen
		}
		for _, b := range batches {
			id := b.Producer().ID | backup.ForeignProducers
			if marker, ok := b.Marker(); ok && b.BaseOffset() >= s.next && isWanted(id) {
				s.committed[id] = marker.Commit
			}
		}
		s.next = next
	}
	return nil
}

// readOutcomes completes the search from the metadata.
func (c *partitionCopy) readOutcomes(open []kafka.Producer) error {
	image := c.Image()
	deleted := image.TrashedTopic(c.entry.TopicID)
	if deleted == nil {
		return nil
	}
	if !c.settled {
		return errUnsettled
	}
	for _, producer := range open {
		committed, stored := image.TrashOutcome(deleted.ID, producer.ID&^backup.ForeignProducers)
		if _, known := c.search.committed[producer.ID]; stored && !known {
			c.search.committed[producer.ID] = committed
		}
	}
	return nil
}

// readOnward returns batches of the entry's topic from wherever they are, or errGap.
func (c *partitionCopy) readOnward(t *loop.Task, from int64) ([]record.Batch, int64, error) {
	image, missing := c.Image(), errGap
	for _, e := range image.TrashOf(c.entry.TopicID) {
		if o, ok := objectAt(e, c.Partition, from); ok {
			return c.readObjects(t, []tier.Stored{{Partition: c.original(), Object: o}}, from, readBytes)
		}
	}
	live := image.TopicByID(c.entry.TopicID).Partition(c.Partition)
	var inSync []kafka.NodeID
	if deleted := image.TrashedTopic(c.entry.TopicID); deleted != nil && int(c.Partition) < len(deleted.Partitions) {
		inSync = deleted.Partitions[c.Partition].InSync
	}
	ended, leaderHasNone := false, false
	for _, node := range route.Running(image) {
		batches, next, err := c.readNode(t, node, "", from)
		switch {
		case errors.Is(err, kafka.OffsetOutOfRange):
		case errors.Is(err, errLeaderHasNone.Code):
			leaderHasNone = true
		case err != nil:
			missing = err
		case next == endOfTopic:
			ended = ended || slices.Contains(inSync, node) // another replica may end sooner than the topic did
		default:
			return batches, next, nil
		}
	}
	if ended {
		return nil, endOfTopic, nil
	}
	if live != nil && !leaderHasNone {
		return nil, from, errors.New("the topic itself, which has the end of a transaction, has no working leader")
	}
	if node, ok := c.absentHolder(image, from, inSync); ok && !c.entry.Restore.Partial {
		return nil, from, fmt.Errorf("node %d may have the end of a transaction, but is down: start it, or remove it from the cluster", node)
	}
	return nil, from, missing
}

// absentHolder returns a node that was not asked for an offset, although an entry says that it may have that.
func (c *partitionCopy) absentHolder(image *metadata.Image, offset int64, inSync []kafka.NodeID) (kafka.NodeID, bool) {
	isTrimmed := slices.ContainsFunc(image.TrashOf(c.entry.TopicID), func(e *metadata.TrashEntry) bool {
		return int(c.Partition) < len(e.Partitions) && e.Partitions[c.Partition].From <= offset && offset < e.Partitions[c.Partition].To
	})
	for b := range image.Brokers {
		if b.Fenced && (isTrimmed || slices.Contains(inSync, b.ID)) {
			return b.ID, true
		}
	}
	return kafka.NoNode, false
}
