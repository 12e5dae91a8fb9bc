package controller

import (
	"slices"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// keepHistory adds the configs with which a new topic with a key index keeps its records, unless it has its own values for
// them. The default retention is meant for logs, and would take the first events of each key.
func (m *machine) keepHistory(topic string, entries []metadata.ConfigEntry) []metadata.ConfigEntry {
	own := metadata.NewConfigs(slices.Clone(entries))
	if !config.IsKeyed(own.Get) {
		return entries
	}
	for _, keep := range []metadata.ConfigEntry{
		{Key: "retention.ms", Value: "-1"}, {Key: "retention.bytes", Value: "-1"}, {Key: "cleanup.policy", Value: "delete"},
	} {
		_, chosen := own.Get(keep.Key)
		inherited := m.options.Configs.Default(m.image(), metadata.TopicResource, topic, keep.Key)
		if !chosen && (inherited != keep.Value || keep.Key == "retention.ms") {
			entries = append(entries, keep)
		}
	}
	return entries
}

// beginKeyCheck returns the records for a topic whose key index gets records that no leader has checked.
func (m *machine) beginKeyCheck(topic kafka.TopicID, partitions int) []metadata.Record {
	if partitions < 2 {
		return nil
	}
	return []metadata.Record{metadata.KeyCheckRecord(topic, &metadata.KeyCheck{Since: m.image().Offset()})}
}
