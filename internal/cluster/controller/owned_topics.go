package controller

// The topics in auth.OwnedState get the configs that keep their state, and no client can change that. A copy that a link or a
// restore makes begins with the configs of its original, and is corrected once it is this cluster's own.

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

const cleanupPolicy, compact = "cleanup.policy", "compact"

// losingConfigs are the values with which any topic can drop records that it has acknowledged.
var losingConfigs = []metadata.ConfigEntry{
	{Key: "ack.durability", Value: "memory"},
	{Key: "unclean.leader.election.enable", Value: "true"},
	{Key: config.OnInvalidRecord, Value: config.DeadLetter},
}

// keepsState returns the row of a topic that must keep its records, or nil.
func keepsState(topic string) *auth.Owned {
	if row := auth.OwnedTopic(topic); row != nil && row.Storage != auth.Expiring {
		return row
	}
	return nil
}

// withStateConfigs adds what a new topic needs to keep Gregor's state, unless the request has chosen a value.
func withStateConfigs(topic string, entries []metadata.ConfigEntry) []metadata.ConfigEntry {
	var needed []metadata.ConfigEntry
	switch row := keepsState(topic); {
	case row == nil:
	case row.Storage == auth.Compacted:
		needed = []metadata.ConfigEntry{{Key: cleanupPolicy, Value: compact}}
	case kafka.IsInternal(topic): // a query chooses the retention of its topics
		needed = []metadata.ConfigEntry{{Key: "retention.ms", Value: "-1"}, {Key: "retention.bytes", Value: "-1"}}
	}
	for _, entry := range needed {
		if !slices.ContainsFunc(entries, func(e metadata.ConfigEntry) bool { return e.Key == entry.Key }) {
			entries = append(entries, entry)
		}
	}
	return entries
}

// checkNewState returns an error if a client has chosen configs with which a new topic would lose Gregor's state.
func (m *machine) checkNewState(t *kmsg.CreateTopicsRequestTopic) *kafka.Error {
	if keepsState(t.Topic) == nil || adopts(&t.UnknownTags) {
		return nil
	}
	chosen, invalid := m.checkNewConfigs(t)
	if invalid != nil || isRestoring(chosen.Get) {
		return nil
	}
	usual := metadata.NewConfigs(withStateConfigs(t.Topic, nil))
	if usual.Len() == 0 {
		return nil
	}
	return m.checkStateConfigs(t.Topic, usual.Get, chosen.Get)
}

// checkStateConfigs returns an error if a change of a topic's configs would lose Gregor's state.
func (m *machine) checkStateConfigs(topic string, before, after config.Layer) *kafka.Error {
	row := keepsState(topic)
	if row == nil {
		return nil
	}
	old, changed := m.effective(before), m.effective(after)
	key := losingConfig(row.Storage, old, changed)
	if key == "" {
		return nil
	}
	return kafka.Errorf(kafka.InvalidConfig, "topic %s holds %s, which it would lose with %s=%s: keep %s=%s",
		topic, row.Holds, key, changed(key), key, old(key))
}

// losingConfig returns the key whose change would lose state, or "".
func losingConfig(storage auth.Storage, before, after config.Values) string {
	for _, c := range losingConfigs {
		has := func(values config.Values) bool { return strings.EqualFold(strings.TrimSpace(values(c.Key)), c.Value) }
		if has(after) && !has(before) {
			return c.Key
		}
	}
	gains := func(policy string) bool { return hasPolicy(after, policy) && !hasPolicy(before, policy) }
	if storage == auth.Compacted {
		if gains("delete") {
			return cleanupPolicy
		}
		return ""
	}
	if gains(compact) {
		return cleanupPolicy
	}
	for _, key := range []string{"retention.ms", "retention.bytes"} {
		switch {
		case retentionOf(after, key) >= retentionOf(before, key):
		case gains("delete"):
			return cleanupPolicy
		default:
			return key
		}
	}
	return ""
}

func hasPolicy(values config.Values, policy string) bool {
	return slices.Contains(splitList(values(cleanupPolicy)), policy)
}

// retentionOf returns the limit that retention.ms or retention.bytes sets. No limit is the largest.
func retentionOf(values config.Values, key string) int64 {
	limit, err := strconv.ParseInt(strings.TrimSpace(values(key)), 10, 64)
	if err != nil || limit < 0 || !hasPolicy(values, "delete") {
		return math.MaxInt64
	}
	return limit
}

// checkStatePartitions returns an error if a topic's owner finds its state by the partition of each key.
func checkStatePartitions(topic string) *kafka.Error {
	if row := keepsState(topic); row != nil {
		return kafka.Errorf(kafka.InvalidPartitions, "topic %s holds %s, so it keeps its partitions", topic, row.Holds)
	}
	return nil
}

// compactState returns the records that turn off the retention of the topics that must be compacted. Versions before 0.10
// have accepted any configs for them.
func (m *machine) compactState() (records []metadata.Record) {
	for _, row := range auth.OwnedState {
		if row.Storage != auth.Compacted || m.image().Topic(row.Name) == nil {
			continue
		}
		own := m.image().Configs(metadata.TopicResource, row.Name)
		linked, isLinked := m.image().LinkedTopic(row.Name)
		isCopy := isLinked && !linked.State.Open() || isRestoring(own.Get)
		if policy, _ := own.Get(cleanupPolicy); isCopy || strings.TrimSpace(policy) == compact {
			continue
		}
		change := resourceEdit{kind: kmsg.ConfigResourceTypeTopic, name: row.Name,
			edits: []configEdit{{cleanupPolicy, kmsg.IncrementalAlterConfigOpSet, new(compact)}}}
		if changes, apiErr := m.editConfigs(&change); apiErr == nil {
			m.logDecision("turned on compaction for a topic with Gregor's state", "topic", row.Name)
			records = append(records, changes...)
		}
	}
	return records
}
