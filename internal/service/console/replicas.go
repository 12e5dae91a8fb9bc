package console

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

// topicToMove returns the topic in the request's path, and a client, if the user may move replicas.
func (c *call) topicToMove() (*monitor.View, *diagnose.Topic, *admin.Client, error) {
	v, t, err := c.viewTopic()
	if err == nil {
		err = c.needCluster(auth.Alter)
	}
	if err != nil {
		return nil, nil, nil, err
	}
	brokers, err := c.connect()
	return v, t, brokers, err
}

func (c *call) changeReplication(change *Replication) (Change, error) {
	v, t, brokers, err := c.topicToMove()
	if err != nil {
		return Change{}, err
	}
	n := change.Replicas
	if n < 1 || n > math.MaxInt16 {
		return Change{}, invalid("replicas", "replicas must be from 1 to the number of nodes (got %d)", n)
	}
	plan, err := brokers.Placement.PlanReplication(c.ctx, []string{t.Name}, n, nil)
	if err != nil {
		return Change{}, explainPlan("replicas", err)
	}
	command, replicas := commandOn(t.Name, "topic", "alter", "-r", strconv.Itoa(n)), diagnose.Count(n, "replica")
	if len(plan.Moves) == 0 {
		return c.change(command, "%s already has %s, or is getting them.", t.Name, replicas), nil
	}
	return c.startMoves(v, t, plan.Moves, c.change(command, "%s of %s %s %s.", diagnose.Count(len(plan.Moves), "partition"),
		t.Name, diagnose.Verb(len(plan.Moves), "gets", "get"), replicas))
}

func (c *call) movePartition(change *Assignment) (Change, error) {
	v, t, brokers, err := c.topicToMove()
	if err != nil {
		return Change{}, err
	}
	number, err := strconv.Atoi(c.r.PathValue("partition"))
	if err != nil || number < 0 || number >= len(t.Partitions) {
		return Change{}, &admin.NotFoundError{Kind: "partition", Name: c.r.PathValue("partition")}
	}
	from := t.Partitions[number].Replicas
	if err := checkNodes(v, change.Nodes, from); err != nil {
		return Change{}, err
	} else if len(change.Nodes) < len(from) {
		if err := brokers.Placement.CheckMinInSync(c.ctx, t.Name, len(change.Nodes), nil); err != nil {
			return Change{}, explainPlan("nodes", err)
		}
	}
	ids := idTexts(change.Nodes)
	result := c.change(commandOn(t.Name+":"+strconv.Itoa(number), "partition", "move", "--to", strings.Join(ids, ",")),
		"Partition %d is kept on %s %s. Node %s is its preferred leader.", number, diagnose.Verb(len(ids), "node", "nodes"),
		strings.Join(ids, ", "), ids[0])
	if p := t.Partitions[number]; p.Leader < 0 {
		result.warn("The partition has no leader. The move cannot finish until it has one.")
	}
	return c.startMoves(v, t, []placement.Move{{Topic: t.Name, Partition: int32(number), From: from, To: change.Nodes}}, result)
}

// explainPlan keeps the text of an error that says why replicas cannot change, because it names the remedy.
func explainPlan(field string, err error) error {
	if errors.Is(err, kerr.InvalidReplicationFactor) {
		return invalid(field, "%v", err)
	} else if errors.Is(err, kerr.LeaderNotAvailable) {
		return conflict("no_leader", "", "%v", err)
	}
	return err
}

// checkNodes returns an error unless a partition that has the replicas in from can move to the nodes.
func checkNodes(v *monitor.View, nodes, from []int32) error {
	if len(nodes) == 0 {
		return invalid("nodes", "missing nodes: give the id of at least one node")
	}
	for i, id := range nodes {
		switch n := v.Node(id); {
		case n == nil:
			return invalid("nodes", "the cluster has no node %d", id)
		case slices.Contains(nodes[:i], id):
			return invalid("nodes", "node %d is listed twice: a node can have only one replica of a partition", id)
		case !n.Up() && !slices.Contains(from, id):
			return invalid("nodes", "node %d is down: start it, or choose another node", id)
		}
	}
	return nil
}

// commandOn returns a command with one argument after its two words. The argument goes last if it looks like a flag.
func commandOn(argument string, words ...string) string {
	if strings.HasPrefix(argument, "-") {
		return diagnose.Command(append(words, "--", argument)...)
	}
	return diagnose.Command(slices.Insert(words, 2, argument)...)
}

// startMoves adds what the moves cost to their result, and starts them.
func (c *call) startMoves(v *monitor.View, t *diagnose.Topic, moves []placement.Move, result Change) (Change, error) {
	copied := int64(0)
	for _, m := range moves {
		for _, id := range m.To {
			if p := v.Partition(t.Name, m.Partition); p != nil && !slices.Contains(m.From, id) {
				copied += p.Size
			}
		}
	}
	if copied > 0 {
		result.Effect += " The nodes copy " + bytesize.Format(copied) + " while clients keep running."
	}
	if len(moves[0].To) == 1 && len(v.Nodes) > 1 {
		result.warn("With one replica, a partition is unavailable whenever its node is down.")
	}
	return c.apply(result, func(brokers *admin.Client) error { return brokers.Placement.Reassign(c.ctx, moves) }, nil)
}

// reassignments returns the moves of a topic that are in progress, and their partitions.
func (c *call) reassignments(brokers *admin.Client, topic string) ([]admin.Reassignment, []admin.TopicPartition, error) {
	all, err := brokers.Placement.Reassignments(c.ctx)
	all = slices.DeleteFunc(all, func(r admin.Reassignment) bool { return r.Topic != topic })
	return all, convert(all, func(r *admin.Reassignment) admin.TopicPartition {
		return admin.TopicPartition{Topic: topic, Partition: r.Partition}
	}), err
}

func (c *call) moves() (List[Move], error) {
	v, t, err := c.viewTopic()
	if err == nil {
		err = c.needCluster(auth.Describe)
	}
	if err != nil {
		return List[Move]{}, err
	}
	brokers, err := c.connect()
	if err != nil {
		return List[Move]{}, err
	}
	current, partitions, err := c.reassignments(brokers, t.Name)
	if err != nil || len(current) == 0 {
		return whole[Move](nil), err
	}
	sizes := brokers.Placement.ReplicaSizes(c.ctx, partitions)
	reasons := map[int32]string{}
	if reported := movesOf(v); reported != nil {
		for _, m := range reported.Items {
			if m.Topic == t.Name {
				reasons[m.Partition] = m.Reason
			}
		}
	}
	return whole(convert(current, func(r *admin.Reassignment) Move {
		m := Move{Partition: r.Partition, Adding: r.Adding, Removing: r.Removing, Reason: reasons[r.Partition]}
		if p := v.Partition(t.Name, r.Partition); p != nil {
			m.Copied = copiedShare(sizes[admin.TopicPartition{Topic: t.Name, Partition: r.Partition}], p.Leader, r.Adding)
		}
		return m
	})), nil
}

// movesOf returns the moves that the active controller reports, or nil if there is no report.
func movesOf(v *monitor.View) *Moves {
	balance := v.Balance()
	if balance == nil {
		return nil
	}
	moves := &Moves{Total: balance.Moving, Items: []ClusterMove{}}
	for _, m := range balance.Moves {
		if v.Topic(m.Topic) != nil {
			moves.Items = append(moves.Items, ClusterMove{Topic: m.Topic, Partition: m.Partition, Reason: m.Reason,
				Adding: append([]int32{}, m.Adding...), Removing: append([]int32{}, m.Removing...),
				Bytes: m.Bytes, CopiedBytes: min(m.Copied, m.Bytes)})
		}
	}
	return moves
}

// copiedShare compares the smallest new replica with the leader's. It returns nil if a size is unknown.
func copiedShare(sizes map[int32]int64, leader int32, adding []int32) *float64 {
	total, known := sizes[leader]
	least := total
	for _, id := range adding {
		size, reported := sizes[id]
		least, known = min(least, size), known && reported
	}
	if !known {
		return nil
	} else if total == 0 {
		return new(1.0)
	}
	return new(round(float64(least) / float64(total)))
}

func (c *call) cancelMoves() (Change, error) {
	_, t, brokers, err := c.topicToMove()
	if err != nil {
		return Change{}, err
	}
	_, partitions, err := c.reassignments(brokers, t.Name)
	if err != nil {
		return Change{}, err
	}
	command := commandOn(t.Name, "partition", "cancel")
	if len(partitions) == 0 {
		return c.change(command, "No partition of %s is moving.", t.Name), nil
	}
	return c.apply(c.change(command, "%s %s back to the previous replicas.", diagnose.Count(len(partitions), "partition"),
		diagnose.Verb(len(partitions), "goes", "go")),
		func(brokers *admin.Client) error { return brokers.Placement.CancelReassignments(c.ctx, partitions) }, nil)
}
