package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/placement"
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
	request := kmsg.NewPtrListPartitionReassignmentsRequest() // a request without topics lists all reassignments
	response, err := request.RequestWith(ctx, c.kafka)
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
	var request kadm.AlterPartitionAssignmentsReq
	sameNumber := true
	for _, m := range moves {
		request.Assign(m.Topic, m.Partition, m.To)
		sameNumber = sameNumber && len(m.From) == len(m.To)
	}
	if sameNumber {
		ctx = kadm.ForbidAlterRf(ctx)
	}
	return c.alterAssignments(ctx, request)
}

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
	cluster, err := c.brokers(ctx)
	if err != nil {
		return nil, nil, err
	}
	var brokers []placement.Broker
	cordoned := c.cordoned(ctx, cluster.Brokers)
	for i, b := range cluster.Brokers {
		if b.Fenced {
			down = append(down, b.ID)
		}
		if b.Fenced || cordoned[i] {
			continue
		}
		one := placement.Broker{ID: b.ID}
		if b.Rack != nil {
			one.Rack = *b.Rack
		}
		brokers = append(brokers, one)
	}
	topics, err := c.Topics(ctx)
	if err != nil {
		return nil, nil, err
	}
	current, err := c.Reassignments(ctx)
	if err != nil {
		return nil, nil, err
	}
	targets := map[TopicPartition][]int32{}
	for _, r := range current {
		targets[TopicPartition{r.Topic, r.Partition}] = slices.DeleteFunc(r.Replicas, func(id int32) bool { return slices.Contains(r.Removing, id) })
	}
	var partitions []placement.Partition
	for _, t := range topics {
		for _, p := range t.Partitions {
			replicas := p.Replicas
			if target, moving := targets[TopicPartition{p.Topic, p.Partition}]; moving {
				replicas = target
			}
			partitions = append(partitions, placement.Partition{Topic: t.Name, Number: p.Partition, Replicas: replicas})
		}
	}
	return placement.New(brokers, partitions), down, nil
}
