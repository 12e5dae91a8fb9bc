package trash

// This file finds out from the nodes' reports what is left of an entry, and from where it would be restored.

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// answerTime is how long the controller's node waits for another.
const answerTime = 3 * time.Second

// question is a request from the controller's node to another, which first applies the metadata up to an offset.
type question struct {
	Offset  int64
	Entries []string        `json:",omitempty"`
	Topics  []kafka.TopicID `json:",omitempty"` // for a forecast
	Restore *order          `json:",omitempty"`
}

// report answers a question.
type report struct {
	Copies map[string][]storage.TrashCopy `json:",omitempty"` // by entry, sorted by partition
	Losses map[string]string              `json:",omitempty"` // why the node lacks records of an entry, as a predicate
	// Offline is a log directory that has failed or is missing, and may have more copies.
	Offline string `json:",omitempty"`
	outlook
	// Room is how much a restore can write to the node.
	Room int64
	// Capacity is the size of its disks.
	Capacity int64    `json:",omitempty"`
	Copied   []copied `json:",omitempty"`
}

func (s *Service) report(q question, answer func(report, error)) {
	s.AfterOffset(q.Offset, func() {
		if len(q.Entries) == 0 && len(q.Topics) == 0 { // it only waits for the metadata
			answer(report{}, nil)
			return
		}
		s.holder.loop.Do(func() {
			r := s.holder.report(q)
			if q.Restore == nil {
				answer(r, nil)
				return
			}
			s.copier.loop.Do(func() {
				r.Copied = s.copier.follow(*q.Restore)
				answer(r, nil)
			})
		})
	})
}

// reports has the answers to a question.
type reports struct {
	byNode map[kafka.NodeID]report
	nodes  []kafka.NodeID // those that have answered, sorted
	silent []kafka.NodeID // the cluster's other nodes
	// late has those of them that are running. They will soon either answer or be fenced, so their silence proves nothing yet.
	late []kafka.NodeID
}

// errLate makes a client repeat its request.
func errLate(node kafka.NodeID) error {
	return fmt.Errorf("node %d has not reported its trash in time", node)
}

func (s *Service) ask(t *loop.Task, image *metadata.Image, body question) reports {
	body.Offset = image.Offset()
	r := reports{byNode: map[kafka.NodeID]report{}}
	q := route.Question{To: route.Running(image), Call: wire.ReportTrash, Body: body, Timeout: answerTime}
	for _, a := range route.AwaitAll[report](t, s.Cluster, q) {
		if a.Err == nil {
			r.byNode[a.Node] = a.Value
		} else if errors.Is(a.Err, route.ErrSilent) {
			r.late = append(r.late, a.Node)
		}
	}
	r.nodes = slices.Sorted(maps.Keys(r.byNode))
	for b := range image.Brokers {
		if _, answered := r.byNode[b.ID]; !answered {
			r.silent = append(r.silent, b.ID)
		}
	}
	return r
}

func (r reports) copyOn(node kafka.NodeID, entry string, partition int32) (storage.TrashCopy, bool) {
	copies := r.byNode[node].Copies[entry]
	at, found := slices.BinarySearchFunc(copies, partition, func(c storage.TrashCopy, n int32) int { return cmp.Compare(c.Partition, n) })
	if !found {
		return storage.TrashCopy{}, false
	}
	return copies[at], true
}

// stock is what is left of an entry.
type stock struct {
	entry    *metadata.TrashEntry
	sources  []metadata.TrashSource // the best for each partition
	lacking  []int32                // the partitions whose source is not whole
	why      string                 // about the first of these
	mayCome  bool                   // a node that does not answer may have one of them
	holders  [][]int32
	unknown  []int32 // the nodes that may have a lacking partition, but cannot tell
	unlisted bool    // it is not known whether the bucket has the objects
	gone     string  // why nothing is left, or ""
}

func (r reports) stockOf(e *metadata.TrashEntry) stock {
	s, anything := stock{entry: e}, false
	for n := range e.Partitions {
		best, holders := r.bestSource(e, int32(n))
		s.sources = append(s.sources, best.TrashSource)
		anything = anything || best.To > best.From
		if !best.whole {
			s.lacking = append(s.lacking, int32(n))
			why, mayCome := r.explain(e, int32(n))
			s.why, s.mayCome = cmp.Or(s.why, why), s.mayCome || mayCome
			s.unknown = slices.Compact(slices.Sorted(slices.Values(append(s.unknown, r.unknownHolders(e, int32(n))...))))
		}
		if holders != nil && !slices.ContainsFunc(s.holders, func(other []int32) bool { return slices.Equal(other, holders) }) {
			s.holders = append(s.holders, holders)
		}
	}
	if !anything && len(s.lacking) > 0 && !s.mayCome && len(r.silent) == 0 {
		s.gone = s.why
	}
	return s
}

// haveGivenUp reports whether a node knows that it has lost its copy. Otherwise, the entry may be on a disk that is not mounted.
func (r reports) haveGivenUp(e *metadata.TrashEntry) bool {
	return slices.ContainsFunc(r.nodes, func(node kafka.NodeID) bool { return r.byNode[node].Losses[e.ID] != "" })
}

// withEnds returns the entry of a deleted topic with the ends that all its whole copies reach, or nil if it has those already.
func (r reports) withEnds(e *metadata.TrashEntry) *metadata.TrashEntry {
	if e.Cause != wire.TopicDeleted {
		return nil
	}
	ended := *e
	ended.Partitions = slices.Clone(e.Partitions)
	for n, part := range e.Partitions {
		var ends []int64
		for _, node := range part.InSync {
			if own, has := r.copyOn(node, e.ID, int32(n)); has {
				ends = append(ends, own.Asked.To)
			}
		}
		if part.To == 0 && len(ends) > 0 {
			ended.Partitions[n].To = slices.Min(ends) // the others may have records that were never acknowledged
		}
	}
	if sameRecords(&ended, e) {
		return nil
	}
	return &ended
}

// isEmpty reports whether the entry is that of a topic that has never had a record.
func (s stock) isEmpty() bool {
	return len(s.lacking) == 0 && !slices.ContainsFunc(s.sources, func(source metadata.TrashSource) bool { return source.To > 0 })
}

// candidate is a way to restore a partition.
type candidate struct {
	metadata.TrashSource
	whole bool
}

// isBetter prefers a whole copy, then one that ends later, and then one that begins earlier.
func (c candidate) isBetter(than candidate) bool {
	if c.whole != than.whole {
		return c.whole
	}
	return cmp.Or(cmp.Compare(c.To, than.To), cmp.Compare(than.From, c.From), cmp.Compare(than.Local, c.Local)) > 0
}

// bestSource chooses a partition's source. It also returns the nodes with whole copies, unless the partition needs no node.
func (r reports) bestSource(e *metadata.TrashEntry, n int32) (best candidate, holders []int32) {
	part := e.Partitions[n]
	best = sourceFrom(e, n, kafka.NoNode, storage.TrashCopy{})
	needsNode := !best.whole
	for _, node := range slices.Concat(part.InSync, r.nodes) { // the leader wins a tie
		own, has := r.copyOn(node, e.ID, n)
		if !has {
			continue
		}
		c := sourceFrom(e, n, node, own)
		if c.isBetter(best) {
			best = c
		}
		if c.whole && needsNode && !slices.Contains(holders, int32(node)) {
			holders = append(holders, int32(node))
		}
	}
	slices.Sort(holders)
	return best, holders
}

// sourceFrom returns what a node's copy and the entry's objects give together. After a hole, a transaction could get the outcome of
// a later one, so that is only their last unbroken run of offsets.
func sourceFrom(e *metadata.TrashEntry, n int32, node kafka.NodeID, own storage.TrashCopy) candidate {
	part := e.Partitions[n]
	wanted, trusted := storage.Span{From: part.From, To: part.To}, true
	if e.Cause == wire.TopicDeleted {
		wanted, trusted = own.Asked, slices.Contains(part.InSync, node)
		wanted.To = max(wanted.To, part.To) // a node may have started from an older copy of its disk
	}
	spans := slices.Clone(own.Spans)
	for _, o := range part.Objects {
		if last := len(spans) - 1; last >= 0 && spans[last].To == o.Base {
			spans[last].To = o.End
		} else {
			spans = append(spans, storage.Span{From: o.Base, To: o.End})
		}
		if e.Cause == wire.TopicDeleted {
			wanted.To = max(wanted.To, o.End)
		}
	}
	if e.Cause == wire.TopicDeleted && len(part.Objects) > 0 && (node == kafka.NoNode || part.From < wanted.From) {
		wanted.From = part.From
	}
	run := lastRun(spans, wanted)
	c := candidate{TrashSource: metadata.TrashSource{Node: node, From: run.From, Local: run.To, To: run.To, Bytes: own.Bytes}}
	c.whole = trusted && run == wanted
	if local := lastRun(own.Spans, run); local.To == run.To {
		c.Local = local.From
	}
	for _, o := range part.Objects {
		if o.Base < c.Local && o.End > c.From {
			c.Bytes += o.Size
		}
	}
	return c
}

// lastRun returns the last offsets within some bounds that the spans cover without a gap. Empty bounds are covered.
func lastRun(spans []storage.Span, bounds storage.Span) (run storage.Span) {
	if bounds.From >= bounds.To {
		return bounds
	}
	run.To = math.MinInt64
	for _, s := range slices.SortedFunc(slices.Values(spans), func(a, b storage.Span) int { return cmp.Compare(a.From, b.From) }) {
		s = storage.Span{From: max(s.From, bounds.From), To: min(s.To, bounds.To)}
		switch {
		case s.From >= s.To:
		case s.From > run.To:
			run = s
		default:
			run.To = max(run.To, s.To)
		}
	}
	run.To = max(run.To, 0)
	return run
}

// mayHold reports whether the metadata allows that a node has a whole copy of a partition.
func mayHold(node kafka.NodeID, e *metadata.TrashEntry, n int32) bool {
	return e.Cause != wire.TopicDeleted || slices.Contains(e.Partitions[n].InSync, node)
}

// unknownHolders returns the nodes that may have a partition, and have not reported on all their directories.
func (r reports) unknownHolders(e *metadata.TrashEntry, n int32) (nodes []int32) {
	for _, node := range slices.Concat(r.silent, r.nodes) {
		if report, answered := r.byNode[node]; (!answered || report.Offline != "") && mayHold(node, e, n) {
			nodes = append(nodes, int32(node))
		}
	}
	return nodes
}

// explain says why no whole copy of a partition was found, and whether one may still turn up.
func (r reports) explain(e *metadata.TrashEntry, n int32) (why string, mayCome bool) {
	mayHave := func(node kafka.NodeID) bool { return mayHold(node, e, n) }
	if at := slices.IndexFunc(r.silent, mayHave); at >= 0 {
		return fmt.Sprintf("node %d may have the records, but is down or does not answer", r.silent[at]), true
	}
	for _, node := range r.nodes {
		if offline := r.byNode[node].Offline; offline != "" && mayHave(node) {
			return fmt.Sprintf("node %d may have the records in %s, which has failed or is missing", node, offline), true
		}
	}
	for _, node := range r.nodes {
		if loss := r.byNode[node].Losses[e.ID]; loss != "" && mayHave(node) {
			return fmt.Sprintf("node %d %s", node, loss), false
		}
	}
	return "the nodes that had the records have lost them, or have needed the space", false
}
