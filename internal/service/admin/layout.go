package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/kit/tagged"
)

// Layout is where the replicas of a cluster are, and where they may go.
type Layout struct {
	placement.Cluster
	// FromController is false for Apache Kafka and older versions of Gregor. The layout then has only the topics that the
	// user may see, and no traffic, owners or eligible replicas. Such a cluster does not know drained nodes either.
	FromController bool
	// Unmeasured lists the running brokers of such a cluster that have not reported their disks.
	Unmeasured []placement.Unchecked
}

// Plan returns a plan without moves. It gives no replicas to the brokers in Unmeasured, whose disks may be full.
func (l *Layout) Plan() *placement.Plan {
	cluster := l.Cluster
	cluster.Brokers = slices.Clone(l.Brokers)
	for i := range cluster.Brokers {
		b := &cluster.Brokers[i]
		if slices.ContainsFunc(l.Unmeasured, func(u placement.Unchecked) bool { return u.Node == b.ID }) {
			b.Cordoned = true
		}
	}
	return placement.New(cluster)
}

// BrokersWhere returns the ids of the brokers for which holds is true.
func (l *Layout) BrokersWhere(holds func(placement.Broker) bool) (ids []int32) {
	for _, b := range l.Brokers {
		if holds(b) {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// Down returns the brokers that are down.
func (l *Layout) Down() []int32 {
	return l.BrokersWhere(func(b placement.Broker) bool { return b.Down })
}

// Knows reports whether a node is registered, votes, or has replicas.
func (l *Layout) Knows(id int32) bool {
	return slices.Contains(l.Voters, id) ||
		slices.ContainsFunc(l.Brokers, func(b placement.Broker) bool { return b.ID == id }) ||
		slices.ContainsFunc(l.Partitions, func(p placement.Partition) bool { return p.IsOn(id) })
}

// Layout returns the current layout. It takes at most the client's timeout.
func (c *PlacementClient) Layout(ctx context.Context) (l *Layout, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	var answer placement.Layout
	for {
		waited := answer.Again
		err = c.askOneBroker(ctx, func(broker kmsg.Requestor) (err error) {
			answer, err = tagged.Send(ctx, broker, layoutCommand, wire.LayoutQuery{})
			olderController := err == nil && answer == (placement.Layout{})
			if olderController || errors.Is(err, tagged.ErrUnknown) {
				l, err = c.assembleLayout(ctx, broker)
			}
			return err
		})
		if answer.Again && pause(ctx) == nil {
			continue
		}
		switch {
		case answer.Again || waited && err != nil:
			return nil, errors.New(`the cluster has no active controller: see "gregor status", ` +
				`and "gregor cluster recover --help" if its voters are lost for good`)
		case answer.Error != "":
			return nil, RefusedError(answer.Error)
		case answer.Cluster != nil:
			return &Layout{Cluster: *answer.Cluster, FromController: true}, nil
		}
		return l, err
	}
}

// askOneBroker calls read with a broker for all of its requests, and again with another one if that broker fails.
//
// Any broker's metadata can be behind the controller's, so a plan could miss a topic or a move that the previous command
// has just finished. A Gregor node catches up before it relays a response of the controller. Its metadata is therefore
// current once the same node has listed the reassignments.
func (c *PlacementClient) askOneBroker(ctx context.Context, read func(broker kmsg.Requestor) error) error {
	for {
		cluster, err := c.nodes.brokers(ctx)
		if err != nil {
			return err
		}
		if cluster.Controller < 0 {
			return read(c.kafka)
		}
		broker := &watchedBroker{Requestor: c.kafka.Broker(int(cluster.Controller))}
		err = read(broker)
		tryAnother := err != nil && broker.failed || errors.Is(err, kerr.NotController)
		if !tryAnother || pause(ctx) != nil {
			return err
		}
	}
}

// watchedBroker notes whether its last request went without a response.
type watchedBroker struct {
	kmsg.Requestor
	failed bool
}

func (b *watchedBroker) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	response, err := b.Requestor.Request(ctx, request)
	b.failed = err != nil
	return response, err
}

// assembleLayout uses only Kafka's requests.
func (c *PlacementClient) assembleLayout(ctx context.Context, broker kmsg.Requestor) (*Layout, error) {
	partitions, err := currentPartitions(ctx, broker)
	if err != nil {
		return nil, err
	}
	cluster, err := c.nodes.brokersFrom(ctx, broker)
	if err != nil {
		return nil, err
	}
	l := &Layout{Cluster: placement.Cluster{Partitions: partitions}}
	for _, b := range cluster.Brokers {
		l.Brokers = append(l.Brokers, placement.Broker{ID: b.ID, Rack: *cmp.Or(b.Rack, new("")), Down: b.Fenced})
	}
	if quorum := c.nodes.Quorum(ctx); quorum != nil {
		for _, m := range quorum.Members {
			if quorum.IsVoter(m.Node) {
				l.Voters = append(l.Voters, m.Node)
			}
		}
	}
	c.addDisks(ctx, l)
	return l, nil
}

// currentPartitions returns the partitions of some topics, or all that the user may see.
func currentPartitions(ctx context.Context, broker kmsg.Requestor, names ...string) (all []placement.Partition, _ error) {
	// The metadata lists both the old and the new replicas of a partition that is moving. A move can start or end at any
	// time, so the moves are listed before and after it.
	moving := map[TopicPartition]Reassignment{}
	if err := addReassignments(ctx, broker, moving); err != nil {
		return nil, err
	}
	topics, err := currentTopics(ctx, broker, names...)
	if err != nil {
		return nil, err
	}
	if err := addReassignments(ctx, broker, moving); err != nil {
		return nil, err
	}
	for _, t := range topics {
		for _, p := range t.Partitions {
			one := placement.Partition{Topic: t.Name, Number: p.Partition, Replicas: p.Replicas, Leader: p.Leader, InSync: p.ISR}
			if r, moves := moving[TopicPartition{Topic: t.Name, Partition: p.Partition}]; moves {
				one.Replicas, one.Adding, one.Removing = without(r.Replicas, r.Removing), r.Adding, r.Removing
			}
			all = append(all, one)
		}
	}
	return all, nil
}

func byName(partitions []placement.Partition) map[TopicPartition]*placement.Partition {
	named := make(map[TopicPartition]*placement.Partition, len(partitions))
	for i := range partitions {
		named[TopicPartition{Topic: partitions[i].Topic, Partition: partitions[i].Number}] = &partitions[i]
	}
	return named
}

// addMinInSync reads min.insync.replicas for all partitions. A topic without its own value gets at least largestDefault.
func (c *PlacementClient) addMinInSync(ctx context.Context, l *Layout, largestDefault int) error {
	request := kmsg.NewPtrDescribeConfigsRequest()
	for _, p := range l.Partitions {
		if p.Number == 0 {
			request.Resources = append(request.Resources, kmsg.DescribeConfigsRequestResource{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: p.Topic, ConfigNames: []string{"min.insync.replicas"}})
		}
	}
	if len(request.Resources) == 0 {
		return nil
	}
	response, err := request.RequestWith(ctx, c.kafka)
	if err != nil {
		return err
	}
	least := map[string]int{}
	for _, r := range response.Resources {
		if err := codeError(r.ErrorCode, r.ErrorMessage); err != nil {
			return fmt.Errorf("topic %q: %w", r.ResourceName, err)
		}
		for _, config := range r.Configs {
			if least[r.ResourceName], err = strconv.Atoi(*cmp.Or(config.Value, new(""))); err != nil {
				return err
			}
			if config.Source != kmsg.ConfigSourceDynamicTopicConfig {
				least[r.ResourceName] = max(least[r.ResourceName], largestDefault)
			}
		}
	}
	for i := range l.Partitions {
		l.Partitions[i].MinInSync = least[l.Partitions[i].Topic]
	}
	return nil
}
