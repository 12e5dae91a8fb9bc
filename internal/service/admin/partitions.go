package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

// Partition describes a partition and its replicas.
type Partition struct {
	Topic       string  `json:"topic"`
	Partition   int32   `json:"partition"`
	Leader      int32   `json:"leader"` // -1: none
	LeaderEpoch int32   `json:"leader_epoch"`
	Replicas    []int32 `json:"replicas"`
	ISR         []int32 `json:"isr"`
	Offline     []int32 `json:"offline"`
	Error       string  `json:"error,omitempty"`
	Damage      string  `json:"damage,omitempty"` // what is wrong with a replica; only Partitions sets it
}

// Leaderless reports whether the partition has no leader, in which case it can be neither written to nor read from.
func (p Partition) Leaderless() bool { return p.Leader < 0 }

// UnderReplicated reports whether any of the partition's replicas is out of sync.
func (p Partition) UnderReplicated() bool { return len(p.ISR) < len(p.Replicas) }

// Partitions returns the partitions of the named topics, or of all topics. Unlike Topics, it checks whether the brokers
// are reachable, because while a cluster has no controller, the cluster's metadata still names leaders that are down.
func (c *Client) Partitions(ctx context.Context, names ...string) ([]Partition, diagnose.NotChecked, error) {
	topics, err := c.Topics(ctx, names...)
	if err != nil {
		return nil, nil, err
	}
	cluster, err := c.Nodes.brokers(ctx)
	if err != nil {
		return nil, nil, err
	}
	c.Nodes.probe(ctx, cluster.Brokers)
	removeDownBrokers(topics, cluster.Brokers)
	markOfflineReplicas(topics, cluster.Brokers)
	partitions := []Partition{}
	for _, t := range topics {
		partitions = append(partitions, t.Partitions...)
	}
	return partitions, refused(diagnose.PartDamage, cluster.Brokers), nil
}

// removeDownBrokers removes all brokers that are down or unreachable from the partitions' leaders and in-sync replicas.
func removeDownBrokers(topics []Topic, brokers []Broker) {
	serving := map[int32]bool{}
	for _, b := range brokers {
		serving[b.ID] = b.State == Serving
	}
	for _, t := range topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if !serving[p.Leader] {
				p.Leader = -1
			}
			p.ISR = slices.DeleteFunc(p.ISR, func(id int32) bool { return !serving[id] })
		}
	}
}

// Election is the outcome of electing a partition's leader.
type Election struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Elected   bool   `json:"elected"` // false: the leader stayed the same
	Error     string `json:"error,omitempty"`
}

// ElectLeaders makes the first replica of each partition its leader (a preferred election). An unclean election instead
// elects a replica that is not in sync if no in-sync replica is alive, which may lose records. If partitions is nil,
// ElectLeaders covers all partitions. An election that was not needed has Elected false and no error.
func (c *Client) ElectLeaders(ctx context.Context, partitions []TopicPartition, unclean bool) ([]Election, error) {
	how := kadm.ElectPreferredReplica
	if unclean {
		how = kadm.ElectLiveReplica
	}
	var set kadm.TopicsSet // nil for all
	if partitions != nil {
		set = partitionSet(partitions)
	}
	results, err := c.admin.ElectLeaders(ctx, how, set)
	if err != nil {
		return nil, fmt.Errorf("elect leaders: %w", Explain(err, ""))
	}
	elections := []Election{}
	for _, partitions := range results { // any order
		for _, r := range partitions { // any order
			e := Election{Topic: r.Topic, Partition: r.Partition, Elected: r.Err == nil}
			if r.Err != nil && !errors.Is(r.Err, kerr.ElectionNotNeeded) {
				e.Error = Explain(r.Err, r.ErrMessage).Error()
			}
			elections = append(elections, e)
		}
	}
	sortByPartition(elections, func(e Election) TopicPartition { return TopicPartition{Topic: e.Topic, Partition: e.Partition} })
	return elections, nil
}
