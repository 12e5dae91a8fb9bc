package controller

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Actor is who asks for a change that may destroy records.
type Actor struct {
	User      string
	Permanent bool // the records are not to be kept
}

// Trash adds its records to the decisions that destroy something, so that both are committed together. Its methods run on the
// controller's loop, with the metadata from before the decision.
type Trash interface {
	Deleting(image *metadata.Image, topics []*metadata.Topic, by Actor) []metadata.Record
	Reconfiguring(image *metadata.Image, changes []metadata.Record, by Actor) []metadata.Record
	// FirstEpochs returns the names whose next topic starts at a leader epoch above 0, with that epoch.
	FirstEpochs(image *metadata.Image) map[string]int32
}

// UseTrash must be called before Lead.
func (c *Controller) UseTrash(t Trash) { c.options.trash = t }

// withDeletions adds the trash's records to those that delete topics.
func (m *machine) withDeletions(records []metadata.Record, by Actor) []metadata.Record {
	if m.options.trash == nil {
		return records
	}
	var topics []*metadata.Topic
	for _, record := range records {
		if r, ok := record.(*metadata.RemoveTopic); ok {
			topics = append(topics, m.image().TopicByID(r.ID))
		}
	}
	return append(m.options.trash.Deleting(m.image(), topics, by), records...) // they refer to the topics' lists of objects
}

// withReconfiguration adds the trash's records to those that change configs.
func (m *machine) withReconfiguration(records []metadata.Record, by Actor) []metadata.Record {
	if m.options.trash == nil {
		return records
	}
	return append(records, m.options.trash.Reconfiguring(m.image(), records, by)...)
}

func (m *machine) firstEpochs() map[string]int32 {
	if m.options.trash == nil {
		return nil
	}
	return m.options.trash.FirstEpochs(m.image())
}

// startAt sets the first leader epoch of a new topic, unless that will import its batches from a backup.
func (p *topicPlan) startAt(epoch int32) {
	for _, record := range p.records { // the configs come first
		switch r := record.(type) {
		case *metadata.ConfigRecord:
			if r.Key == config.Restoring {
				return
			}
		case *metadata.PartitionRecord:
			r.Partition.LeaderEpoch = epoch
		}
	}
}

// isHidden reports whether a topic is being restored from the trash, so that clients do not see it yet.
func (m *machine) isHidden(t *metadata.Topic) bool {
	return t != nil && m.image().RestoreInto(t.ID) != nil
}

// CreateRestored creates a closed topic with up to the given number of replicas, and returns where they are. If a topic has the
// name, the caller must have added its deletion.
func (e *Editor) CreateRestored(name string, partitions, replicas int, configs map[string]string) (
	id kafka.TopicID, assignment [][]kafka.NodeID, _ error,
) {
	m := e.m
	t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: int32(partitions)}
	t.ReplicationFactor = int16(max(min(replicas, len(m.openBrokers())), 1))
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: new(configs[key])})
	}
	t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: config.Restoring, Value: new("true")})
	plan := topicPlan{name: name}
	if m.image().Topic(name) == nil {
		m.planTopic(&plan, &t, nil)
	} else if plan.err = m.checkCollisions(name, nil); plan.err == nil {
		m.planNamedTopic(&plan, &t)
	}
	if plan.err == nil {
		plan.err = m.checkMemory(partitions)
	}
	for _, record := range plan.records {
		if r, ok := record.(*metadata.PartitionRecord); ok {
			assignment = append(assignment, r.Partition.Replicas)
		}
	}
	return plan.id, assignment, e.addUnless(plan.records, plan.err)
}

// DeleteTopic deletes a topic without regard to the trash.
func (e *Editor) DeleteTopic(t *metadata.Topic) { e.Add(e.m.deleteTopic(t)...) }

func (m *machine) deleteTopic(t *metadata.Topic) []metadata.Record {
	records := []metadata.Record{&metadata.RemoveTopic{ID: t.ID}}
	if t.Name == schemasTopic {
		records = append(records, schemaDeletionsRecord(SchemaDeletions(m.image())+1))
	}
	return records
}
