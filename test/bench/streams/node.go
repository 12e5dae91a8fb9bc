package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

// node is the Gregor node that holds the topics of one workload.
type node struct {
	load    string
	dir     string // for the node's data and the applications' state
	epoch   time.Time
	keys    [][]byte
	cluster harness.Brokers
	client  *kgo.Client
	admin   *kadm.Client
}

var padding = []byte(strings.Repeat("abcdefgh", 10))

// startNode starts a node, and writes the topics that both sides of a workload share.
func startNode(load string) (n *node, err error) {
	n = &node{load: load, epoch: time.Now().Add(-24 * time.Hour)}
	for i := range keys {
		n.keys = append(n.keys, fmt.Appendf(nil, "key-%06d", i))
	}
	n.client, err = kgo.NewClient(kgo.SeedBrokers(*broker), kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(10*time.Millisecond), kgo.MaxBufferedRecords(50_000))
	if err != nil {
		return nil, err
	}
	n.admin = kadm.NewClient(n.client)
	if err := n.start(); err != nil {
		n.close()
		return nil, err
	}
	return n, nil
}

func (n *node) start() (err error) {
	if n.dir, err = os.MkdirTemp("", "bench-streams"); err != nil {
		return err
	}
	b := &harness.Broker{Binary: *gregor, Dir: filepath.Join(n.dir, "node"), Address: *broker, Flags: []string{"--log-level", "warn"}}
	// The delay is just long enough for all of Java's threads to join the first generation. A restore is charged for it.
	b.Set("group.initial.rebalance.delay.ms=100")
	n.cluster = harness.Brokers{b}
	if err := b.Launch(); err != nil {
		return err
	}
	if err := n.cluster.Settle(context.Background()); err != nil {
		return err
	}
	if n.load == restoring {
		return n.fillChangelog()
	}
	if err := n.create("table"); err != nil {
		return err
	}
	return n.produce("table", 0, keys, func(i int64) *kgo.Record {
		return &kgo.Record{Key: n.keys[i], Value: padding[:40], Timestamp: n.epoch.Add(-time.Second)} // before all input
	})
}

func (n *node) close() {
	n.client.Close()
	n.cluster.Kill()
	_ = os.RemoveAll(n.dir)
}

// passRecords returns the number of records in one pass.
func (n *node) passRecords() int64 {
	if n.load == restoring {
		return *restore / rowSize
	}
	return *records
}

func (n *node) create(topics ...string) error {
	for _, topic := range topics {
		if _, err := n.admin.CreateTopic(context.Background(), partitions, 1, nil, topic); err != nil {
			return fmt.Errorf("create topic %s: %w", topic, err)
		}
	}
	return nil
}

// fillInput writes the records with numbers from first up to end. Their timestamps advance by 1 ms every 100 records.
func (n *node) fillInput(topic string, first, end int64) error {
	return n.produce(topic, first, end, func(i int64) *kgo.Record {
		return &kgo.Record{Key: n.keys[i*7919%keys], Value: padding, Timestamp: n.epoch.Add(time.Duration(i/100) * time.Millisecond)}
	})
}

// fillTable writes all rows for the new keys of "rekey-join", and then an update for every 1,000 records of fillInput.
func (n *node) fillTable(topic string, first, end int64) error {
	const recordsPerUpdate = 1000
	from := first / recordsPerUpdate
	if first == 0 {
		from = -keys
	}
	return n.produce(topic, from, end/recordsPerUpdate, func(i int64) *kgo.Record {
		at := n.epoch.Add(time.Duration(i*recordsPerUpdate/100) * time.Millisecond)
		return &kgo.Record{Key: append([]byte("r"), n.keys[(i+keys)%keys]...), Value: padding[:40], Timestamp: at}
	})
}

func (n *node) fillChangelog() error {
	if err := n.create(restoring+"-in", restoring+"-st-changelog"); err != nil {
		return err
	}
	random := rand.New(rand.NewPCG(1, 2)) // compressible data would make the stores much smaller than intended
	return n.produce(restoring+"-st-changelog", 0, n.passRecords(), func(i int64) *kgo.Record {
		key := fmt.Appendf(nil, "key-%08d", i)
		text := make([]byte, rowSize-len(key))
		for j := range text {
			text[j] = byte('!' + random.IntN(90))
		}
		return &kgo.Record{Key: key, Value: text, Timestamp: n.epoch}
	})
}

func (n *node) produce(topic string, first, end int64, record func(int64) *kgo.Record) error {
	var sent kgo.FirstErrPromise
	for i := first; i < end; i++ {
		r := record(i)
		r.Topic = topic
		n.client.Produce(context.Background(), r, sent.Promise())
	}
	return sent.Err()
}

// waitForResults waits until an application has committed all of its input. It fails if the application has written too
// few results, because the two sides would then have done different work.
func (n *node) waitForResults(id string, input int64) error {
	ctx := context.Background()
	if err := harness.Await(ctx, patience, func() error { return n.checkCommitted(ctx, id) }); err != nil {
		return err
	}
	ends, err := n.admin.ListEndOffsets(ctx, id+"-out")
	if err != nil {
		return err
	}
	var written int64 // includes transaction markers
	ends.Each(func(o kadm.ListedOffset) { written += o.Offset })
	want := input
	if n.load == "count-cached" {
		want = input / *records * keys // each pass changes each key
	}
	if written < want {
		return fmt.Errorf("%s has written %d results instead of %d", id, written, want)
	}
	return nil
}

// checkCommitted fails unless an application has committed its last input up to the end. In a repartition topic, that end
// includes transaction markers.
func (n *node) checkCommitted(ctx context.Context, id string) error {
	offsets, err := n.admin.FetchOffsets(ctx, id)
	if err != nil {
		return err
	}
	for topic, commits := range offsets {
		isLastInput := topic == id+"-in" && n.load != rekeyJoin || strings.HasSuffix(topic, "-repartition")
		if !isLastInput {
			continue
		}
		ends, err := n.admin.ListEndOffsets(ctx, topic)
		if err = errors.Join(err, ends.Error()); err != nil {
			return err
		}
		for number, end := range ends[topic] {
			if at := commits[number].At; at != end.Offset {
				return fmt.Errorf("%s has committed %d of %d offsets of %s-%d", id, at, end.Offset, topic, number)
			}
		}
		return nil
	}
	return fmt.Errorf("%s has committed nothing", id)
}
