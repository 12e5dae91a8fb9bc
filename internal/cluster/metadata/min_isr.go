package metadata

import "github.com/gregorhq/gregor/internal/protocol/config"

// Where nobody has set min.insync.replicas, a partition with three or more replicas needs two in sync, and any other needs one.
// The controller and the leaders must agree on that, and versions before 0.10 always take one. So this default holds only
// while the metadata says so, which is while all brokers have MinISRFeature.

// MinISRFeature is advertised by the brokers that know ByReplicas. It has only level 0.
const MinISRFeature = "min.isr.by.replicas"

// MinISR is a topic's min.insync.replicas, or ByReplicas.
type MinISR int

// ByReplicas is the MinISR that depends on a partition's number of replicas.
const ByReplicas MinISR = -1

// For returns min.insync.replicas for a number of replicas. A value that a user has set can exceed that number.
func (m MinISR) For(replicas int) int {
	switch {
	case m != ByReplicas:
		return int(m)
	case replicas >= 3:
		return 2
	}
	return 1
}

// Wanted returns min.insync.replicas for a partition. Replicas that a move is still adding do not raise it.
func (m MinISR) Wanted(p *Partition) int { return m.For(len(p.Replicas) - len(p.Adding)) }

// Needed returns how many replicas of a partition must be in sync for records to be committed. If it has fewer replicas than
// min.insync.replicas, that is all of them, as in Kafka (KAFKA-15583).
func (m MinISR) Needed(p *Partition) int { return min(m.Wanted(p), len(p.Replicas)) }

// MinISR returns the value for a topic with these configs.
func (i *Image) MinISR(configs config.Layers) MinISR {
	if i.HasMinISRByReplicas() && configs.Values(config.TopicKey(config.MinInSync), true)[0].Source == config.FromDefault {
		return ByReplicas
	}
	return MinISR(configs.TopicInt(config.MinInSync))
}

// HasMinISRByReplicas reports whether ByReplicas is the cluster's default.
func (i *Image) HasMinISRByReplicas() bool {
	_, has := i.Config(FirstDefaultsResource, "", config.MinInSync)
	return has
}

// MinISRByReplicasRecord returns the record that begins or ends that default.
func MinISRByReplicasRecord(on bool) Record {
	record := &ConfigRecord{Resource: Resource{Type: FirstDefaultsResource}, Key: config.MinInSync}
	if on {
		record.Value = new("by.replicas")
	}
	return record
}
