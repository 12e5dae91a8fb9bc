package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/placement"
)

// Reassignment is a partition whose replicas are being moved.
type Reassignment struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Replicas  []int32 `json:"replicas"` // both old and new replicas
	Adding    []int32 `json:"adding"`
	Removing  []int32 `json:"removing"`
}

// Reassignments returns all reassignments in progress.
func (c *Client) Reassignments(ctx context.Context) ([]Reassignment, error) {
	return listReassignments(ctx, c.kafka)
}

func listReassignments(ctx context.Context, broker kmsg.Requestor) ([]Reassignment, error) {
	request := kmsg.NewPtrListPartitionReassignmentsRequest() // a request without topics lists all reassignments
	response, err := request.RequestWith(ctx, broker)
	if err == nil {
		err = codeError(response.ErrorCode, response.ErrorMessage)
	}
	if err != nil {
		return nil, fmt.Errorf("list reassignments: %w", err)
	}
	moves := []Reassignment{}
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			moves = append(moves, Reassignment{t.Topic, p.Partition, append([]int32{}, p.Replicas...), append([]int32{}, p.AddingReplicas...), append([]int32{}, p.RemovingReplicas...)})
		}
	}
	sortByPartition(moves, func(m Reassignment) TopicPartition { return TopicPartition{m.Topic, m.Partition} })
	return moves, nil
}

// CancelReassignments stops the given reassignments. Their partitions revert to their previous replicas.
func (c *Client) CancelReassignments(ctx context.Context, partitions []TopicPartition) error {
	var request kadm.AlterPartitionAssignmentsReq
	for _, p := range partitions {
		request.CancelAssign(p.Topic, p.Partition)
	}
	return c.alterAssignments(ctx, request)
}

// alterAssignments sends a request that starts or cancels reassignments, and returns the first error. Cancelling a
// reassignment that is not in progress is not an error.
func (c *Client) alterAssignments(ctx context.Context, request kadm.AlterPartitionAssignmentsReq) error {
	answers, err := c.admin.AlterPartitionAssignments(ctx, request)
	if err != nil {
		return Explain(err, "")
	}
	for _, one := range answers.Sorted() {
		if one.Err != nil && !errors.Is(one.Err, kerr.NoReassignmentInProgress) {
			return fmt.Errorf("%s-%d: %w", one.Topic, one.Partition, Explain(one.Err, one.ErrMessage))
		}
	}
	return nil
}

// Reassign starts moving partitions and returns without waiting for their replicas to be copied. If no move changes the
// replication factor, the request asks the cluster to forbid such changes (KIP-860). The cluster then rejects a move if
// the replication factor has changed since the move was planned.
func (c *Client) Reassign(ctx context.Context, moves []placement.Move) error {
	if !slices.ContainsFunc(moves, func(m placement.Move) bool { return len(m.From) != len(m.To) }) {
		ctx = kadm.ForbidAlterRf(ctx)
	}
	for part := range slices.Chunk(moves, movesPerRequest) {
		var request kadm.AlterPartitionAssignmentsReq
		for _, m := range part {
			request.Assign(m.Topic, m.Partition, m.To)
		}
		if err := c.alterAssignments(ctx, request); err != nil {
			return err
		}
	}
	return nil
}

// movesPerRequest is below the number of changes that a controller accepts in one request.
const movesPerRequest = 5000

// ErrMovesContinue is returned by Move if its context is done while replicas are being copied.
var ErrMovesContinue = errors.New("interrupted; the cluster will finish the moves that have already started")

// Move moves partitions, waits until all replicas are copied, and makes the first replica of each partition its leader.
// The context needs no deadline, because the client's timeout limits each request.
func (c *Client) Move(ctx context.Context, moves []placement.Move) error {
	var partitions []TopicPartition
	for _, m := range moves {
		partitions = append(partitions, TopicPartition{m.Topic, m.Partition})
	}
	err := c.withTimeout(ctx, func(ctx context.Context) error { return c.Reassign(ctx, moves) })
	for pending := true; pending && err == nil; {
		err = c.withTimeout(ctx, func(ctx context.Context) error {
			current, err := c.Reassignments(ctx)
			pending = slices.ContainsFunc(current, func(r Reassignment) bool {
				return slices.Contains(partitions, TopicPartition{r.Topic, r.Partition})
			})
			return err
		})
		if pending && err == nil {
			select {
			case <-time.After(200 * time.Millisecond):
			case <-ctx.Done():
			}
		}
		if ctx.Err() != nil {
			return ErrMovesContinue
		}
	}
	if err != nil {
		return err
	}
	return c.withTimeout(ctx, func(ctx context.Context) error {
		_, err := c.ElectLeaders(ctx, partitions, false)
		return err
	})
}

// withTimeout runs a request with the client's timeout.
func (c *Client) withTimeout(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	return f(ctx)
}

// Placement returns a plan whose starting point is where the replicas will be once any ongoing reassignments have
// finished. The plan moves no replicas to fenced brokers, whose ids are returned in down, nor to brokers whose log
// directories are all cordoned.
func (c *Client) Placement(ctx context.Context) (plan *placement.Plan, down []int32, err error) {
	l, err := c.layout(ctx)
	if err != nil {
		return nil, nil, err
	}
	return l.plan, l.down, nil
}

// layout is where the replicas of a cluster are, and where they may go.
type layout struct {
	plan                   *placement.Plan
	usable, down, cordoned []int32 // each broker is in one of these
	topics                 []Topic
	moving                 map[TopicPartition]Reassignment
}

// askOneBroker calls read with a broker for all of its requests, and again with another one if that broker fails.
//
// Any broker's metadata can be behind the controller's, so a plan could miss a topic or a move that the previous command
// has just finished. A Gregor node catches up before it relays a response of the controller. Its metadata is therefore
// current once the same node has listed the reassignments.
func (c *Client) askOneBroker(ctx context.Context, read func(broker kmsg.Requestor) error) error {
	for {
		cluster, err := c.brokers(ctx)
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

func (c *Client) layout(ctx context.Context) (l *layout, err error) {
	err = c.askOneBroker(ctx, func(broker kmsg.Requestor) (err error) {
		l, err = c.layoutFrom(ctx, broker)
		return err
	})
	return l, err
}

func (c *Client) layoutFrom(ctx context.Context, broker kmsg.Requestor) (*layout, error) {
	if _, err := listReassignments(ctx, broker); err != nil { // makes the list of brokers current
		return nil, err
	}
	cluster, err := c.brokersFrom(ctx, broker)
	if err != nil {
		return nil, err
	}
	l := &layout{moving: map[TopicPartition]Reassignment{}}
	var brokers []placement.Broker
	for i, cordoned := range c.cordoned(ctx, cluster.Brokers) {
		switch b := cluster.Brokers[i]; {
		case b.Fenced:
			l.down = append(l.down, b.ID)
		case cordoned:
			l.cordoned = append(l.cordoned, b.ID)
		default:
			l.usable = append(l.usable, b.ID)
			brokers = append(brokers, placement.Broker{ID: b.ID, Rack: *cmp.Or(b.Rack, new(""))})
		}
	}
	// The metadata lists both the old and the new replicas of a partition that is moving. A move can start or end at any
	// time, so the moves are listed before and after it.
	if err := addReassignments(ctx, broker, l.moving); err != nil {
		return nil, err
	}
	if l.topics, err = currentTopics(ctx, broker); err != nil {
		return nil, err
	}
	if err := addReassignments(ctx, broker, l.moving); err != nil {
		return nil, err
	}
	var partitions []placement.Partition
	for _, t := range l.topics {
		for _, p := range t.Partitions {
			partitions = append(partitions, placement.Partition{Topic: t.Name, Number: p.Partition, Replicas: l.target(p)})
		}
	}
	l.plan = placement.New(brokers, partitions)
	return l, nil
}

func addReassignments(ctx context.Context, broker kmsg.Requestor, to map[TopicPartition]Reassignment) error {
	current, err := listReassignments(ctx, broker)
	for _, r := range current {
		to[TopicPartition{r.Topic, r.Partition}] = r
	}
	return err
}

// target returns the replicas that a partition has once its reassignment, if any, has finished.
func (l *layout) target(p Partition) []int32 {
	if r, moving := l.moving[TopicPartition{p.Topic, p.Partition}]; moving {
		return without(r.Replicas, r.Removing)
	}
	return p.Replicas
}

// leaving returns the brokers that reassignments only take replicas from, such as one that is being drained.
func (l *layout) leaving() []int32 {
	var losing, gaining []int32
	for _, r := range l.moving { // any order
		losing, gaining = append(losing, without(r.Removing, losing)...), append(gaining, without(r.Adding, gaining)...)
	}
	return without(losing, gaining)
}
