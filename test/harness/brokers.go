package harness

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Brokers is a cluster: all of its nodes. Joined and Settle use only Kafka's protocol, so they also serve nodes without
// an HTTP port, pods, and Apache Kafka. Their options tell a client how to reach the nodes, and how to log in.
type Brokers []*Broker

// NewBrokers returns a cluster whose other nodes join the first. Their data and logs go to dir. It starts no node.
func NewBrokers(binary, dir string, size int) Brokers {
	all := make(Brokers, size)
	for i := range all {
		b := NewBroker(binary, filepath.Join(dir, fmt.Sprintf("data-%d", i)))
		b.LogFile = filepath.Join(dir, fmt.Sprintf("node-%d.log", i))
		if i > 0 {
			b.Flags = []string{"--join", all[0].Address}
		}
		all[i] = b
	}
	return all
}

// Start starts the nodes of a new cluster in order, so that their ids are their indexes, and lets the cluster settle.
// The caller calls Kill, even after an error.
func (all Brokers) Start(ctx context.Context) error {
	for _, b := range all {
		if err := b.Start(ctx); err != nil {
			return err
		}
	}
	return all.Settle(ctx)
}

// Kill kills the nodes that are running.
func (all Brokers) Kill() {
	for _, b := range all {
		b.Process.Kill()
	}
}

// Addresses returns the addresses of all nodes.
func (all Brokers) Addresses() (addresses []string) {
	for _, b := range all {
		addresses = append(addresses, b.Address)
	}
	return addresses
}

// Joined returns nil if each node lists all nodes, and otherwise the reason.
func (all Brokers) Joined(ctx context.Context, options ...kgo.Opt) error {
	noTopics := []kmsg.MetadataRequestTopic{}
	return all.check(ctx, noTopics, options)
}

// Settle waits until each node lists all nodes and the same topics, and says that every partition has a leader and all its
// replicas in sync. It gives up after Patience, or when a node is not running.
func (all Brokers) Settle(ctx context.Context, options ...kgo.Opt) error {
	err := AwaitEvery(ctx, 200*time.Millisecond, Patience, func() error { return all.check(ctx, nil, options) })
	if err != nil {
		return fmt.Errorf("the cluster has not settled: %w", err)
	}
	return nil
}

// check asks every node, because any one of them may lack the latest metadata. Nil stands for all topics.
func (all Brokers) check(ctx context.Context, topics []kmsg.MetadataRequestTopic, options []kgo.Opt) error {
	for _, b := range all {
		if err := b.checkRunning(); err != nil {
			return err
		}
	}
	var first map[string]int
	for _, b := range all {
		metadata, err := b.metadata(ctx, topics, options)
		if err == nil {
			err = checkSettled(metadata, len(all))
		}
		if err != nil {
			return fmt.Errorf("the node at %s: %w", b.Address, err)
		}
		counts := partitionCounts(metadata)
		if first == nil {
			first = counts
		}
		if !maps.Equal(counts, first) {
			return fmt.Errorf("the node at %s lists the topics %v, and the first node %v", b.Address, counts, first)
		}
	}
	return nil
}

func partitionCounts(metadata *kmsg.MetadataResponse) map[string]int {
	counts := map[string]int{}
	for _, t := range metadata.Topics {
		counts[*t.Topic] = len(t.Partitions)
	}
	return counts
}

func (b *Broker) metadata(ctx context.Context, topics []kmsg.MetadataRequestTopic, options []kgo.Opt) (*kmsg.MetadataResponse, error) {
	client, err := kgo.NewClient(slices.Concat(options, []kgo.Opt{kgo.SeedBrokers(b.Address), kgo.DisableClientMetrics()})...)
	if err != nil {
		return nil, Permanent(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	request := kmsg.MetadataRequest{Topics: topics}
	return request.RequestWith(ctx, client.SeedBrokers()[0])
}

func checkSettled(metadata *kmsg.MetadataResponse, size int) error {
	if len(metadata.Brokers) != size {
		return fmt.Errorf("%d of %d nodes are listed", len(metadata.Brokers), size)
	}
	for _, t := range metadata.Topics {
		for _, p := range t.Partitions {
			isLed := p.ErrorCode == 0 && p.Leader >= 0
			if !isLed || len(p.ISR) != len(p.Replicas) {
				return fmt.Errorf("partition %d of %s: leader %d, replicas %v, in sync %v, error %d",
					p.Partition, *t.Topic, p.Leader, p.Replicas, p.ISR, p.ErrorCode)
			}
		}
	}
	return nil
}
