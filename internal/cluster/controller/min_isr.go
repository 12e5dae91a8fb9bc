package controller

import (
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// minISR returns how many replicas of a partition must be in sync for records to be committed.
func (m *machine) minISR(t *metadata.Topic, p *metadata.Partition) int {
	return m.options.Configs.MinISR(m.image(), m.topicConfigs(t)).Needed(p)
}

func (m *machine) topicConfigs(t *metadata.Topic) *metadata.Configs {
	return m.image().Configs(metadata.TopicResource, t.Name)
}

// elrThreshold returns the ISR size below which a topic's replicas that leave the ISR move to the ELR. That is normally
// min.insync.replicas. If eligible leader replicas are turned off, only the last in-sync replica stays eligible.
func (m *machine) elrThreshold(set *metadata.Configs) metadata.MinISR {
	if m.image().ELRLevel() == 0 {
		return 1
	}
	return m.options.Configs.MinISR(m.image(), set)
}

// clearELRs empties the ELR of the partitions whose ISR has become large enough because min.insync.replicas was lowered. Their
// leaders commit nothing until then, since the ELR would lack those records.
func (m *machine) clearELRs() (records []metadata.Record) {
	for t := range m.image().Topics {
		for _, p := range t.Partitions {
			if len(p.ELR) > 0 && len(p.ISR) > 0 && len(p.ISR) >= m.elrThreshold(m.topicConfigs(t)).Needed(p) {
				records = append(records, &metadata.PartitionChange{Topic: t.ID, Partition: p.Number, ELR: []kafka.NodeID{}})
			}
			if len(records) == maxRecords {
				return records
			}
		}
	}
	return records
}

// followMinISRFeature returns the record that begins metadata.ByReplicas once all brokers know it, or ends it if one has gone
// back to an older version. registering is a broker whose registration is about to be written, or nil.
func (m *machine) followMinISRFeature(registering *metadata.Broker) []metadata.Record {
	allKnow := registering == nil || supports(registering.Features, metadata.MinISRFeature, 0)
	for b := range m.image().Brokers {
		if registering == nil || b.ID != registering.ID {
			allKnow = allKnow && supports(b.Features, metadata.MinISRFeature, 0)
		}
	}
	if allKnow == m.image().HasMinISRByReplicas() {
		return nil
	}
	m.logDecision("changed the default of min.insync.replicas", "two_of_three_replicas", allKnow)
	return []metadata.Record{metadata.MinISRByReplicasRecord(allKnow)}
}
