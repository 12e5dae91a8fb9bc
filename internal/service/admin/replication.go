package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/cluster/placement"
)

// ReplicationPlan says how topics get another number of replicas.
type ReplicationPlan struct {
	Replicas int
	// Moves starts from where the replicas will be once the reassignments in progress have finished, and replaces those.
	Moves []placement.Move
	Down  []int32 // the brokers that receive no replicas because they are fenced

	// stays has a move that changes nothing for each topic that has the number already. It tells Gregor that the number is chosen.
	stays  []placement.Move
	topics []string
	behind map[TopicPartition][]int32 // the old replicas that were not in sync
}

// Shrinks reports whether a partition loses replicas.
func (p *ReplicationPlan) Shrinks() bool {
	return slices.ContainsFunc(p.Moves, func(m placement.Move) bool { return len(m.To) < len(m.From) })
}

// PlanReplication plans how each partition of the topics gets the given number of replicas; see placement.Plan.Resize.
// configs are changes that the caller is going to make to the same topics. If the number is not possible, the error
// wraps kerr.InvalidReplicationFactor.
func (c *PlacementClient) PlanReplication(ctx context.Context, names []string, replicas int, configs []ConfigChange) (*ReplicationPlan, error) {
	if _, err := c.topics.Topics(ctx, names...); err != nil {
		return nil, err
	}
	l, err := c.Layout(ctx)
	if err != nil {
		return nil, err
	}
	result := &ReplicationPlan{Replicas: replicas, Down: l.Down(), topics: names, behind: map[TopicPartition][]int32{}}
	plan, partitions := l.Plan(), byName(l.Partitions)
	for _, name := range names {
		if partitions[TopicPartition{Topic: name, Partition: 0}] == nil {
			return nil, c.topics.topicNotFound(ctx, name)
		}
		if stuck := plan.Resize(name, replicas, placement.Scope{}); len(stuck) > 0 {
			return nil, l.resizeError(partitions[TopicPartition{Topic: name, Partition: stuck[0].Partition}], stuck[0].Obstacle, replicas)
		}
		if err := c.CheckMinInSync(ctx, name, replicas, configs); err != nil {
			return nil, err
		}
	}
	for id, p := range partitions { // any order
		result.behind[id] = without(without(slices.Concat(p.Replicas, p.Removing), p.InSync), p.Adding)
	}
	result.Moves = plan.Moves()
	for _, name := range names {
		p := partitions[TopicPartition{Topic: name, Partition: 0}]
		moves := slices.ContainsFunc(result.Moves, func(m placement.Move) bool { return m.Topic == name })
		if l.FromController && !moves && !p.Moving() {
			result.stays = append(result.stays, placement.Move{Topic: name, From: p.Replicas, To: p.Replicas, Reason: placement.ForReplicas})
		}
	}
	return result, nil
}

// StartReplication starts the moves of a plan. Its topics no longer gain replicas as nodes join.
func (c *PlacementClient) StartReplication(ctx context.Context, plan *ReplicationPlan) error {
	return c.Reassign(ctx, slices.Concat(plan.Moves, plan.stays))
}

// resizeError says why a partition cannot get the given number of replicas.
func (l *Layout) resizeError(p *placement.Partition, obstacle placement.Obstacle, replicas int) error {
	switch {
	case obstacle == placement.TooFewNodes || replicas > len(l.Brokers):
		return l.tooFew(p.Topic, replicas)
	case obstacle == placement.NoRoom:
		return withCode(kerr.InvalidReplicationFactor, "no other node has room for the %s of %s-%d: add disk space or a node, "+
			`or choose the nodes yourself with "gregor partition move"`, bytesize.Format(p.Size), p.Topic, p.Number)
	}
	return withCode(kerr.LeaderNotAvailable, "%s-%d has no leader, so its replicas cannot change: start the nodes that have it (%s)",
		p.Topic, p.Number, idsText(p.Replicas))
}

func (l *Layout) tooFew(topic string, replicas int) error {
	cause, remedy := fmt.Sprintf("the cluster has %d", len(l.Brokers)), "add nodes"
	if down := l.Down(); len(down) > 0 {
		cause, remedy = cause+" (down: "+idsText(down)+")", "start more nodes"
	}
	if cordoned := l.BrokersWhere(func(b placement.Broker) bool { return b.Cordoned && !b.Down }); len(cordoned) > 0 {
		cause += " (cordoned: " + idsText(cordoned) + ")"
	}
	if drained := l.BrokersWhere(func(b placement.Broker) bool { return b.Drained }); len(drained) > 0 {
		cause += " (drained: " + idsText(drained) + ")"
	}
	for _, u := range l.Unmeasured {
		cause += fmt.Sprintf(", and node %d %s", u.Node, u.Reason)
	}
	return withCode(kerr.InvalidReplicationFactor, "%d replicas of %q need %[1]d nodes, but %[3]s: %s, or ask for fewer replicas",
		replicas, topic, cause, remedy)
}

// CheckMinInSync returns an error if a topic's min.insync.replicas is above the given number of replicas, once the
// configs are changed. A cluster would never finish such a reassignment, or would refuse writes after it. If the user
// may not see the topic's configs, the check is left to the cluster.
func (c *PlacementClient) CheckMinInSync(ctx context.Context, topic string, replicas int, changes []ConfigChange) error {
	const key = "min.insync.replicas"
	entries, err := c.topics.Configs(ctx, TopicResource(topic))
	if err != nil && !errors.Is(err, kerr.TopicAuthorizationFailed) {
		return err
	}
	var value, inherited *string
	if i := slices.IndexFunc(entries, func(e Config) bool { return e.Key == key }); i >= 0 {
		if entries[i].KafkaSource != kmsg.ConfigSourceDefaultConfig.String() { // the default follows the number of replicas
			value = entries[i].Value
		}
		for _, s := range slices.Backward(entries[i].Synonyms) {
			if s.Source != kmsg.ConfigSourceDynamicTopicConfig.String() && s.Source != kmsg.ConfigSourceDefaultConfig.String() {
				inherited = s.Value
			}
		}
	}
	if i := slices.IndexFunc(changes, func(c ConfigChange) bool { return c.Key == key }); i >= 0 {
		if value = changes[i].Value; value == nil {
			value = inherited
		}
	}
	if value == nil {
		return nil
	}
	if least, _ := strconv.Atoi(*value); replicas < least {
		return withCode(kerr.InvalidReplicationFactor, "topic %q has %s=%d, so it needs at least %[3]d replicas: ask for more, or set %[2]s=%[4]d",
			topic, key, least, replicas)
	}
	return nil
}

// ReplicationProgress says how far a ReplicationPlan has got.
type ReplicationProgress struct {
	Done, Partitions int
	Waiting          []int32 // the brokers whose replicas are not in sync yet
}

// metadataLag is how far a broker of Apache Kafka may be behind its controller. For Gregor's nodes, see askOneBroker.
const metadataLag = 2 * time.Second

// AwaitReplication waits until all partitions of a plan that has been started have their replicas, and the new ones are
// in sync. It calls report after each look. The context needs no deadline.
func (c *PlacementClient) AwaitReplication(ctx context.Context, plan *ReplicationPlan, report func(ReplicationProgress)) error {
	for onCourse := time.Now(); ; {
		var progress ReplicationProgress
		var stray *placement.Partition
		err := c.withTimeout(ctx, func(ctx context.Context) error {
			return c.askOneBroker(ctx, func(broker kmsg.Requestor) error {
				partitions, err := currentPartitions(ctx, broker, plan.topics...)
				progress, stray = plan.progress(partitions)
				return err
			})
		})
		switch {
		case ctx.Err() != nil:
			return ErrMovesContinue
		case errors.Is(err, kerr.UnknownTopicOrPartition):
			return fmt.Errorf("a topic was deleted while its replicas changed: %w", err)
		case err != nil:
			return fmt.Errorf("the reassignments have started, but their progress is unknown: %w", err)
		case progress.Done == progress.Partitions:
			c.awaitVoters(ctx)
			return nil
		case stray == nil:
			onCourse = time.Now()
		case time.Since(onCourse) > min(c.timeout, metadataLag):
			return fmt.Errorf("%s-%d: %w, and its replicas are on nodes %s: try again",
				stray.Topic, stray.Number, ErrOvertaken, idsText(stray.Replicas))
		}
		report(progress)
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
		}
	}
}

// awaitVoters gives nodes that have just joined a moment to become voters. Until they are, the cluster cannot elect one
// of the new replicas if the first node fails.
func (c *PlacementClient) awaitVoters(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, min(c.timeout, 5*time.Second))
	defer cancel()
	for {
		if q := c.nodes.Quorum(ctx); q == nil || len(q.Joining) == 0 || pause(ctx) != nil {
			return
		}
	}
}

// progress also returns a partition that neither has the right number of replicas nor is getting it, if there is one.
func (p *ReplicationPlan) progress(partitions []placement.Partition) (progress ReplicationProgress, stray *placement.Partition) {
	progress.Partitions = len(partitions)
	for _, one := range partitions {
		late := without(without(one.Replicas, one.InSync), p.behind[TopicPartition{Topic: one.Topic, Partition: one.Number}])
		progress.Waiting = append(progress.Waiting, without(late, progress.Waiting)...)
		if len(one.Replicas) != p.Replicas {
			stray = &one
		} else if !one.Moving() && len(late) == 0 {
			progress.Done++
		}
	}
	slices.Sort(progress.Waiting)
	return progress, stray
}

// currentTopics is like Topics, but does not use the client's cache. It sets only the names, leaders and replicas.
func currentTopics(ctx context.Context, broker kmsg.Requestor, names ...string) (topics []Topic, _ error) {
	request := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	response, err := request.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	for _, t := range response.Topics {
		if t.Topic == nil {
			continue
		}
		one := Topic{Name: *t.Topic}
		if err := codeError(t.ErrorCode, nil); err != nil && len(names) > 0 {
			return nil, fmt.Errorf("topic %q: %w", one.Name, err)
		}
		for _, p := range t.Partitions {
			one.Partitions = append(one.Partitions,
				Partition{Topic: one.Name, Partition: p.Partition, Leader: p.Leader, Replicas: p.Replicas, ISR: p.ISR})
		}
		topics = append(topics, one)
	}
	return topics, nil
}

// ReplicaSizes returns the size in bytes of each replica of some partitions, by partition and broker. It leaves out
// brokers that do not respond.
func (c *PlacementClient) ReplicaSizes(ctx context.Context, partitions []TopicPartition) map[TopicPartition]map[int32]int64 {
	ctx, cancel := context.WithTimeout(ctx, min(c.timeout, probeTimeout))
	defer cancel()
	sizes := map[TopicPartition]map[int32]int64{}
	for _, p := range partitions {
		sizes[p] = map[int32]int64{}
	}
	described, _ := c.admin.DescribeAllLogDirs(ctx, partitionSet(partitions))
	described.Each(func(dir kadm.DescribedLogDir) {
		dir.Topics.Each(func(p kadm.DescribedLogDirPartition) {
			if of := sizes[TopicPartition{Topic: p.Topic, Partition: p.Partition}]; of != nil && !p.IsFuture {
				of[dir.Broker] = p.Size
			}
		})
	})
	return sizes
}

// without returns the ids of list that are not in others.
func without(list, others []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(list), func(id int32) bool { return slices.Contains(others, id) })
}

func idsText(ids []int32) (text string) {
	for i, id := range ids {
		if i > 0 {
			text += ", "
		}
		text += strconv.Itoa(int(id))
	}
	return text
}
