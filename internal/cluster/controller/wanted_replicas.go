package controller

// A topic can have fewer replicas than it should, because the cluster had too few nodes when it was created or restored. It gets
// the others as nodes join, unless a user has chosen a number since.

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// wantedReplicas returns the number of replicas that a topic gets as brokers join, or 0.
func (o *Options) wantedReplicas(image *metadata.Image, t *metadata.Topic) int {
	return max(o.Configs.InternalReplicas(image, t.Name), image.WantedReplicas(t.ID))
}

// growWithCluster returns the record that lets a new topic with the default number of replicas get more, if it is short of them.
func (m *machine) growWithCluster(t *kmsg.CreateTopicsRequestTopic, id kafka.TopicID, replicas int) []metadata.Record {
	if t.ReplicationFactor != -1 || len(t.ReplicaAssignment) > 0 {
		return nil
	}
	wanted := int(m.options.Configs.ReplicationFactor(m.image(), math.MaxInt16))
	if replicas >= wanted || m.policy().For(t.Topic).CheckReplicas(wanted) != nil {
		return nil
	}
	return []metadata.Record{metadata.WantedReplicasRecord(id, wanted)}
}

// keepChosenReplicas returns the record that ends a topic's growth if a client's moves choose its number of replicas.
func (m *machine) keepChosenReplicas(
	t *metadata.Topic, moves []kmsg.AlterPartitionAssignmentsRequestTopicPartition, reason placement.Reason,
) []metadata.Record {
	choosesNumber := func(a kmsg.AlterPartitionAssignmentsRequestTopicPartition) bool {
		changesNumber := len(a.Replicas) != len(targetReplicas(t.Partition(a.Partition)))
		return a.Replicas != nil && (changesNumber || reason == placement.ForReplicas)
	}
	if t == nil || m.image().WantedReplicas(t.ID) == 0 || !slices.ContainsFunc(moves, choosesNumber) {
		return nil
	}
	return []metadata.Record{metadata.WantedReplicasRecord(t.ID, 0)}
}

// forgetWantedReplicas returns the records that leave the topics that have their replicas to the operator.
func (m *machine) forgetWantedReplicas() (records []metadata.Record) {
	for t := range m.image().Topics {
		n := m.image().WantedReplicas(t.ID)
		if n > 0 && !slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return len(p.Replicas) < n }) {
			records = append(records, metadata.WantedReplicasRecord(t.ID, 0))
		}
		if len(records) == maxRecords {
			break
		}
	}
	return records
}
