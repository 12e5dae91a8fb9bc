package controller

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// Editor collects the records of one decision, for a service on the active controller's node. Its methods make the usual
// checks. Image does not show the records that it has collected.
type Editor struct {
	m       *machine
	records []metadata.Record
}

// Edit runs a decision. Nothing changes if it returns an error. done gets the offset of the metadata that has the change.
// A decision that replaces leaders runs again after their handover.
func (c *Controller) Edit(decide func(*Editor) error, done func(offset int64, err error)) {
	var e Editor
	var refusal error
	c.decidePlanned(func(m *machine) []metadata.Record {
		e = Editor{m: m}
		if refusal = decide(&e); refusal != nil {
			return nil
		}
		return e.records
	}, func(err error) {
		if err = cmp.Or(err, refusal); err != nil {
			done(0, err)
			return
		}
		done(e.Image().Offset(), nil)
	})
}

// Image returns the metadata before the decision.
func (e *Editor) Image() *metadata.Image { return e.m.image() }

// Add adds records without checking them.
func (e *Editor) Add(records ...metadata.Record) { e.records = append(e.records, records...) }

func (e *Editor) addUnless(records []metadata.Record, err *kafka.Error) error {
	if err != nil {
		return err
	}
	e.Add(records...)
	return nil
}

// CreateTopic creates a topic with the default number of replicas, for a copy of records.
func (e *Editor) CreateTopic(name string, partitions int, configs map[string]string) (kafka.TopicID, error) {
	t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: int32(min(partitions, maxRecords/2)), ReplicationFactor: -1}
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: new(configs[key])})
	}
	plan := e.m.planTopics([16]byte{}, &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{t}}, false)[0]
	if config.IsKeyed(func(key string) (string, bool) { value, ok := configs[key]; return value, ok }) {
		plan.records = append(plan.records, e.m.beginKeyCheck(plan.id, partitions)...)
	}
	return plan.id, e.addUnless(plan.records, plan.err)
}

// Grow adds partitions to a topic that has fewer. Like CreateTopic, it leaves very many to the next call.
func (e *Editor) Grow(t *metadata.Topic, partitions int) error {
	if len(t.Partitions) >= partitions {
		return nil
	}
	if config.IsKeyed(e.Image().Configs(metadata.TopicResource, t.Name).Get) {
		e.Add(e.m.beginKeyCheck(t.ID, partitions)...)
	}
	return e.addUnless(e.m.addPartitions(&kmsg.CreatePartitionsRequestTopic{Topic: t.Name, Count: int32(min(partitions, len(t.Partitions)+maxRecords/2))}, 0))
}

// Configure sets a topic's configs, and removes those whose value is nil.
func (e *Editor) Configure(topic string, changes map[string]*string) error {
	return e.configure(resourceEdit{kind: kmsg.ConfigResourceTypeTopic, name: topic}, changes)
}

// ConfigureGroup is like Configure, for a group.
func (e *Editor) ConfigureGroup(group string, changes map[string]*string) error {
	return e.configure(resourceEdit{kind: kmsg.ConfigResourceTypeGroupConfig, name: group}, changes)
}

func (e *Editor) configure(r resourceEdit, changes map[string]*string) error {
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		edit := configEdit{key, kmsg.IncrementalAlterConfigOpSet, changes[key]}
		if edit.value == nil {
			edit.op = kmsg.IncrementalAlterConfigOpDelete
		}
		r.edits = append(r.edits, edit)
	}
	return e.addUnless(e.m.editConfigs(&r))
}

// CreateACL creates an ACL.
func (e *Editor) CreateACL(a auth.ACL) error {
	return e.addUnless([]metadata.Record{&metadata.ACLRecord{ACL: a}}, e.m.checkACL(&a, len(e.records)))
}

// FenceUploads keeps the uploads that are in progress for a topic from being committed. It does so even while a node lacks a
// bucket, because that node may have one by the time of the commit.
func (e *Editor) FenceUploads(t *metadata.Topic) {
	image := e.Image()
	mayUpload := image.Archive().Claim != "" && isTiered(image.Configs(metadata.TopicResource, t.Name).Get)
	// A cluster that is behind commits no uploads, and its adoption tells the newer objects by the versions.
	if !mayUpload || image.BucketEpoch().Behind != "" {
		return
	}
	for _, p := range t.Partitions {
		id := metadata.PartitionID{Topic: t.ID, Partition: p.Number}
		list := image.Tier(id)
		e.Add(&metadata.TierRecord{Partition: id, Start: list.Start, Version: list.Version + 1, Epoch: list.Epoch,
			Cut: metadata.NoCut})
	}
}
