package streams

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/manifest"
)

// A group's offsets expire after a week's pause, but changelogs stay. So an app with stores repeats each task's commit in a
// compacted topic. The record also names the stores that each input has reached, which shows what a store has missed
// while it was not in the topology. app_resume.go and app_sources.go read these records.
//
// They add no round trip to a commit. With Config.ExactlyOnce, they are sent with the last results of the transaction.
// Without, they are sent once the changelogs are written, and the commit does not wait for them.
//
// Java and earlier releases process input without writing such records, and leave no other trace. So a record says where
// each changelog ended, and counts only if nothing has been written since. A transaction does not know the offsets of its
// last records yet, so the end is given as an offset and the number of records after it.

func (c Config) positionsTopic() string { return c.ApplicationID + manifest.PositionsSuffix }

// positionsConfig is that of a changelog, by which the reset of an earlier release recognizes the topic. Its segments are
// small, because brokers do not compact the newest one.
func positionsConfig() map[string]*string {
	config := changelogConfig(&storeNode{})
	config["segment.bytes"] = ptr("8388608")
	return config
}

// changelogEnd follows the end of one of a task's changelogs.
type changelogEnd struct {
	topic   string
	written atomic.Int64 // the offset after the last record that the brokers have
	from    int64        // that offset at the last flush
	records int64        // logged since then
}

// changelogEnds is a slice, because it is searched for each record, and a task has few changelogs.
type changelogEnds []*changelogEnd

func newChangelogEnds(offsets map[string]int64) (ends changelogEnds) {
	for _, topic := range slices.Sorted(maps.Keys(offsets)) {
		end := &changelogEnd{topic: topic, from: offsets[topic]}
		end.written.Store(end.from)
		ends = append(ends, end)
	}
	return ends
}

func (ends changelogEnds) noteLogged(topic string) {
	for _, end := range ends {
		if end.topic == topic {
			end.records++
		}
	}
}

func (ends changelogEnds) noteWritten(r *kgo.Record) {
	for _, end := range ends {
		if end.topic == r.Topic {
			end.written.Store(r.Offset + 1)
		}
	}
}

// positionKeeper writes the positions in one session. Its methods are called with App.mu held. A nil keeper does nothing.
type positionKeeper struct {
	topology   *Topology
	config     *Config
	warnings   *warnings
	manifestID int64

	layout  *topicLayout        // that feeds was computed for
	feeds   map[string][]string // the stores that each input reaches
	pending atomic.Int64        // records that the brokers have not answered
	broken  atomic.Bool         // the topic is gone or denied
}

// beforeWrites is called when the tasks have flushed their caches, and before the app waits for the brokers.
func (k *positionKeeper) beforeWrites(layout *topicLayout, tasks []*runningTask) {
	if k != nil && k.config.ExactlyOnce {
		k.write(layout, tasks)
	}
}

// afterWrites is called when the brokers have all results and changelog records.
func (k *positionKeeper) afterWrites(layout *topicLayout, tasks []*runningTask) {
	if k == nil {
		return
	}
	for _, t := range tasks {
		for _, end := range t.out.ends {
			end.from, end.records = end.written.Load(), 0
		}
	}
	if !k.config.ExactlyOnce {
		k.write(layout, tasks)
	}
}

func (k *positionKeeper) write(layout *topicLayout, tasks []*runningTask) {
	if k.broken.Load() {
		return
	}
	if k.layout != layout {
		k.layout, k.feeds = layout, k.topology.storesByInput(layout, *k.config)
	}
	for _, t := range tasks {
		due := t.out.dirty || !t.out.positionsKept
		for _, q := range t.queues {
			due = due || q.next >= 0 && q.next != q.committed
		}
		if !due {
			continue
		}
		if p := k.positionsOf(t); len(p.Inputs) > 0 {
			k.send(t.out, p)
		}
	}
}

func (k *positionKeeper) positionsOf(t *runningTask) manifest.Positions {
	p := manifest.Positions{ManifestID: k.manifestID, Partition: t.id.Partition}
	for _, q := range t.queues {
		if offset, metadata, _ := t.progress(q); offset >= 0 {
			p.Inputs = append(p.Inputs, manifest.Position{Topic: q.topic, TopicID: shortID(k.layout.ids[q.topic]), Offset: offset,
				Metadata: metadata, Feeds: k.feeds[q.topic]})
		}
	}
	slices.SortFunc(p.Inputs, func(x, y manifest.Position) int { return strings.Compare(x.Topic, y.Topic) })
	for _, end := range t.out.ends {
		if k.layout.changelogs[end.topic] > 0 {
			p.Changelogs = append(p.Changelogs, manifest.Extent{Topic: end.topic, TopicID: shortID(k.layout.ids[end.topic]),
				From: end.from, Records: end.records})
		}
	}
	return p
}

// positionsKey differs between versions whose inputs reach other stores, so that compaction keeps the last record of each.
func positionsKey(p manifest.Positions) []byte {
	hash := fnv.New64a()
	for _, in := range p.Inputs {
		fmt.Fprintln(hash, in.Topic, in.Feeds)
	}
	for _, changelog := range p.Changelogs {
		fmt.Fprintln(hash, changelog.Topic)
	}
	return fmt.Appendf(nil, "%016x_%d", hash.Sum64(), p.Partition)
}

func (k *positionKeeper) send(out *taskOutput, p manifest.Positions) {
	value, _ := json.Marshal(p) // it has only plain fields
	out.positionsKept = true
	out.dirty = out.dirty || k.config.ExactlyOnce
	k.pending.Add(1)
	out.client.Produce(context.Background(), &kgo.Record{Topic: k.config.positionsTopic(), Key: positionsKey(p), Value: value},
		func(r *kgo.Record, err error) {
			k.pending.Add(-1)
			switch {
			case err == nil:
			case isMissing(err), isDenied(err), errors.Is(err, kerr.MessageTooLarge):
				k.broken.Store(true)
				k.warnings.log(positionsNotKept, "topic", r.Topic, "error", err)
			case k.config.ExactlyOnce:
				out.err.CompareAndSwap(nil, &writeError{topic: r.Topic, changelog: true, err: err})
			}
		})
}

const positionsNotKept = "the positions of the stores are not kept, so the application cannot go on by itself if its offsets expire"

// lastPositionsTimeout is how long a session that ends waits for the records of its last commit.
const lastPositionsTimeout = 2 * time.Second

func (k *positionKeeper) finish(producer *kgo.Client) {
	if k == nil || k.config.ExactlyOnce || k.pending.Load() == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), lastPositionsTimeout)
	defer cancel()
	_ = producer.Flush(ctx) // a missing record is noticed when it is needed
}

// newPositionKeeper creates the topic. It returns nil if the application keeps no positions.
func (d *deploy) newPositionKeeper(ctx context.Context, manifestID int64) (*positionKeeper, error) {
	if len(d.now.Stores) == 0 || manifestID == 0 {
		return nil, nil
	}
	if topic := d.config.positionsTopic(); !d.existing.Has(topic) {
		err := d.config.createTopic(ctx, d.brokers.admin, topic, 1, positionsConfig())
		if isDenied(err) {
			d.warnings.log(positionsNotKept, "topic", topic, "error", err)
			return nil, nil
		} else if err != nil {
			return nil, err
		}
		if _, err := d.logsOf(ctx, topic); err != nil { // waits until the brokers know it
			return nil, err
		}
	}
	return &positionKeeper{topology: d.topology, config: d.config, warnings: d.warnings, manifestID: manifestID}, nil
}
