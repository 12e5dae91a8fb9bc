package mirror

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit/direct"
)

// delayedOn returns the pending records of the topics that have timed delivery on the source. A fetch does not show them until they
// are due. A topic's map lacks the partitions whose leaders do not know their number.
func (t *task) delayedOn(ctx context.Context, topics map[string]admin.Topic) (map[string]map[int32]admin.Delayed, error) {
	all := map[string]map[int32]admin.Delayed{}
	for chunk := range slices.Chunk(slices.Collect(maps.Keys(topics)), maxDescribed) {
		described, err := kadm.NewClient(t.source).DescribeTopicConfigs(ctx, chunk...)
		if err != nil {
			return nil, err
		}
		for _, topic := range described {
			if slices.ContainsFunc(topic.Configs, isTimed) {
				all[topic.Name] = admin.New(t.source, requestTimeout).Delayed(ctx, topics[topic.Name])
			}
		}
	}
	return all, nil
}

func isTimed(c kadm.Config) bool {
	return c.Key == config.TimedDelivery && strings.EqualFold(c.MaybeValue(), "true")
}

// Records that were pending at a promotion
//
// Both clusters have such a record, and each releases it. So before a task copies a released record, it looks for the target's own
// release: an equal record after the promotion's offset that no mirror has written. If it finds none, it copies the record.
//
// If the task is late, the target's release comes before copies of records that precede it on the source. A group that has read
// those, but not the release, must still get it. A hold keeps its offset on the target from passing the release.

const (
	// releaseTimeout is how long a task waits for the target to release what is due on the source.
	releaseTimeout = 5 * time.Second
	// maxReleases limits the unmatched releases that a task remembers for a partition.
	maxReleases = 1 << 20
)

// ownReleases are the records that a partition of the target has released by itself.
type ownReleases struct {
	unusable bool                 // the target has no timed delivery
	next     int64                // where to read on
	lastCopy int64                // the offset of the last record that a mirror has written
	offsets  map[[32]byte][]int64 // by digest
}

// dueAt returns when a record was due, or 0 if it was not delayed.
func dueAt(r *kgo.Record) (ms int64) {
	for _, h := range r.Headers {
		if h.Key != kafka.DeliverAt {
			continue
		}
		ms, _ = strconv.ParseInt(string(h.Value), 10, 64)
		if due, err := time.Parse(time.RFC3339, string(h.Value)); err == nil {
			ms = due.UnixMilli() + 1 // the broker rounds up
		}
	}
	return ms
}

func digest(r *kgo.Record) [32]byte {
	b := kbin.AppendNullableBytes(kbin.AppendNullableBytes(nil, r.Key), r.Value)
	for _, h := range r.Headers {
		b = kbin.AppendNullableBytes(kbin.AppendBytes(b, []byte(h.Key)), h.Value)
	}
	return sha256.Sum256(b)
}

// findReleases brings position.releases up to date, if some of the fetched records were delayed.
func (c *copier) findReleases(ctx context.Context, p admin.TopicPartition, fetched []*kgo.Record) error {
	at, due := c.reached[p], int64(0)
	if at.shared == 0 || c.sourceID == "" || at.releases.unusable {
		return nil
	}
	for _, r := range fetched {
		due = max(due, dueAt(r))
	}
	if due == 0 {
		return nil
	}
	err := c.readReleases(ctx, p, due)
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return fatalError(fmt.Sprintf("cannot find out which delayed records the target has released in topic %s: "+
			"allow the worker Read and DescribeConfigs there, and restart the connector", p.Topic))
	}
	return err
}

func (c *copier) readReleases(ctx context.Context, p admin.TopicPartition, due int64) error {
	target, at := admin.New(c.target, requestTimeout), c.reached[p]
	own := &at.releases
	if own.offsets == nil {
		configs, err := describeConfigs(ctx, c.target, []string{p.Topic})
		if err != nil {
			return err
		}
		*own = ownReleases{unusable: !isTimed(configs[p.Topic][config.TimedDelivery]), next: at.shared, offsets: map[[32]byte][]int64{}}
		if own.unusable {
			return nil
		}
	}
	topics, err := target.Topics(ctx, p.Topic)
	if err != nil {
		return err
	}
	if len(topics) == 0 || int(p.Partition) >= len(topics[0].Partitions) {
		return fmt.Errorf("the target does not list partition %d of topic %s", p.Partition, p.Topic)
	}
	for deadline := time.Now().Add(releaseTimeout); time.Now().Before(deadline) && ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		if d, known := target.Delayed(ctx, topics[0])[p.Partition]; known && (d.NextDue == nil || d.NextDue.UnixMilli() > due) {
			break
		}
	}
	starts, err := target.StartOffsets(ctx, p.Topic)
	if err != nil {
		return err
	}
	start, err := starts.Of(p.Topic, p.Partition)
	if err != nil {
		return err
	}
	reader := target.PartitionReader(topics[0].Locate(p.Partition), direct.Uncommitted, maxFetch)
	own.next, err = reader.ReadToEnd(ctx, max(own.next, start), own.add)
	return err
}

// add takes note of the target's next record.
func (own *ownReleases) add(r *kgo.Record) {
	if slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == originHeader }) {
		own.lastCopy = r.Offset
	} else if dueAt(r) != 0 && len(own.offsets) < maxReleases {
		d := digest(r)
		own.offsets[d] = append(own.offsets[d], r.Offset)
	}
}

// skipRelease reports whether the target has released a record itself. unwritten says whether copies of earlier records are
// yet to be written.
func (at *position) skipRelease(r *kgo.Record, unwritten bool) bool {
	own := &at.releases
	if len(own.offsets) == 0 || dueAt(r) == 0 {
		return false
	}
	d := digest(r)
	offsets := own.offsets[d]
	if len(offsets) == 0 {
		return false
	}
	if own.offsets[d] = offsets[1:]; len(offsets) == 1 {
		delete(own.offsets, d)
	}
	if late := unwritten || own.lastCopy > offsets[0]; late && at.hold.source == 0 {
		at.hold = offsetSync{r.Offset, offsets[0]}
	} else if late {
		at.hold = offsetSync{r.Offset, min(at.hold.target, offsets[0])}
	}
	return true
}
