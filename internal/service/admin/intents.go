package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// ControlPlacement carries out a command. It does not wait for the moves that follow from it.
func (c *PlacementClient) ControlPlacement(ctx context.Context, command wire.PlacementCommand) error {
	_, err := control(ctx, c.nodes, placementCommand, command, c.timeout, nil)
	return err
}

// WatchLayout calls done with one layout after another, until it returns true or an error. The context needs no deadline.
func (c *PlacementClient) WatchLayout(ctx context.Context, done func(*Layout) (bool, error)) error {
	for {
		began := time.Now()
		l, err := c.Layout(ctx)
		if err != nil {
			return err
		}
		if !l.FromController {
			return errors.New("a node with an older version has become the active controller: repeat the command")
		}
		if finished, err := done(l); finished || err != nil {
			return err
		}
		select {
		case <-time.After(200*time.Millisecond + 3*time.Since(began)): // a large layout is costly for the controller
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// OnlyCopyError means that a node has records that no other node has.
type OnlyCopyError struct {
	Node       int32
	Partitions []placement.Name
	// Survivors are the other nodes with replicas of those partitions, which may lack the newest records. Electable
	// lists the topics of those replicas.
	Survivors []int32
	Electable []string
}

func (e *OnlyCopyError) Error() string {
	what := fmt.Sprintf("%s-%d", e.Partitions[0].Topic, e.Partitions[0].Partition)
	if len(e.Partitions) > 1 {
		what = fmt.Sprintf("%d partitions, such as %s", len(e.Partitions), what)
	}
	if len(e.Survivors) > 0 {
		return fmt.Sprintf(`node %d has the only copy of %s that is known to be complete: start it and run "gregor cluster drain %[1]d"; `+
			`if its disk is lost, elect the replicas on nodes %[3]v with "gregor partition elect --unclean -- %[4]s", `+
			`which loses only what they had not copied, and repeat this command; `+
			`"gregor cluster remove %[1]d --discard-data" gives up whatever is left`, e.Node, what, e.Survivors, strings.Join(e.Electable, " "))
	}
	return fmt.Sprintf(`node %d has the only copy of %s: start it and run "gregor cluster drain %[1]d", `+
		`or give up those records with "gregor cluster remove %[1]d --discard-data"`, e.Node, what)
}

// CheckStopped returns an error that matches ErrStillServing unless the controller has fenced a node.
func (c *PlacementClient) CheckStopped(ctx context.Context, id int32) error {
	cluster, err := c.nodes.brokers(ctx)
	if err != nil {
		return err
	}
	isListed := slices.ContainsFunc(cluster.Brokers, func(b Broker) bool { return b.ID == id && !b.Fenced })
	if isListed || slices.Contains(cluster.OnOtherListeners, id) {
		return withCode(ErrStillServing, "node %d is serving: stop it first", id)
	}
	return nil
}

// CheckOnlyCopies returns an *OnlyCopyError if a registered node has the only copy of a partition.
func (c *PlacementClient) CheckOnlyCopies(ctx context.Context, id int32) error {
	l, err := c.Layout(ctx)
	if err != nil {
		return fmt.Errorf("cannot check whether node %d has the only copy of a partition: %w", id, err)
	}
	// Before version 4.0, Apache Kafka does not list the brokers that are down.
	isRemoved := l.FromController && !slices.ContainsFunc(l.Brokers, func(b placement.Broker) bool { return b.ID == id })
	if only := l.OnlyCopies(id); len(only) > 0 && !isRemoved {
		e := &OnlyCopyError{Node: id, Partitions: only}
		e.findSurvivors(l.Cluster)
		return e
	}
	return nil
}

func (e *OnlyCopyError) findSurvivors(c placement.Cluster) {
	affected := map[placement.Name]bool{}
	for _, name := range e.Partitions {
		affected[name] = true
	}
	for _, p := range c.Partitions {
		if !affected[placement.Name{Topic: p.Topic, Partition: p.Number}] {
			continue
		}
		for _, b := range c.Brokers {
			if b.ID != e.Node && p.IsOn(b.ID) && !slices.Contains(p.Adding, b.ID) {
				e.Survivors, e.Electable = append(e.Survivors, b.ID), append(e.Electable, p.Topic)
			}
		}
	}
	slices.Sort(e.Survivors)
	slices.Sort(e.Electable)
	e.Survivors, e.Electable = slices.Compact(e.Survivors), slices.Compact(e.Electable)
}

// RemoveNode removes a stopped node from the cluster. It returns an error if the node is still serving, because the
// node would simply register again. Unless discard is set, it returns an *OnlyCopyError if the node has the only copy of
// a partition.
func (c *PlacementClient) RemoveNode(ctx context.Context, id int32, discard bool) error {
	for deadline := time.Now().Add(stopDetectionTimeout); ; {
		err := c.CheckStopped(ctx, id)
		if err == nil {
			break
		} else if !errors.Is(err, ErrStillServing) {
			return err
		}
		if time.Now().After(deadline) {
			if q := c.nodes.Quorum(ctx); q != nil && q.Leader < 0 { // no controller can notice that the node has stopped
				return fmt.Errorf("cannot remove node %d while the cluster has no controller: start the voters that are down, "+
					"or see \"gregor cluster recover --help\" if they are lost for good", id)
			}
			return err
		}
		if err := pause(ctx); err != nil {
			return err
		}
	}
	if !discard {
		if err := c.CheckOnlyCopies(ctx, id); err != nil {
			return err
		}
	}
	request := kmsg.NewPtrUnregisterBrokerRequest()
	request.BrokerID = id
	response, err := request.RequestWith(ctx, c.kafka)
	if err != nil {
		return err
	}
	return refusal(response.ErrorCode, response.ErrorMessage)
}
