package main

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// broker is the test's own connection to the cluster. Package streams and Java's Kafka Streams both use this cluster.
type broker struct {
	addr   string
	client *kgo.Client
	admin  *kadm.Client
}

func dial(addr string) (*broker, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.UnknownTopicRetries(-1)) // brokers learn of new topics with a delay
	if err != nil {
		return nil, err
	}
	return &broker{addr, client, kadm.NewClient(client)}, nil
}

// create creates the input and output topics of an application.
func (b *broker) create(ctx context.Context, app string, spec Spec) error {
	var topics []string
	for i := range spec.Inputs {
		topics = append(topics, fmt.Sprintf("%s.in%d", app, i))
	}
	for _, n := range spec.Nodes {
		if n.Op == "to" {
			topics = append(topics, app+"."+n.Args[0])
		}
	}
	made, err := b.admin.CreateTopics(ctx, int32(spec.Partitions), 1, nil, topics...)
	if err != nil {
		return err
	}
	return made.Error()
}

// send writes records to the input topics of an application.
func (b *broker) send(ctx context.Context, app string, records []*kgo.Record) error {
	var copies []*kgo.Record
	for _, r := range records {
		copies = append(copies, &kgo.Record{Topic: app + "." + r.Topic, Key: r.Key, Value: r.Value, Headers: r.Headers, Timestamp: r.Timestamp})
	}
	return b.client.ProduceSync(ctx, copies...).FirstErr()
}

// topics returns the partition count of each of an application's topics, including internal ones. It does not use
// admin.ListTopics, which may return cached metadata.
func (b *broker) topics(ctx context.Context, app string) (map[string]int, error) {
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, b.client)
	if err != nil {
		return nil, err
	}
	mine := map[string]int{}
	for _, t := range resp.Topics {
		if *t.Topic == app+"-gregor-manifest-changelog" || *t.Topic == app+"-gregor-positions-changelog" {
			continue // only Go has them
		}
		if strings.HasPrefix(*t.Topic, app+".") || strings.HasPrefix(*t.Topic, app+"-") {
			mine[*t.Topic] = len(t.Partitions)
		}
	}
	return mine, nil
}

// remaining looks for a partition with records that the application has not processed and committed yet. It returns a
// description of that partition, or "" if there is none. Global tables are not included, because they are read without
// a group.
func (b *broker) remaining(ctx context.Context, app string, spec Spec) (missing string, err error) {
	all, err := b.topics(ctx, app)
	if err != nil {
		return "", err
	}
	var read []string
	for _, n := range spec.Nodes {
		if n.Op == "stream" || n.Op == "table" {
			read = append(read, app+"."+n.Args[0])
		}
	}
	for t := range all {
		if isInternalPipe(t) {
			read = append(read, t)
		}
	}
	ends, err := b.admin.ListEndOffsets(ctx, read...)
	if err != nil {
		return "", err
	}
	committed, err := b.admin.FetchOffsets(ctx, app)
	if err != nil {
		return "", err
	}
	ends.Each(func(end kadm.ListedOffset) {
		at, _ := committed.Lookup(end.Topic, end.Partition)
		if end.Err != nil || end.Offset > 0 && at.At < end.Offset {
			missing = fmt.Sprintf("%s-%d is committed up to %d of %d", end.Topic, end.Partition, at.At, end.Offset)
		}
	})
	return missing, nil
}

// isInternalPipe reports whether a topic connects two subtopologies.
func isInternalPipe(topic string) bool {
	return strings.HasSuffix(topic, "-repartition") || strings.HasSuffix(topic, "-topic") && strings.Contains(topic, "FK-JOIN-SUBSCRIPTION")
}

// waitUntilDone waits until an application has processed all of its input. The end of an internal topic is final only
// when all tasks that write to it are done, so the check has to succeed several times in a row. The alive callback
// returns an error if the application has stopped early, and waitUntilDone then returns that error.
func (b *broker) waitUntilDone(ctx context.Context, app string, spec Spec, alive func() error) error {
	missing, times := "", 0
	for times <= len(spec.Nodes)/2 {
		if err := alive(); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("timeout: %s", missing)
		case <-time.After(150 * time.Millisecond):
		}
		var err error
		if missing, err = b.remaining(ctx, app, spec); kerr.IsRetriable(err) {
			missing = err.Error() // a new cluster creates __consumer_offsets only when it gets this request
		} else if err != nil && ctx.Err() == nil {
			return err
		}
		if times++; missing != "" {
			times = 0
		}
	}
	return nil
}

// waitUntilEmpty waits until a group has no members, because until then the other implementation (Go or Java) cannot
// join it.
func (b *broker) waitUntilEmpty(ctx context.Context, group string) error {
	for {
		listed, err := b.admin.ListGroups(ctx) // DescribeGroups does not cover streams groups
		if err != nil {
			return err
		}
		if g, ok := listed[group]; !ok || g.State == "Empty" {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("timeout: group %s still has members", group)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// contents is the data that an application has written to the cluster: the records of all its topics, their settings,
// and the committed offsets.
type contents struct {
	records map[string][][]*kgo.Record
	configs map[string]string
	offsets map[string]string
}

func (b *broker) read(ctx context.Context, app string) (*contents, error) {
	counts, err := b.topics(ctx, app)
	if err != nil {
		return nil, err
	}
	c := &contents{map[string][][]*kgo.Record{}, map[string]string{}, map[string]string{}}
	topics := slices.Sorted(maps.Keys(counts))
	from, left := map[string]map[int32]kgo.Offset{}, map[string]int64{}
	ends, err := b.admin.ListEndOffsets(ctx, topics...)
	if err != nil {
		return nil, err
	}
	for _, t := range topics {
		c.records[t] = make([][]*kgo.Record, counts[t])
		from[t] = map[int32]kgo.Offset{}
	}
	ends.Each(func(end kadm.ListedOffset) {
		if end.Offset > 0 {
			from[end.Topic][end.Partition] = kgo.NewOffset().At(0)
			left[fmt.Sprint(end.Topic, end.Partition)] = end.Offset
		}
	})
	client, err := kgo.NewClient(kgo.SeedBrokers(b.addr), kgo.ConsumePartitions(from), kgo.ConsumeResetOffset(kgo.NoResetOffset()))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	for len(left) > 0 {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err0(); err != nil {
			return nil, err
		}
		for _, e := range fetches.Errors() {
			return nil, fmt.Errorf("read %s-%d: %w", e.Topic, e.Partition, e.Err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			c.records[r.Topic][r.Partition] = append(c.records[r.Topic][r.Partition], r)
			if p := fmt.Sprint(r.Topic, r.Partition); r.Offset+1 >= left[p] {
				delete(left, p)
			}
		})
	}
	return c, b.describe(ctx, app, topics, c)
}

// describe adds the topic settings and the committed offsets, with their metadata, to c.
func (b *broker) describe(ctx context.Context, app string, topics []string, c *contents) error {
	configs, err := b.admin.DescribeTopicConfigs(ctx, topics...)
	if err != nil {
		return err
	}
	for _, topic := range configs {
		var own []string
		for _, config := range topic.Configs {
			if config.Source == kmsg.ConfigSourceDynamicTopicConfig {
				own = append(own, config.Key+"="+config.MaybeValue())
			}
		}
		slices.Sort(own)
		c.configs[topic.Name] = strings.Join(own, " ")
	}
	offsets, err := b.admin.FetchOffsets(ctx, app)
	if err != nil {
		return err
	}
	offsets.Each(func(o kadm.OffsetResponse) {
		if o.At > 0 { // Java also commits positions at the beginning of a partition
			c.offsets[fmt.Sprintf("%s-%d", o.Topic, o.Partition)] = fmt.Sprintf("%d %s", o.At, progress(o.Metadata))
		}
	})
	return nil
}

// progress describes the metadata of a committed offset (TopicPartitionMetadata): the partition time, and the names of
// the window stores that emit results when windows close. It omits the time up to which each store has emitted results,
// because Java does not always commit the latest value of that time for every topic.
func progress(metadata string) string {
	b, err := base64.StdEncoding.DecodeString(metadata)
	if err != nil || len(b) < 9 || b[0] != 2 {
		return fmt.Sprintf("unknown metadata %q", metadata)
	}
	summary := fmt.Sprint("time ", int64(binary.BigEndian.Uint64(b[1:])))
	if b = b[9:]; len(b) < 4 {
		return summary
	}
	var stores []string
	for n := binary.BigEndian.Uint32(b); n > 0; n-- {
		if b = b[4:]; len(b) < 4 {
			return fmt.Sprintf("invalid metadata %q", metadata)
		}
		size := int(binary.BigEndian.Uint32(b))
		if len(b) < 4+size+8 {
			return fmt.Sprintf("invalid metadata %q", metadata)
		}
		if name := string(b[4 : 4+size]); !strings.HasPrefix(name, "~") { // only Go commits the times of operators
			stores = append(stores, name)
		}
		b = b[size+8:]
	}
	if len(stores) == 0 {
		return summary
	}
	slices.Sort(stores)
	return summary + " windows of " + strings.Join(stores, ", ")
}
