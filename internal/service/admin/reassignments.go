package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/wire"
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
func (c *PlacementClient) Reassignments(ctx context.Context) ([]Reassignment, error) {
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
	sortByPartition(moves, func(m Reassignment) TopicPartition { return TopicPartition{Topic: m.Topic, Partition: m.Partition} })
	return moves, nil
}

// noteMovesTimeout is short, because a cluster without a controller does not list its moves.
const noteMovesTimeout = time.Second

// NoteMoves tells the topics which of their replicas are about to go. It does nothing if the cluster does not say.
func (c *PlacementClient) NoteMoves(ctx context.Context, topics []Topic) {
	isBehind := func(p Partition) bool { return len(p.ISR) < len(p.Replicas) }
	if !slices.ContainsFunc(topics, func(t Topic) bool { return slices.ContainsFunc(t.Partitions, isBehind) }) {
		return // a move ends when all its replicas are in sync
	}
	ctx, cancel := context.WithTimeout(ctx, noteMovesTimeout)
	defer cancel()
	moves, _ := c.Reassignments(ctx)
	removing := map[string]map[int32][]int32{}
	for _, m := range moves {
		if removing[m.Topic] == nil {
			removing[m.Topic] = map[int32][]int32{}
		}
		removing[m.Topic][m.Partition] = m.Removing
	}
	for i := range topics {
		topics[i].removing = removing[topics[i].Name]
	}
}

// CancelReassignments stops the given reassignments. Their partitions revert to their previous replicas.
func (c *PlacementClient) CancelReassignments(ctx context.Context, partitions []TopicPartition) error {
	var moves []placement.Move
	for _, p := range partitions {
		moves = append(moves, placement.Move{Topic: p.Topic, Partition: p.Partition})
	}
	return c.Reassign(ctx, moves)
}

// alterAssignments sends one request for moves that have the same reason, and returns the first error. A move to nil
// cancels a reassignment. It is no error if there is none.
func (c *PlacementClient) alterAssignments(ctx context.Context, moves []placement.Move) error {
	request := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	request.TimeoutMillis = int32(c.timeout.Milliseconds())
	request.AllowReplicationFactorChange = slices.ContainsFunc(moves, func(m placement.Move) bool {
		return m.To == nil || len(m.From) != len(m.To)
	})
	if moves[0].Reason != "" {
		wire.SetTag(&request.UnknownTags, wire.ReasonTag, moves[0].Reason)
	}
	for i, m := range moves {
		if i == 0 || m.Topic != moves[i-1].Topic {
			request.Topics = append(request.Topics, kmsg.AlterPartitionAssignmentsRequestTopic{Topic: m.Topic})
		}
		t := &request.Topics[len(request.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: m.Partition, Replicas: m.To})
	}
	response, err := request.RequestWith(ctx, c.kafka)
	if err == nil {
		err = codeError(response.ErrorCode, response.ErrorMessage)
	}
	if err != nil {
		return err
	}
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			if err := codeError(p.ErrorCode, p.ErrorMessage); err != nil && !errors.Is(err, kerr.NoReassignmentInProgress) {
				return fmt.Errorf("%s-%d: %w", t.Topic, p.Partition, err)
			}
		}
	}
	return nil
}

// Reassign starts moving partitions and returns without waiting for their replicas to be copied. If no move changes the
// replication factor, the request asks the cluster to forbid such changes (KIP-860). The cluster then rejects a move if
// the replication factor has changed since the move was planned.
//
// Moves without a reason count as a user's choice.
func (c *PlacementClient) Reassign(ctx context.Context, moves []placement.Move) error {
	byReason := map[placement.Reason][]placement.Move{}
	for _, m := range moves {
		byReason[m.Reason] = append(byReason[m.Reason], m)
	}
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		for part := range slices.Chunk(byReason[reason], movesPerRequest) {
			if err := c.alterAssignments(ctx, part); err != nil {
				return err
			}
		}
	}
	return nil
}

// movesPerRequest is below the number of changes that a controller accepts in one request.
const movesPerRequest = 5000

// ErrMovesContinue is returned by Move if its context is done while replicas are being copied.
var ErrMovesContinue = errors.New("interrupted; the cluster will finish the reassignments that have already started")

// Move moves partitions, waits until all replicas are copied, and makes the first replica of each partition its leader.
// The context needs no deadline, because the client's timeout limits each request.
func (c *PlacementClient) Move(ctx context.Context, moves []placement.Move) error {
	var partitions []TopicPartition
	for _, m := range moves {
		partitions = append(partitions, TopicPartition{Topic: m.Topic, Partition: m.Partition})
	}
	err := c.withTimeout(ctx, func(ctx context.Context) error { return c.Reassign(ctx, moves) })
	for pending := true; pending && err == nil; {
		err = c.withTimeout(ctx, func(ctx context.Context) error {
			current, err := c.Reassignments(ctx)
			pending = slices.ContainsFunc(current, func(r Reassignment) bool {
				return slices.Contains(partitions, TopicPartition{Topic: r.Topic, Partition: r.Partition})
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
	missed, err := c.notAt(ctx, moves, func(m placement.Move) []int32 { return m.To })
	if err != nil {
		return fmt.Errorf("the reassignments have ended, but their result is unknown: %w", err)
	}
	if missed != nil {
		return fmt.Errorf("%s-%d: %w", missed.Topic, missed.Partition, ErrOvertaken)
	}
	return c.withTimeout(ctx, func(ctx context.Context) error {
		_, err := c.topics.ElectLeaders(ctx, partitions, false)
		return err
	})
}

// ErrOvertaken means that the cluster or another user has changed the replicas of a partition that a command was moving.
var ErrOvertaken = errors.New("its move was cancelled or replaced")

// CheckPlan returns ErrOvertaken unless all partitions are still where their moves begin.
func (c *PlacementClient) CheckPlan(ctx context.Context, moves []placement.Move) error {
	changed, err := c.notAt(ctx, moves, func(m placement.Move) []int32 { return m.From })
	if changed != nil {
		return fmt.Errorf("%s-%d: %w", changed.Topic, changed.Partition, ErrOvertaken)
	}
	return err
}

// notAt returns a move whose partition is neither on the expected brokers nor on its way there, or nil.
func (c *PlacementClient) notAt(
	ctx context.Context, moves []placement.Move, expected func(placement.Move) []int32,
) (*placement.Move, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	var partitions []placement.Partition
	err := c.askOneBroker(ctx, func(broker kmsg.Requestor) (err error) {
		partitions, err = currentPartitions(ctx, broker)
		return err
	})
	if err != nil {
		return nil, err
	}
	current := byName(partitions)
	for i, m := range moves {
		// A partition is missing if the user may move it but not see it.
		p := current[TopicPartition{Topic: m.Topic, Partition: m.Partition}]
		if p != nil && (len(p.Replicas) != len(expected(m)) || len(without(p.Replicas, expected(m))) > 0) {
			return &moves[i], nil
		}
	}
	return nil, nil
}

// withTimeout runs a request with the client's timeout.
func (c *PlacementClient) withTimeout(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	return f(ctx)
}

func addReassignments(ctx context.Context, broker kmsg.Requestor, to map[TopicPartition]Reassignment) error {
	current, err := listReassignments(ctx, broker)
	for _, r := range current {
		to[TopicPartition{Topic: r.Topic, Partition: r.Partition}] = r
	}
	return err
}
