package deploy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/streams/internal/brokers"
)

// A group's offsets expire after a week's pause, but changelogs stay. So an app with stores repeats each task's commit in a
// compacted topic. The record also names the stores that each input has reached, which shows what a store has missed
// while it was not in the topology. resume.go and sources.go read these records. A continuous query has them also without stores.
//
// They add no round trip to a commit. With transactions, they are sent with the last results of each.
// Without, they are sent once the changelogs are written, and the commit does not wait for them.
//
// Java and earlier releases process input without writing such records, and leave no other trace. So a record says where
// each changelog ended, and counts only if nothing has been written since. A transaction does not know the offsets of its
// last records yet, so the end is given as an offset and the number of records after it.

func (p *Deployer) positionsTopic() string { return p.ApplicationID + manifest.PositionsSuffix }

// Keeper writes the positions in one session.
type Keeper struct {
	topic      string
	warnings   *brokers.Warnings
	manifestID int64

	pending atomic.Int64 // records that the brokers have not answered
	broken  atomic.Bool  // the topic is gone or denied
}

// Works reports whether positions can be written. k may be nil.
func (k *Keeper) Works() bool { return k != nil && !k.broken.Load() }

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

// Write produces a record. If the topic cannot take any, it warns, and does not call done.
func (k *Keeper) Write(producer *kgo.Client, p manifest.Positions, done func(*kgo.Record, error)) {
	p.ManifestID = k.manifestID
	value, _ := json.Marshal(p) // it has only plain fields
	k.pending.Add(1)
	producer.Produce(context.Background(), &kgo.Record{Topic: k.topic, Key: positionsKey(p), Value: value}, func(r *kgo.Record, err error) {
		k.pending.Add(-1)
		if brokers.IsMissing(err) || isDenied(err) || errors.Is(err, kerr.MessageTooLarge) {
			k.broken.Store(true)
			k.warnings.Log(positionsNotKept, "topic", r.Topic, "error", err)
			return
		}
		done(r, err)
	})
}

const positionsNotKept = "the positions of the stores are not kept, so the application cannot resume by itself if its offsets expire"

// lastPositionsTimeout is how long a session that ends waits for the records of its last commit.
const lastPositionsTimeout = 2 * time.Second

// Finish waits for the records that are on their way. k may be nil.
func (k *Keeper) Finish(producer *kgo.Client) {
	if k == nil || k.pending.Load() == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), lastPositionsTimeout)
	defer cancel()
	_ = producer.Flush(ctx) // a missing record is noticed when it is needed
}

// newPositionKeeper creates the topic. It returns nil if the application keeps no positions. A version without stores
// keeps them for those that a rollback can bring back.
func (d *deploy) newPositionKeeper(ctx context.Context, manifestID int64) (*Keeper, error) {
	needsPositions := d.KeepsPositions || len(d.now.Stores)+len(d.now.Retired) > 0
	if !needsPositions || manifestID == 0 {
		return nil, nil
	}
	if topic := d.positionsTopic(); !d.existing.Has(topic) {
		err := d.CreateTopic(ctx, topic, manifest.PositionsConfig())
		if isDenied(err) {
			d.Brokers.Warnings.Log(positionsNotKept, "topic", topic, "error", err)
			return nil, nil
		} else if err != nil {
			return nil, err
		}
		if _, err := d.logsOf(ctx, topic); err != nil { // waits until the brokers know it
			return nil, err
		}
	}
	return &Keeper{topic: d.positionsTopic(), warnings: d.Brokers.Warnings, manifestID: manifestID}, nil
}
