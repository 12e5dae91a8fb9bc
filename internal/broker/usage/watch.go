package usage

// A topic is unused only if no node has seen a use, so each node measures for how long it has watched each topic in vain,
// whether or not it has a replica, and the caller takes the shortest of these times. Partitions can therefore move freely.
//
// The time is that of a stopwatch, which runs only while the node serves clients. The wall clock never adds to it.
//
// A node that leaves, or that comes back with another disk, takes along what it has seen. The others then start again from
// zero. A node that joins has missed nothing, because nobody could use it before. Its time is marked, and does not shorten
// that of the older nodes.

import (
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// maxStep is the most that the stopwatch advances at once. A longer pause means that the process was suspended.
const maxStep = 5 * TickInterval

// watch knows when each topic was last used on this node.
type watch struct {
	elapsed   time.Duration // the stopwatch
	ticked    time.Time
	image     *metadata.Image // the last one seen
	topics    map[kafka.TopicID]*watched
	nodes     map[kafka.NodeID]uint64 // the raft id of each node, which changes with its disk
	joining   bool                    // the node is new, and has yet to see the topics
	returning bool                    // the node has run before, and has yet to see the topics
	// unsaved is set if the saved state overstates how quiet a topic is.
	unsaved bool
}

type watched struct {
	write, read time.Time
	quietSince  time.Duration // by the stopwatch; negative if it was before this process
	joined      bool          // see wire.TopicUse.Joined
	savedQuiet  bool          // the saved state says that the topic is quiet
	inherited   bool          // an earlier process of this node may have known clients of the topic
}

func (w *watch) topic(id kafka.TopicID) *watched {
	t := w.topics[id]
	if t == nil {
		if w.topics == nil {
			w.topics = map[kafka.TopicID]*watched{}
		}
		t = &watched{quietSince: w.elapsed}
		w.topics[id] = t
	}
	return t
}

func (w *watch) note(u Use, at time.Time) {
	if u.Access == Commits || u.Access == Refused {
		return
	}
	t := w.topic(u.Topic)
	last := &t.read
	if u.Access == Writes {
		last = &t.write
	}
	w.unsaved = w.unsaved || at.Sub(*last) >= minSavedQuiet
	*last = later(*last, at)
	w.restart(t)
	if at.After(w.ticked) && !w.ticked.IsZero() { // the stopwatch has yet to get there
		t.quietSince += min(at.Sub(w.ticked), maxStep)
	}
}

func (w *watch) restart(t *watched) {
	w.unsaved = w.unsaved || t.savedQuiet
	t.quietSince, t.joined, t.savedQuiet = w.elapsed, false, false
}

func (w *watch) advance(now time.Time, image *metadata.Image) {
	if !w.ticked.IsZero() {
		w.elapsed += min(max(now.Sub(w.ticked), 0), maxStep)
	}
	w.ticked = now
	if w.image != nil && image.Offset() <= w.image.Offset() {
		return
	}
	w.image = image
	w.followTopics(image)
	w.followNodes(image)
}

func (w *watch) followTopics(image *metadata.Image) {
	image.Topics(func(t *metadata.Topic) bool {
		if w.topics[t.ID] == nil {
			w.topic(t.ID).joined = w.joining
		}
		if w.returning {
			w.topics[t.ID].inherited = true
		}
		return true
	})
	w.joining, w.returning = false, false
	if len(w.topics) == image.TopicCount() {
		return
	}
	for id, t := range w.topics { // any order
		if image.TopicByID(id) == nil {
			w.restart(t) // it can come back from the trash
			delete(w.topics, id)
		}
	}
}

func (w *watch) followNodes(image *metadata.Image) {
	nodes := map[kafka.NodeID]uint64{}
	image.Brokers(func(b *metadata.Broker) bool {
		nodes[b.ID] = b.RaftID
		return true
	})
	lostNode := false
	for id, disk := range w.nodes { // any order
		current, stays := nodes[id]
		lostNode = lostNode || !stays || current != disk
	}
	w.unsaved = w.unsaved || lostNode || len(nodes) != len(w.nodes)
	w.nodes = nodes
	if lostNode {
		for _, t := range w.topics { // any order
			w.restart(t)
		}
	}
}

func (w *watch) quiet(t *watched) time.Duration { return max(w.elapsed-t.quietSince, 0) }

func (w *watch) describe(now time.Time, id kafka.TopicID) wire.TopicUse {
	t := w.topic(id)
	use := wire.TopicUse{ID: id.String(), WriteAgeMs: ageMs(now, t.write), ReadAgeMs: ageMs(now, t.read),
		QuietMs: w.quiet(t).Milliseconds(), Joined: t.joined}
	if t.inherited && w.elapsed < remembered {
		use.RestartAgeMs = max(w.elapsed.Milliseconds(), 1)
	}
	return use
}
