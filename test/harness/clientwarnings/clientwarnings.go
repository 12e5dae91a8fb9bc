// Package clientwarnings checks that correct clients raise no warning about refused, dropped or expiring records, or about their
// authentication, whatever the faults.
//
// Faults cause only a few retries, and those rarely meet compaction. The watch therefore has a producer of its own, which
// repeats the old batches of a topic that is compacted all the time.
package clientwarnings

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Setting makes a node compact soon enough for the repeated batches.
const Setting = "log.cleaner.backoff.ms=200"

const (
	topic    = "compacted"
	interval = 250 * time.Millisecond
	patience = 2 * time.Second
	// remembered is the number of a producer's batches whose retries a partition recognizes.
	remembered = 5
)

// Watch polls the health of a cluster's nodes.
type Watch struct {
	client  *kgo.Client
	stop    context.CancelFunc
	running sync.WaitGroup
	repeats int

	mu         sync.Mutex
	answered   bool
	duplicates int64 // over all nodes and their restarts
	warnings   map[string]error
}

// Start watches the nodes with the ids from 0 to nodes-1, until Stop is called or ctx ends.
func Start(ctx context.Context, client *kgo.Client, nodes int) (*Watch, error) {
	configs := map[string]*string{"cleanup.policy": new("compact"), "internal.segment.bytes": new("1024"),
		"min.cleanable.dirty.ratio": new("0.01"), "min.insync.replicas": new("2")}
	if _, err := kadm.NewClient(client).CreateTopic(ctx, 1, 3, configs, topic); err != nil {
		return nil, fmt.Errorf("create topic %s: %w", topic, err)
	}
	ctx, w := startPolling(ctx, client, nodes)
	w.running.Go(func() {
		for pause(ctx) {
			w.repeatBatches(ctx)
		}
	})
	return w, nil
}

// Observe is like Start, but writes nothing. stop fails if a node has warned, or if none has reported its health.
func Observe(ctx context.Context, client *kgo.Client, nodes int) (stop func() error) {
	_, w := startPolling(ctx, client, nodes)
	return func() error { return errors.Join(w.finish()...) }
}

func startPolling(ctx context.Context, client *kgo.Client, nodes int) (context.Context, *Watch) {
	w := &Watch{client: client, warnings: map[string]error{}}
	ctx, w.stop = context.WithCancel(ctx)
	for node := range nodes {
		w.running.Go(func() { w.poll(ctx, node) })
	}
	return ctx, w
}

func (w *Watch) finish() (failures []error) {
	w.stop()
	w.running.Wait()
	if !w.answered {
		return []error{errors.New("no node has reported its health")}
	}
	return slices.Collect(maps.Values(w.warnings))
}

// Stop returns a summary. It fails if a node has warned, or if none has counted a duplicate.
func (w *Watch) Stop() (string, error) {
	failures := w.finish()
	if w.duplicates == 0 {
		failures = append(failures, errors.New("no node has counted a duplicate"))
	}
	return fmt.Sprintf("at least %d counted, %d sent on purpose to a compacted topic; %d warnings about clients",
		w.duplicates, w.repeats, len(w.warnings)), errors.Join(failures...)
}

func pause(ctx context.Context) bool {
	time.Sleep(interval)
	return ctx.Err() == nil
}

func (w *Watch) poll(ctx context.Context, node int) {
	var counted int64
	for pause(ctx) {
		health, ok := w.health(ctx, node)
		if !ok {
			continue
		}
		if hasRestarted := health.Duplicates < counted; hasRestarted {
			counted = 0
		}
		w.mu.Lock()
		w.answered = true
		w.duplicates += health.Duplicates - counted
		for _, l := range health.Losses {
			w.warnings[fmt.Sprintln(l.Topic, l.ClientID, l.Reason)] = fmt.Errorf("node %d warns of %+v", node, l)
		}
		w.mu.Unlock()
		counted = health.Duplicates
	}
}

func (w *Watch) health(ctx context.Context, node int) (health wire.Health, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	request := &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{}}
	wire.SetTag(&request.UnknownTags, wire.HealthTag, true)
	response, err := request.RequestWith(ctx, w.client.Broker(node))
	ok = err == nil && wire.Tag(&response.UnknownTags, wire.HealthTag, &health)
	return health, ok
}

// repeatBatches writes some batches as a new producer, and then each of them again. It gives up at the first error.
func (w *Watch) repeatBatches(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 3*patience)
	defer cancel()
	id, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, w.client)
	if err != nil || id.ErrorCode != 0 {
		return
	}
	producer := kafka.Producer{ID: id.ProducerID, Epoch: id.ProducerEpoch}
	for n := range int32(remembered) {
		if !w.send(ctx, batch(producer, n, record.Uncompressed)) {
			return
		}
	}
	for n := range int32(remembered) {
		if !pause(ctx) || !w.send(ctx, batch(producer, n, record.Gzip)) {
			return
		}
		w.repeats++
	}
}

// batch returns a producer's nth batch. It fills a segment, and the next one replaces one of its two records.
func batch(producer kafka.Producer, n int32, codec record.Codec) record.Batch {
	options := record.DefaultBatchOptions()
	options.Producer, options.Sequence, options.Codec = producer, 2*n, codec
	b := record.NewBuilder(options)
	b.Add(time.Now().UnixMilli(), []byte("shared"), make([]byte, 600))
	b.Add(time.Now().UnixMilli(), fmt.Append(nil, n), fmt.Append(nil, producer.ID))
	return b.Build()
}

func (w *Watch) send(ctx context.Context, b record.Batch) bool {
	lookup := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new(topic)}}}
	metadata, err := lookup.RequestWith(ctx, w.client)
	if err != nil || len(metadata.Topics[0].Partitions) == 0 {
		return false
	}
	found := metadata.Topics[0]
	request := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: int32(patience.Milliseconds()), Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, TopicID: found.TopicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b}}}}}
	response, err := request.RequestWith(ctx, w.client.Broker(int(found.Partitions[0].Leader)))
	return err == nil && response.Topics[0].Partitions[0].ErrorCode == 0
}
