package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/streamcommit"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

const (
	// maxRecords is the maximum number of records written at a time.
	maxRecords = 10_000
	// maxFetch limits the compressed data that a task buffers from each broker, and maxBatch limits the size of a
	// decompressed batch.
	maxFetch, maxBatch = 8 << 20, 256 << 20
	// syncInterval is the longest that a copied record waits for its offset sync if no other records follow.
	syncInterval = time.Second
	// examineDelay is how long a task waits before it examines a partition that it cannot read.
	examineDelay = time.Second
)

// originHeader names the clusters that a record has passed through. It is needed when copied topics keep their names,
// because the topic name then does not show where a record came from. Without the header, two clusters that mirror each
// other would copy each record back and forth forever.
const originHeader = "mirror.origin"

// copier copies records from a set of partitions.
type copier struct {
	*task
	consumer           *kgo.Client
	reading            map[admin.TopicPartition]bool      // the partitions that the consumer reads
	reached            map[admin.TopicPartition]*position // also has the partitions that it no longer reads
	finding            *job                               // runs findPartitions
	marking            *job                               // runs markEnds
	retentions         map[string]int64                   // delete.retention.ms of the compacted topics
	schemas            *targetSchemas                     // nil until the task copies schemas
	latest             bool                               // skip existing records, unless an earlier task stored positions
	unwanted           *regexp.Regexp                     // configs that are not copied
	syncs              *syncWriter
	stall              stall
	sourceID, targetID string // the cluster ids for originHeader; "" for none

	// records is the result of the last call to copy, and originals holds the corresponding source records.
	records   []connect.SourceRecord
	originals []*kgo.Record // nil where the entry in records only stores a position
}

// copyTopics is the part of a connector that copies topics. See start in mirror.go.
func (t *task) copyTopics(ctx context.Context) error {
	c := &copier{task: t, reading: map[admin.TopicPartition]bool{}, reached: map[admin.TopicPartition]*position{},
		retentions: map[string]int64{}, latest: t.config["consumer.auto.offset.reset"] == "latest"}
	var err error
	if c.unwanted, err = anyOf(t.config.List("config.properties.exclude")); err != nil {
		return err
	}
	if err := c.recallGaps(ctx); err != nil {
		return err
	}
	if t.identity && t.config.Bool("origin.header.enabled") {
		for client, id := range map[*kgo.Client]*string{t.source: &c.sourceID, t.target: &c.targetID} {
			cluster, err := kadm.NewClient(client).BrokerMetadata(ctx)
			if err != nil {
				return admin.Explain(err, "")
			}
			*id = cluster.Cluster
		}
	}
	topic, connectTo, err := t.openSyncs(ctx)
	if err != nil {
		return err
	}
	writer, err := connectTo()
	if err != nil {
		return err
	}
	c.syncs = newSyncWriter(writer, topic, int64(t.config.Int("offset.lag.max")))
	t.closers = append(t.closers, c.syncs.close)
	// Transaction markers are not copied, but positions move past them, and so reach the end of their partitions.
	c.consumer, err = t.connectSource(kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.AlwaysRetryEOF(), // a broker that stops must not fail the task; t.source reports wrong TLS or SASL settings
		kgo.FetchMaxBytes(maxFetch), kgo.MaxDecompressBatchBytes(maxBatch))
	if err != nil {
		return err
	}
	t.closers = append(t.closers, c.consumer.Close)
	t.copier = c
	c.finding = t.repeat("find topics", t.seconds("refresh.topics.interval.seconds"), c.findPartitions)
	c.marking = t.repeat("find the ends of compacted topics", markInterval, c.markEnds)
	if t.config.Bool("sync.topic.configs.enabled") {
		t.repeat("copy configs", t.seconds("sync.topic.configs.interval.seconds"), c.copyConfigs)
	}
	if t.config.Bool("sync.topic.acls.enabled") && t.isFirst() {
		t.repeat("copy ACLs", t.seconds("sync.topic.acls.interval.seconds"), t.copyACLs)
	}
	t.repeat("check the state of stream applications", gapInterval, c.closeGaps)
	c.watchProgress()
	t.repeat("write offset syncs", syncInterval, func(context.Context) ([]connect.SourceRecord, error) {
		c.syncs.flush()
		return nil, nil
	})
	return nil
}

// copy returns the copies of fetched records, and the new positions.
func (c *copier) copy(ctx context.Context, fetches kgo.Fetches) ([]connect.SourceRecord, error) {
	c.records, c.originals = nil, nil
	// Errors come first: after some of them, the consumer has moved to another offset, and its records do not follow the
	// position. If the task fails, the next one reads the records again.
	for _, e := range fetches.Errors() {
		if err := c.handle(admin.TopicPartition{Topic: e.Topic, Partition: e.Partition}, e.Err); err != nil {
			return nil, err
		}
	}
	if fetches.NumRecords() > 0 {
		c.stall.end()
	}
	var schemas []*kgo.Record
	for _, fetch := range fetches {
		for _, topic := range fetch.Topics {
			for _, f := range topic.Partitions {
				first := len(c.originals)
				if err := c.copyPartition(ctx, topic.Topic, kafka.TopicID(topic.TopicID).String(), f); err != nil {
					return nil, err
				} else if c.remote(topic.Topic) == schemasTopic && len(c.originals) > first {
					schemas = append(schemas, c.originals[first:len(c.originals)-1]...) // the last one is the position
				}
			}
		}
	}
	if err := c.checkSchemas(ctx, schemas); err != nil {
		return nil, err
	}
	return c.records, nil
}

// copyPartition adds the copies of one partition's records to c.records, followed by the new position.
func (c *copier) copyPartition(ctx context.Context, topic, id string, f kgo.FetchPartition) error {
	p := admin.TopicPartition{Topic: topic, Partition: f.Partition}
	at := c.reached[p]
	if len(f.Records) == 0 || !c.reading[p] {
		return nil
	} else if admin.IDsDiffer(at.topicID, id) {
		c.forget(topic)
		return nil
	} else if start := min(f.LogStartOffset, f.Records[0].Offset); start > at.next {
		if streamcommit.MayBeInternal(topic) && !c.continues() {
			c.forget(topic) // findPartitions asks the application
			return nil
		}
		if err := c.lose(trimmed(p, at.next, start)); err != nil {
			return err
		}
	}
	if err := c.checkGaps(p, f.Records); err != nil {
		return err
	}
	if err := c.findReleases(ctx, p, f.Records); err != nil {
		return err
	}
	name, first := c.remote(topic), len(c.records)
	for _, r := range f.Records {
		if hasOrigin(r, c.targetID) {
			at.skipOwnRow()
			continue
		}
		if r.Attrs.IsControl() || at.skipRelease(r, len(c.records) > first) {
			continue
		}
		copied := connect.Record{Topic: name, Partition: &p.Partition, Key: r.Key, Value: r.Value, Timestamp: r.Timestamp}
		for _, h := range r.Headers {
			copied.Headers = append(copied.Headers, connect.Header{Name: h.Key, Value: h.Value})
		}
		if c.sourceID != "" {
			copied.Headers = append(copied.Headers, connect.Header{Name: originHeader, Value: []byte(c.sourceID)})
		}
		c.records, c.originals = append(c.records, connect.SourceRecord{Record: copied}), append(c.originals, r)
	}
	last := f.Records[len(f.Records)-1]
	at.next, at.epoch, at.beforeMarker, at.outOfRange = last.Offset+1, last.LeaderEpoch, false, false
	c.records, c.originals = append(c.records, c.store(p, at)), append(c.originals, nil)
	return nil
}

// hasOrigin reports whether a record was copied from the cluster with the given id, which may be "" for none.
func hasOrigin(r *kgo.Record, cluster string) bool {
	return cluster != "" && slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == originHeader && string(h.Value) == cluster })
}

// handle handles a partition's fetch error. It returns only permanent errors.
func (c *copier) handle(p admin.TopicPartition, err error) error {
	var lost *kgo.ErrDataLoss
	var code *kerr.Error
	switch {
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded), errors.Is(err, kgo.ErrClientClosed):
	case errors.Is(err, kerr.UnknownTopicID), errors.Is(err, kerr.UnknownTopicOrPartition):
		c.forget(p.Topic)
	case errors.Is(err, kerr.TopicAuthorizationFailed) && auth.OwnedTopic(p.Topic) != nil:
		c.forget(p.Topic) // wildcards do not cover it on a Gregor source; the lag names it
	case errors.Is(err, kerr.OffsetOutOfRange) && c.reached[p] != nil:
		c.reached[p].outOfRange = true // findPartitions finds out why
		c.forget(p.Topic)
	case errors.As(err, &lost) && c.reached[p] != nil:
		c.reached[p].next, c.reached[p].epoch = lost.ResetTo, -1
		return c.lose(truncated(p, lost.ConsumedTo))
	case errors.As(err, &code) && code.Retriable:
		c.host.Logger.Warn("cannot read records", "topic", p.Topic, "partition", p.Partition, "error", err)
	default:
		return fmt.Errorf("read partition %d of topic %s: %w", p.Partition, p.Topic, admin.Explain(err, ""))
	}
	return nil
}

// forget stops reading a topic whose positions may no longer be valid. If the topic still exists, findPartitions soon
// examines it again.
func (c *copier) forget(topic string) {
	maps.DeleteFunc(c.reading, func(p admin.TopicPartition, _ bool) bool { return p.Topic == topic })
	c.consumer.PurgeTopicsFromConsuming(topic)
	if soon := time.Now().Add(examineDelay); soon.Before(c.finding.due) {
		c.finding.due = soon
	}
}

// committed writes offset syncs for the records from the last poll, which are now on the target.
func (c *copier) committed() error {
	for i, r := range c.originals {
		if r != nil && c.records[i].Offset != nil { // a transformation may have dropped the record
			c.syncs.add(admin.TopicPartition{Topic: r.Topic, Partition: r.Partition}, offsetSync{r.Offset, *c.records[i].Offset})
		}
	}
	c.records, c.originals = nil, nil // the next call to Poll can return other records, such as checkpoints
	return c.syncs.err()
}
