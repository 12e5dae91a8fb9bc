package deploy

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/streams/internal/brokers"
)

// A version that adds a store runs beside the old one. If all its instances die, or an earlier release assigns the tasks, a task
// can go back to the old version, and the store misses input. The check before a session cannot see that coming, and the old
// version may know nothing of it. But both write positions, which name the stores that each input has reached. So the new
// version reads them whenever it gets a task. It only warns: the store is new, and a refusal would leave the rollout half done.
//
// A version without any store writes no positions. Its only trace is a commit beyond the store's last position, and the task's next
// commit erases that. Only then does a task wait for this check.

// MissedInput finds the input that was processed without a store that had already begun. It is safe for concurrent use.
type MissedInput struct {
	// FollowsStateless is true if a recent version had no stores. Report must then return before its task commits.
	FollowsStateless bool

	deployer   *Deployer
	layout     *Layout
	manifestID int64
	stores     []string // those that a recent version lacks

	mu          sync.Mutex
	next        int64     // in the positions' topic
	readAt      time.Time // when the last read began
	feeds       map[storeInput]feed
	readWithout map[storeTopic]bool // a version without the store has read the topic
}

type storeTopic struct{ store, topic string }

// feed is what the positions say about one input of a store.
type feed struct {
	reached  int64 // the last position with the store
	from, to int64 // the last offsets that were processed without it
	resumed  int64 // the first position with the store after those, or 0
}

// newMissedInput returns nil if all recent versions are known to have all stores.
func (d *deploy) newMissedInput(ctx context.Context, manifestID int64) *MissedInput {
	followsStateless := len(d.now.Stores) > 0 && d.followsStateless(ctx)
	var added []string
	isUnpublished := d.before.Version > 0 && len(d.before.Topologies) == 0
	for name := range d.now.Stores {
		lacksStore := func(t manifest.Topology) bool {
			return !slices.ContainsFunc(t.Stores, func(s manifest.Store) bool { return s.Name == name })
		}
		if followsStateless || isUnpublished || slices.ContainsFunc(d.before.Topologies, lacksStore) {
			added = append(added, name)
		}
	}
	if len(added) == 0 {
		return nil
	}
	return &MissedInput{FollowsStateless: followsStateless, deployer: d.Deployer, layout: d.layout, manifestID: manifestID, stores: added,
		feeds: map[storeInput]feed{}, readWithout: map[storeTopic]bool{}}
}

// followsStateless reports whether a recent version may have had no stores.
func (d *deploy) followsStateless(ctx context.Context) bool {
	if slices.ContainsFunc(d.before.Topologies, func(t manifest.Topology) bool { return len(t.Stores) == 0 }) {
		return true
	}
	if len(d.before.Topologies) == keptTopologies || !d.existing.Has(d.manifestTopic()) {
		return false
	}
	published, err := d.readRecord(ctx, manifest.StatelessKey)
	return published != nil || err != nil
}

// Report warns of the input that stores have missed just before the offsets at which a task starts. own has that task's stores.
func (m *MissedInput) Report(ctx context.Context, starts map[partition]int64, own []string) {
	calledAt := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.readAt.After(calledAt) && !m.read(ctx) { // tasks that start together share a read
		return
	}
	if m.FollowsStateless && m.isBehind(starts) && (pause(ctx) != nil || !m.read(ctx)) { // a position may be on its way
		return
	}
	for _, store := range m.stores {
		isNew := func(topic string) bool { return !m.readWithout[storeTopic{store, topic}] }
		if !slices.Contains(own, store) && !slices.ContainsFunc(m.layout.Stores[store].Repartitions, isNew) {
			continue // the old version has passed the records on to the store's task
		}
		for p, start := range starts {
			f, hasBegun := m.feeds[storeInput{store, p}]
			if m.FollowsStateless && hasBegun {
				f = feed{from: f.reached, to: start}
			}
			isLatest := f.resumed == 0 || f.resumed >= start
			if to := min(f.to, start); isLatest && f.from < to && m.mayHaveRecords(ctx, p, f.from, to) {
				m.deployer.Logger.Warn("a store lacks input that a version without it has processed", "store", store,
					"topic", p.Topic, "partition", p.Number, "from", f.from, "to", to, "remedy", ResetAdvice(m.deployer.ApplicationID))
			}
		}
	}
}

// read takes the new positions, and reports whether it has succeeded.
func (m *MissedInput) read(ctx context.Context) bool {
	b, positions, began := m.deployer.Brokers, partition{Topic: m.deployer.positionsTopic()}, time.Now()
	err := b.Retry(ctx, func() error {
		return b.ReadPartition(ctx, positions, m.next, m.add, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	})
	if err == nil {
		m.readAt = began
	} else if ctx.Err() == nil {
		b.Warnings.Log("cannot check whether a new store has missed input", "topic", positions.Topic, "error", err)
	}
	return err == nil
}

// isBehind reports whether the last position of a store is before the start of its input.
func (m *MissedInput) isBehind(starts map[partition]int64) bool {
	for of, f := range m.feeds {
		if f.reached < starts[of.partition] {
			return true
		}
	}
	return false
}

// add takes the next record of the positions' topic.
func (m *MissedInput) add(r *kgo.Record) (more bool) {
	m.next = r.Offset + 1
	var p manifest.Positions
	if json.Unmarshal(r.Value, &p) != nil || p.ManifestID != m.manifestID {
		return true
	}
	for _, in := range p.Inputs {
		if in.TopicID != ShortID(m.layout.IDs[in.Topic]) {
			continue
		}
		for _, store := range m.stores {
			m.addPosition(storeInput{store, partition{Topic: in.Topic, Number: p.Partition}}, in)
		}
	}
	return true
}

func (m *MissedInput) addPosition(of storeInput, in manifest.Position) {
	f, hasBegun := m.feeds[of]
	if slices.Contains(in.Feeds, of.store) {
		f.reached = in.Offset
		if f.resumed == 0 {
			f.resumed = in.Offset
		}
		m.feeds[of] = f
		return
	}
	m.readWithout[storeTopic{of.store, of.Topic}] = true
	if hasBegun && in.Offset > f.reached {
		m.feeds[of] = feed{reached: f.reached, from: f.reached, to: in.Offset}
	}
}

// mayHaveRecords is false if the offsets have only the markers of transactions.
func (m *MissedInput) mayHaveRecords(ctx context.Context, p partition, from, to int64) bool {
	b := m.deployer.Brokers
	s, err := b.Describe(ctx, follow.Cursor{Topic: p.Topic, Next: map[int32]int64{p.Number: 0}, Fixed: true})
	if err != nil || from < s.Logs[p.Number].Start {
		return true
	}
	left := brokers.Unread{}
	left.Add(p, from, to)
	b.DropHollow(ctx, b.Kafka, left)
	return len(left) > 0
}
