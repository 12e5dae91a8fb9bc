package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/balance"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// AlterPartitionReassignments starts, replaces and cancels reassignments (KIP-455).
//
// A reassignment moves a partition to other replicas. If the controller simply replaced the replica list, the new
// replicas would be empty, and the partition would lose its records or its fault tolerance. A reassignment therefore
// takes two steps:
//
//  1. The new replicas are added to the old ones, and copy the log like any follower. Partition.Adding and
//     Partition.Removing show how the list will change.
//  2. When the leader proposes an ISR that contains all new replicas, the controller removes the old ones (see
//     changeISR). If the leader is among them, the controller elects a new leader.
//
// If the target replicas are already in sync, the first step is skipped. Cancelling a reassignment means reassigning
// the partition to its original replicas. A new reassignment replaces the current one, and any replicas that the old
// reassignment was adding are removed immediately unless the new one needs them.
func (c *Controller) AlterPartitionReassignments(
	req *kmsg.AlterPartitionAssignmentsRequest, reply func(*kmsg.AlterPartitionAssignmentsResponse),
) {
	resp := kmsg.NewPtrAlterPartitionAssignmentsResponse()
	resp.Version, resp.AllowReplicationFactorChange = req.Version, req.AllowReplicationFactorChange
	reason := reasonOf(req)
	c.decidePlanned(func(m *machine) []metadata.Record {
		resp.Topics = nil
		var changes changeSet
		var chosen []metadata.Record
		displaces := false
		for _, t := range req.Topics {
			result := kmsg.NewAlterPartitionAssignmentsResponseTopic()
			result.Topic = t.Topic
			topic := m.image().Topic(t.Topic)
			var accepted []kmsg.AlterPartitionAssignmentsRequestTopicPartition
			for _, a := range t.Partitions {
				r := kmsg.NewAlterPartitionAssignmentsResponseTopicPartition()
				r.Partition = a.Partition
				change, apiErr := m.planReassignment(t.Topic, topic, a, req)
				if p := topic.Partition(a.Partition); apiErr == nil {
					displaces = displaces || change != nil && !onlyAdds(p, toNodeIDs(a.Replicas))
					change, apiErr = attribute(topic.ID, p, change, reason)
				}
				if change != nil {
					switch changes.add(change) {
					case kafka.InvalidRequest:
						apiErr = kafka.Errorf(kafka.InvalidRequest,
							"the request contains partition %d of topic %q more than once", a.Partition, t.Topic)
					case kafka.OperationNotAttempted:
						apiErr = kafka.Errorf(kafka.PolicyViolation,
							"the request changes more than %d partitions; split it into smaller requests", maxRecords)
					}
				}
				if apiErr == nil {
					accepted = append(accepted, a)
				}
				apiErr.SetOn(&r.ErrorCode, &r.ErrorMessage)
				result.Partitions = append(result.Partitions, r)
			}
			chosen = append(chosen, m.keepChosenReplicas(topic, accepted, reason)...)
			resp.Topics = append(resp.Topics, result)
		}
		if len(changes.records) == 0 || !displaces || reason != placement.ForUser {
			return append(changes.records, chosen...)
		}
		return slices.Concat(changes.records, chosen, m.stopRebalance())
	}, func(err error) {
		if err != nil {
			resp.Topics = nil
			toAPIError(err).SetOn(&resp.ErrorCode, &resp.ErrorMessage)
		}
		reply(resp)
	})
}

// reasonOf returns the reason for a request's moves. Only Gregor's commands give one, for the moves that they have planned.
func reasonOf(req *kmsg.AlterPartitionAssignmentsRequest) (reason placement.Reason) {
	if wire.Tag(&req.UnknownTags, wire.ReasonTag, &reason) && slices.Contains(placement.PlannedReasons, reason) {
		return reason
	}
	return placement.ForUser
}

// attribute adds the reason and the owner to a client's change, which is nil if the replicas stay. A user who names the
// present replicas, or cancels a move, has chosen them too.
func attribute(
	topic kafka.TopicID, p *metadata.Partition, change *metadata.PartitionChange, reason placement.Reason,
) (*metadata.PartitionChange, *kafka.Error) {
	owner := placement.Planner
	switch reason {
	case placement.ForUser:
		owner = placement.User
	case placement.ForReplicas, placement.ForDrain:
		owner = p.Origin.Owner
	}
	if change == nil {
		if owner == p.Origin.Owner {
			return nil, nil
		}
		return changeOwner(topic, p, owner), nil
	}
	replacesMove := p.Reassigning() && reason != placement.ForUser && reason != placement.ForReplicas
	if replacesMove && dropsCopies(p, change, targetReplicas(p)) {
		return nil, kafka.Errorf(kafka.ReassignmentInProgress, "replacing the partition's move would drop a replica that is in sync")
	}
	change.Origin.Owner = owner
	if len(change.Adding)+len(change.Removing) > 0 {
		change.Origin.Reason = reason
	}
	return change, nil
}

// onlyAdds reports whether target has all replicas that a partition has or is moving to, and more.
func onlyAdds(p *metadata.Partition, target []kafka.NodeID) bool {
	extends := func(old []kafka.NodeID) bool {
		return len(target) > len(old) && len(intersect(old, target)) == len(old)
	}
	return extends(originalReplicas(p)) || extends(targetReplicas(p))
}

func (m *machine) planReassignment(name string, t *metadata.Topic, a kmsg.AlterPartitionAssignmentsRequestTopicPartition,
	req *kmsg.AlterPartitionAssignmentsRequest,
) (*metadata.PartitionChange, *kafka.Error) {
	p := t.Partition(a.Partition)
	if p == nil {
		return nil, kafka.Errorf(kafka.UnknownTopicOrPartition, "topic %q has no partition %d", name, a.Partition)
	}
	var target []kafka.NodeID
	if a.Replicas == nil {
		if !p.Reassigning() {
			return nil, kafka.Errorf(kafka.NoReassignmentInProgress, "partition %d of topic %q is not being reassigned",
				a.Partition, name)
		}
		target = originalReplicas(p)
	} else {
		target = toNodeIDs(a.Replicas)
		if apiErr := m.checkAssignment(target, len(target)); apiErr != nil {
			return nil, apiErr
		}
		if apiErr := m.checkNotCordoned(target, p.Replicas); apiErr != nil {
			return nil, apiErr
		}
		if original := originalReplicas(p); req.Version >= 1 && !req.AllowReplicationFactorChange && len(target) != len(original) {
			return nil, kafka.Errorf(kafka.InvalidReplicationFactor, "The replication factor is changed from %d to %d",
				len(original), len(target))
		}
		if changesCount := len(target) != len(originalReplicas(p)) && len(target) != len(targetReplicas(p)); changesCount {
			if err := m.policy().For(name).CheckReplicas(len(target)); err != nil {
				return nil, violation(err)
			}
		}
	}
	if c, done := m.tryReassignment(t, p, target); done {
		return c, nil
	}
	if a.Replicas == nil {
		return nil, kafka.Errorf(kafka.InvalidReplicaAssignment,
			"cannot cancel the reassignment of partition %d of topic %q: too few of its original replicas %v are in sync",
			a.Partition, name, target)
	}
	// A new reassignment drops the replicas that the current one has added, and by now only those may have all records.
	if complete := slices.Concat(p.ISR, p.ELR); len(complete) > 0 && len(intersect(complete, slices.Concat(target, originalReplicas(p)))) == 0 {
		return nil, kafka.Errorf(kafka.InvalidReplicaAssignment,
			"cannot replace the reassignment of partition %d of topic %q: only the replicas %v have all records; keep one of them",
			a.Partition, name, complete)
	}
	return m.startReassignment(t, p, target), nil
}

// tryReassignment returns the change that moves a partition to the target replicas immediately, or nil if the partition
// already has exactly these replicas. It returns false if the move has to wait for new replicas to catch up.
func (m *machine) tryReassignment(
	t *metadata.Topic, p *metadata.Partition, target []kafka.NodeID,
) (*metadata.PartitionChange, bool) {
	o, ok := m.finalOutcome(t, p, target)
	if !ok {
		return nil, false
	}
	return m.completeReassignment(t.ID, p, target, o), true
}

// originalReplicas returns the replicas that a partition had before its current reassignment.
func originalReplicas(p *metadata.Partition) []kafka.NodeID {
	return slices.DeleteFunc(slices.Clone(p.Replicas), func(id kafka.NodeID) bool { return slices.Contains(p.Adding, id) })
}

// finalOutcome returns the leader, ISR and ELR that the partition has once the reassignment completes. It returns false
// if the reassignment cannot be completed yet: a new replica is not in sync, or the committed records would be on too
// few replicas.
func (m *machine) finalOutcome(t *metadata.Topic, p *metadata.Partition, target []kafka.NodeID) (outcome, bool) {
	min := min(m.options.Configs.MinISR(m.image(), m.topicConfigs(t)).For(len(target)), len(p.Replicas))
	if len(target) < min && len(target) >= len(originalReplicas(p)) {
		min = len(target) // the partition has never had more, and would never finish a move
	}
	o := unchanged(p)
	for _, id := range target {
		if !slices.Contains(p.ISR, id) && !slices.Contains(originalReplicas(p), id) {
			return o, false
		}
	}
	o.isr, o.elr = intersect(p.ISR, target), intersect(p.ELR, target)
	if len(o.isr) < len(p.ISR) && (len(o.isr) == 0 || len(o.isr) < min) || len(o.isr)+len(o.elr) == 0 {
		return o, false // too few replicas would have the committed records
	}
	if len(o.isr) >= min {
		o.elr = nil // fewer replicas can lower min.insync.replicas
	}
	moved := *p
	moved.Replicas = target
	return elect(&moved, o, min, m.active), true
}

// intersect returns the elements of list that are also in all.
func intersect(list, all []kafka.NodeID) []kafka.NodeID {
	return slices.DeleteFunc(slices.Clone(list), func(id kafka.NodeID) bool { return !slices.Contains(all, id) })
}

// completeReassignment returns the change that completes a reassignment to the target replicas. The change starts a new
// leader epoch, so that the leader discards the state that it has kept about its followers. If the partition already
// has exactly these replicas and is not being reassigned, the result is nil unless the outcome o differs from the
// partition's current state.
func (m *machine) completeReassignment(
	topic kafka.TopicID, p *metadata.Partition, target []kafka.NodeID, o outcome,
) *metadata.PartitionChange {
	c := changeTo(topic, p, o)
	if slices.Equal(p.Replicas, target) && !p.Reassigning() {
		return c
	}
	if c == nil {
		c = &metadata.PartitionChange{Topic: topic, Partition: p.Number}
	}
	c.Leader = new(o.leader)
	c.Origin.Owner = p.Origin.Owner
	c.Replicas, c.Directories = target, m.directoriesOf(p, target)
	c.Adding, c.Removing = []kafka.NodeID{}, []kafka.NodeID{}
	return c
}

// startReassignment returns the change that starts a reassignment. The replicas being removed stay until the new ones
// are in sync.
func (m *machine) startReassignment(
	t *metadata.Topic, p *metadata.Partition, target []kafka.NodeID,
) *metadata.PartitionChange {
	original := originalReplicas(p)
	adding, removing, all := []kafka.NodeID{}, []kafka.NodeID{}, slices.Clone(target)
	for _, id := range target {
		if !slices.Contains(original, id) {
			adding = append(adding, id)
		}
	}
	for _, id := range original {
		if !slices.Contains(target, id) {
			removing = append(removing, id)
			all = append(all, id)
		}
	}
	moved := *p
	moved.Replicas = all
	o := unchanged(p)
	o.isr, o.elr = intersect(p.ISR, all), intersect(p.ELR, all)
	c := changeTo(t.ID, p, elect(&moved, o, m.minISR(t, p), m.active))
	if c == nil {
		c = &metadata.PartitionChange{Topic: t.ID, Partition: p.Number}
	}
	c.Replicas, c.Directories, c.Adding, c.Removing = all, m.directoriesOf(p, all), adding, removing
	c.Origin.Owner = p.Origin.Owner
	return c
}

// directoriesOf returns the log directory for each of the given replicas. Existing replicas keep their current
// directory.
func (m *machine) directoriesOf(p *metadata.Partition, replicas []kafka.NodeID) []metadata.DirectoryID {
	directories := m.newDirectories(replicas)
	for n, id := range replicas {
		if at := slices.Index(p.Replicas, id); at >= 0 && at < len(p.Directories) {
			directories[n] = p.Directories[at]
		}
	}
	return directories
}

// ListPartitionReassignments lists the ongoing reassignments for the requested topics, or for all topics.
func (c *Controller) ListPartitionReassignments(
	req *kmsg.ListPartitionReassignmentsRequest, reply func(*kmsg.ListPartitionReassignmentsResponse),
) {
	resp := kmsg.NewPtrListPartitionReassignmentsResponse()
	resp.Version = req.Version
	c.decide(func(m *machine) []metadata.Record {
		list := func(t *metadata.Topic, partitions []*metadata.Partition) {
			result := kmsg.NewListPartitionReassignmentsResponseTopic()
			result.Topic = t.Name
			for _, p := range partitions {
				if p != nil && p.Reassigning() {
					r := kmsg.NewListPartitionReassignmentsResponseTopicPartition()
					r.Partition = p.Number
					r.Replicas, r.AddingReplicas, r.RemovingReplicas = toInt32s(p.Replicas), toInt32s(p.Adding), toInt32s(p.Removing)
					result.Partitions = append(result.Partitions, r)
				}
			}
			if len(result.Partitions) > 0 {
				resp.Topics = append(resp.Topics, result)
			}
		}
		if req.Topics == nil {
			m.image().Topics(func(t *metadata.Topic) bool {
				list(t, t.Partitions)
				return true
			})
		}
		for _, named := range req.Topics {
			if t := m.image().Topic(named.Topic); t != nil {
				var partitions []*metadata.Partition
				for _, number := range named.Partitions {
					partitions = append(partitions, t.Partition(number))
				}
				list(t, partitions)
			}
		}
		return nil
	}, func(err error) {
		if err != nil {
			resp.Topics = nil
			toAPIError(err).SetOn(&resp.ErrorCode, &resp.ErrorMessage)
		}
		reply(resp)
	})
}

func toInt32s(ids []kafka.NodeID) []int32 {
	list := make([]int32, len(ids))
	for n, id := range ids {
		list[n] = int32(id)
	}
	return list
}

// cancelReassignmentsTo is called when a broker is unregistered. It cancels the cluster's own moves that are waiting for that
// broker to catch up, because they would never complete.
//
// A move whose result a user has asked for stays. The removed broker then has a replica like any other: the repair or a
// drain chooses another target, and the cluster's status reports it until then.
func (m *machine) cancelReassignmentsTo(gone kafka.NodeID) (records []metadata.Record) {
	others := len(slices.DeleteFunc(m.openBrokers(), func(b placement.Broker) bool { return b.ID == int32(gone) }))
	for t := range m.image().Topics {
		for _, p := range t.Partitions {
			if !slices.Contains(p.Adding, gone) || slices.Contains(p.ISR, gone) || slices.Contains(p.ELR, gone) {
				continue
			}
			target := targetReplicas(p)
			growsWithCluster := p.Origin.Reason == placement.ForReplicas && len(target) <= m.options.wantedReplicas(m.image(), t)
			switch {
			case balance.MayCancel(p.Origin.Reason):
				if c, done := m.tryReassignment(t, p, originalReplicas(p)); done {
					records = append(records, c)
				}
			case growsWithCluster && len(target) > max(others, len(originalReplicas(p))):
				records = append(records, m.dropTarget(t, p, gone)) // the next broker that joins gets the replica
			}
		}
	}
	return records
}

// dropTarget returns the change that continues a reassignment without one of its new replicas, which is not in sync.
func (m *machine) dropTarget(t *metadata.Topic, p *metadata.Partition, id kafka.NodeID) *metadata.PartitionChange {
	target := without(targetReplicas(p), id)
	change, done := m.tryReassignment(t, p, target)
	if !done {
		change = m.startReassignment(t, p, target)
		change.Origin.Reason = p.Origin.Reason
	}
	return change
}
