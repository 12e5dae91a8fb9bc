// Package route carries the requests that coordinators and partition leaders send to the leaders of other partitions, and
// those of the services that the active controller steers.
package route

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Cluster finds and calls the leaders of partitions. Its methods may be called from any goroutine.
type Cluster interface {
	// PartitionCount returns 0 if the topic does not exist.
	PartitionCount(topic string) int32
	// Leader returns the leader of a partition, or kafka.NoNode if it has none.
	Leader(tp kafka.TopicPartition) kafka.NodeID
	// Send sends a request to a node, which may be this one. It calls answered exactly once with the response or an
	// error, asynchronously and from any goroutine.
	Send(to kafka.NodeID, request kmsg.Request, answered func(kmsg.Response, error))
}

// Queue sends one request at a time to each node. Items that are added while a request is in flight go into the next
// one. Add must be called on Loop, and the queue calls its functions there.
type Queue[T any] struct {
	Cluster Cluster
	Loop    loop.Loop
	// Next returns the request for at least one of the waiting items, the items in it, and the remaining ones.
	Next func(waiting []T) (request kmsg.Request, sent, rest []T)
	// Answered handles a response, which is nil if the node could not be reached.
	Answered func(sent []T, response kmsg.Response)

	waiting map[kafka.NodeID][]T // has an entry while a request is in flight, or about to be sent
}

// Add queues an item for a node.
func (q *Queue[T]) Add(to kafka.NodeID, item T) {
	if q.waiting == nil {
		q.waiting = map[kafka.NodeID][]T{}
	}
	waiting, busy := q.waiting[to]
	q.waiting[to] = append(waiting, item)
	if !busy {
		q.Loop.Do(func() { q.send(to) }) // runs after concurrent items have been added, to batch them
	}
}

func (q *Queue[T]) send(to kafka.NodeID) {
	if len(q.waiting[to]) == 0 {
		delete(q.waiting, to)
		return
	}
	request, sent, rest := q.Next(q.waiting[to])
	q.waiting[to] = rest
	q.Cluster.Send(to, request, func(response kmsg.Response, _ error) {
		q.Loop.Do(func() {
			q.Answered(sent, response)
			q.send(to)
		})
	})
}
