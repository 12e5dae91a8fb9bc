package mirror

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/admin"
	"github.com/gregorhq/gregor/internal/kafka"
)

const (
	// maxRecords is the maximum number of records written at a time.
	maxRecords = 10_000
	// maxFetch limits the compressed data that a task buffers from each broker, and maxBatch limits the size of a
	// decompressed batch.
	maxFetch, maxBatch = 8 << 20, 256 << 20
	// syncInterval is the longest that a copied record waits for its offset sync if no other records follow.
	syncInterval = time.Second
)

// originHeader names the clusters that a record has passed through. It is needed when copied topics keep their names,
// because the topic name then does not show where a record came from. Without the header, two clusters that mirror each
// other would copy each record back and forth forever.
const originHeader = "mirror.origin"

// copier copies records from a set of partitions.
type copier struct {
	*task
	consumer           *kgo.Client
	reading            map[admin.TopicPartition]string // the partitions that the consumer reads, with their topic ids
	latest             bool                            // skip existing records, unless an earlier task stored positions
	unwanted           *regexp.Regexp                  // configs that are not copied
	syncs              *syncWriter
	sourceID, targetID string // the cluster ids for originHeader; "" for none

	// records is the result of the last call to poll, and originals holds the corresponding source records.
	records   []connect.SourceRecord
	originals []*kgo.Record // nil where the entry in records only stores a position
}

// copyTopics is the part of a connector that copies topics. See start in mirror.go.
func (t *task) copyTopics(ctx context.Context) error {
	c := &copier{task: t, reading: map[admin.TopicPartition]string{}, latest: t.config["consumer.auto.offset.reset"] == "latest"}
	var err error
	if c.unwanted, err = anyOf(t.config.List("config.properties.exclude")); err != nil {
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
	c.consumer, err = t.connectSource(kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxBytes(maxFetch), kgo.MaxDecompressBatchBytes(maxBatch))
	if err != nil {
		return err
	}
	t.closers = append(t.closers, c.consumer.Close)
	t.copier = c
	t.repeat("find topics", t.seconds("refresh.topics.interval.seconds"), c.findPartitions)
	if t.config.Bool("sync.topic.configs.enabled") {
		t.repeat("copy configs", t.seconds("sync.topic.configs.interval.seconds"), c.copyConfigs)
	}
	if t.config.Bool("sync.topic.acls.enabled") && t.isFirst() {
		t.repeat("copy ACLs", t.seconds("sync.topic.acls.interval.seconds"), t.copyACLs)
	}
	t.repeat("write offset syncs", syncInterval, func(context.Context) ([]connect.SourceRecord, error) {
		c.syncs.flush()
		return nil, nil
	})
	return nil
}

// place returns the key under which the task's position in a partition is stored. Kafka Connect calls this key the
// source partition.
func (c *copier) place(p admin.TopicPartition) map[string]any {
	return map[string]any{"cluster": c.sourceAlias, "topic": p.Topic, "partition": int64(p.Partition)}
}

// position returns a record that only stores a position: last is the offset of the last record that the task has read.
// The topic id lets a later task detect that the topic was recreated. The lag is purely informational.
func (c *copier) position(p admin.TopicPartition, id string, last, lag int64) connect.SourceRecord {
	return connect.SourceRecord{Source: c.place(p), Position: map[string]any{"offset": last, "lag": max(lag, 0), "topic_id": id}}
}

// noID is the id of every topic if the source is too old to support topic ids.
var noID = kafka.TopicID{}.String()

// replaced reports whether a topic was recreated, given its previous and current ids. An empty id means that the id is
// unknown.
func replaced(before, now string) bool {
	return before != now && before != "" && before != noID && now != noID
}

// start returns the offset at which the task begins to read a partition. If that offset no longer exists, the consumer
// begins at the earliest offset that still exists. If an earlier task has stored a position for the partition, start
// sets c.latest to false.
func (c *copier) start(p admin.TopicPartition, id string) kgo.Offset {
	position := c.positions(c.place(p))
	last, known := position["offset"].(int64)
	if !known {
		return kgo.NewOffset().AtStart()
	}
	c.latest = false
	if before, _ := position["topic_id"].(string); replaced(before, id) {
		return kgo.NewOffset().AtStart()
	}
	return kgo.NewOffset().At(last + 1)
}

// poll returns the next records.
func (c *copier) poll(ctx context.Context) ([]connect.SourceRecord, error) {
	c.records, c.originals = nil, nil
	fetches := c.consumer.PollRecords(ctx, maxRecords)
	fetches.EachPartition(func(f kgo.FetchTopicPartition) {
		if len(f.Records) == 0 {
			return
		}
		name, partition := c.remote(f.Topic), f.Partition
		for _, r := range f.Records {
			if c.comesFromTarget(r) {
				continue
			}
			copied := connect.Record{Topic: name, Partition: &partition, Key: r.Key, Value: r.Value, Timestamp: r.Timestamp}
			for _, h := range r.Headers {
				copied.Headers = append(copied.Headers, connect.Header{Name: h.Key, Value: h.Value})
			}
			if c.sourceID != "" {
				copied.Headers = append(copied.Headers, connect.Header{Name: originHeader, Value: []byte(c.sourceID)})
			}
			c.records, c.originals = append(c.records, connect.SourceRecord{Record: copied}), append(c.originals, r)
		}
		p, last := admin.TopicPartition{Topic: f.Topic, Partition: partition}, f.Records[len(f.Records)-1].Offset
		c.records, c.originals = append(c.records, c.position(p, c.reading[p], last, f.HighWatermark-last-1)), append(c.originals, nil)
	})
	// Handle errors last: c.handle can remove a topic from c.reading, and the code above needs the topic's id from that
	// map.
	var failed error
	fetches.EachError(func(topic string, partition int32, err error) {
		if err := c.handle(topic, partition, err); err != nil {
			failed = err
		}
	})
	if failed != nil {
		return nil, failed // the next task reads the records again
	}
	return c.records, nil
}

// comesFromTarget reports whether a record was in the target cluster before it was copied to the source cluster.
func (c *copier) comesFromTarget(r *kgo.Record) bool {
	return c.targetID != "" && slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == originHeader && string(h.Value) == c.targetID })
}

// handle handles a partition's fetch error. It returns only permanent errors.
func (c *copier) handle(topic string, partition int32, err error) error {
	switch {
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded), errors.Is(err, kgo.ErrClientClosed):
		return nil
	case errors.Is(err, kerr.UnknownTopicID), errors.Is(err, kerr.UnknownTopicOrPartition):
		c.forget(topic)
		return nil
	}
	var lost *kgo.ErrDataLoss
	var code *kerr.Error
	if errors.As(err, &lost) || errors.As(err, &code) && code.Retriable {
		c.host.Logger.Warn("cannot read records", "topic", topic, "partition", partition, "error", err)
		return nil
	}
	return fmt.Errorf("read partition %d of topic %s: %w", partition, topic, admin.Explain(err, ""))
}

// forget stops reading a topic that was deleted. If the topic was recreated, findPartitions picks it up again.
func (c *copier) forget(topic string) {
	for p := range c.reading {
		if p.Topic == topic {
			delete(c.reading, p)
		}
	}
	c.consumer.PurgeTopicsFromConsuming(topic)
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
