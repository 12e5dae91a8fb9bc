package metadata

import (
	"strconv"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// replicasKey is a config of ArchiveResource, under a topic's id.
const replicasKey = "replicas"

func wantedReplicasResource(topic kafka.TopicID) Resource {
	return Resource{ArchiveResource, topic.String()}
}

// WantedReplicas returns the number of replicas that a topic gets as nodes join, or 0.
func (i *Image) WantedReplicas(topic kafka.TopicID) int {
	text, _ := i.Config(ArchiveResource, topic.String(), replicasKey)
	n, _ := strconv.Atoi(text) // 0 if it is not set
	return n
}

// WantedReplicasRecord returns the record that sets Image.WantedReplicas.
func WantedReplicasRecord(topic kafka.TopicID, n int) Record {
	record := &ConfigRecord{Resource: wantedReplicasResource(topic), Key: replicasKey}
	if n > 0 {
		record.Value = new(strconv.Itoa(n))
	}
	return record
}
