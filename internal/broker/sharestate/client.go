package sharestate

import (
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Client sends operations to the share coordinators of the cluster.
type Client struct {
	rt      loop.Runtime
	node    kafka.NodeID
	local   *Service
	cluster route.Cluster
	create  func()
	retries loop.Loop
}

// NewClient returns the client of a node. local is the node's own coordinator. create starts creating
// __share_group_state, and may be called from any goroutine.
func NewClient(rt loop.Runtime, node kafka.NodeID, local *Service, cluster route.Cluster, create func()) *Client {
	return &Client{rt: rt, node: node, local: local, cluster: cluster, create: create, retries: rt.Loop("share state retries")}
}

const (
	// retryTimeout is how long a Client retries. Even with the duration of the last attempt added, the total stays
	// below the 30 seconds that Kafka clients wait for a response.
	retryTimeout = 15 * time.Second
	minBackoff   = 5 * time.Millisecond
	maxBackoff   = 250 * time.Millisecond
	// maxParallel limits how many operations of one call to DoAll are in progress at a time.
	maxParallel = 128
)

// Do applies an operation to a share partition, and calls done once, from any goroutine, possibly before Do returns. If
// the coordinator stays unavailable, the error is COORDINATOR_NOT_AVAILABLE, but the operation may still have been
// applied.
func (c *Client) Do(op Operation, p kafka.SharePartition, arg State, done func(Result)) {
	c.retry(op, call{p, arg}, c.rt.Now().Add(retryTimeout), minBackoff, done)
}

// DoAll applies an operation to several share partitions, with the argument arg(i) for partitions[i]. It calls done
// with the results, in order.
func (c *Client) DoAll(op Operation, partitions []kafka.SharePartition, arg func(i int) State, done func([]Result)) {
	results, deadline := make([]Result, len(partitions)), c.rt.Now().Add(retryTimeout)
	var mu sync.Mutex
	started, missing := min(len(partitions), maxParallel), len(partitions)
	var start func(i int)
	start = func(i int) {
		c.retry(op, call{partitions[i], arg(i)}, deadline, minBackoff, func(r Result) {
			mu.Lock()
			results[i], started, missing = r, started+1, missing-1
			next, last := started-1, missing == 0
			mu.Unlock()
			if last {
				done(results)
			} else if next < len(partitions) {
				c.retries.Do(func() { start(next) })
			}
		})
	}
	if len(partitions) == 0 {
		done(results)
	}
	for i := range min(len(partitions), maxParallel) {
		start(i)
	}
}

func (c *Client) retry(op Operation, what call, deadline time.Time, pause time.Duration, done func(Result)) {
	if c.rt.Now().After(deadline) {
		done(Result{Code: kafka.CoordinatorNotAvailable})
		return
	}
	c.attempt(op, what, func(r Result) {
		switch {
		case r.Code == kafka.NotCoordinator, r.Code == kafka.CoordinatorNotAvailable,
			r.Code == kafka.CoordinatorLoadInProgress:
		// If this node knows the partition, the coordinator's metadata is out of date, so retry.
		case r.Code == kafka.UnknownTopicOrPartition && exists(c.local.topics, what.partition):
		default:
			done(r)
			return
		}
		c.retries.After(pause, func() { c.retry(op, what, deadline, backoff.Double(pause, minBackoff, maxBackoff), done) })
	})
}

func (c *Client) attempt(op Operation, what call, done func(Result)) {
	number := c.local.PartitionFor(what.partition.String())
	switch to := c.cluster.Leader(kafka.TopicPartition{Topic: kafka.ShareGroupStateTopic, Partition: number}); to {
	case c.node:
		c.local.Do(op, what.partition, what.arg, done)
	case kafka.NoNode:
		if c.cluster.PartitionCount(kafka.ShareGroupStateTopic) == 0 {
			c.create()
		}
		done(Result{Code: kafka.CoordinatorNotAvailable})
	default:
		c.cluster.Send(to, encode(op, what.partition, what.arg),
			func(resp kmsg.Response, _ error) { done(resultOf(resp)) })
	}
}

// encode returns the request for an operation on one share partition.
func encode(op Operation, p kafka.SharePartition, arg State) kmsg.Request {
	switch op {
	case Initialize:
		return &kmsg.InitializeShareGroupStateRequest{GroupID: p.Group,
			Topics: []kmsg.InitializeShareGroupStateRequestTopic{{
				TopicID: p.Topic, Partitions: []kmsg.InitializeShareGroupStateRequestTopicPartition{
					{Partition: p.Partition, StateEpoch: arg.StateEpoch, StartOffset: arg.Start}}}}}
	case Read:
		return &kmsg.ReadShareGroupStateRequest{GroupID: p.Group, Topics: []kmsg.ReadShareGroupStateRequestTopic{{
			TopicID: p.Topic, Partitions: []kmsg.ReadShareGroupStateRequestTopicPartition{
				{Partition: p.Partition, LeaderEpoch: arg.LeaderEpoch}}}}}
	case Write:
		change := kmsg.WriteShareGroupStateRequestTopicPartition{Partition: p.Partition, StateEpoch: arg.StateEpoch,
			LeaderEpoch: arg.LeaderEpoch, StartOffset: arg.Start, DeliveryCompleteCount: arg.Complete}
		for _, b := range arg.Batches {
			change.StateBatches = append(change.StateBatches, kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch{
				FirstOffset: b.First, LastOffset: b.Last, DeliveryState: int8(b.State), DeliveryCount: b.Count})
		}
		return &kmsg.WriteShareGroupStateRequest{Version: 1, GroupID: p.Group,
			Topics: []kmsg.WriteShareGroupStateRequestTopic{{
				TopicID: p.Topic, Partitions: []kmsg.WriteShareGroupStateRequestTopicPartition{change}}}}
	case Delete:
		return &kmsg.DeleteShareGroupStateRequest{GroupID: p.Group, Topics: []kmsg.DeleteShareGroupStateRequestTopic{{
			TopicID: p.Topic, Partitions: []kmsg.DeleteShareGroupStateRequestTopicPartition{{Partition: p.Partition}}}}}
	}
	return &kmsg.ReadShareGroupStateSummaryRequest{Version: 1, GroupID: p.Group,
		Topics: []kmsg.ReadShareGroupStateSummaryRequestTopic{{TopicID: p.Topic,
			Partitions: []kmsg.ReadShareGroupStateSummaryRequestTopicPartition{{Partition: p.Partition,
				LeaderEpoch: -1}}}}}
}

// resultOf returns the result in the response to a request for one share partition. The response is nil if the request
// has failed.
func resultOf(response kmsg.Response) Result {
	switch resp := response.(type) {
	case *kmsg.InitializeShareGroupStateResponse:
		if len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1 {
			return Result{Code: kafka.ErrorCode(resp.Topics[0].Partitions[0].ErrorCode)}
		}
	case *kmsg.WriteShareGroupStateResponse:
		if len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1 {
			return Result{Code: kafka.ErrorCode(resp.Topics[0].Partitions[0].ErrorCode)}
		}
	case *kmsg.DeleteShareGroupStateResponse:
		if len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1 {
			return Result{Code: kafka.ErrorCode(resp.Topics[0].Partitions[0].ErrorCode)}
		}
	case *kmsg.ReadShareGroupStateResponse:
		if len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1 {
			p := resp.Topics[0].Partitions[0]
			r := Result{State{StateEpoch: p.StateEpoch, Start: p.StartOffset}, kafka.ErrorCode(p.ErrorCode)}
			for _, b := range p.StateBatches {
				r.Batches = append(r.Batches, Batch{b.FirstOffset, b.LastOffset, Delivery(b.DeliveryState),
					b.DeliveryCount})
			}
			return r
		}
	case *kmsg.ReadShareGroupStateSummaryResponse:
		if len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1 {
			p := resp.Topics[0].Partitions[0]
			return Result{State{p.StateEpoch, p.LeaderEpoch, p.StartOffset, p.DeliveryCompleteCount, nil},
				kafka.ErrorCode(p.ErrorCode)}
		}
	}
	return Result{Code: kafka.CoordinatorNotAvailable}
}
