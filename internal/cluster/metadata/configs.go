package metadata

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// ResourceType is the type of a configurable resource. The values match the Kafka protocol.
type ResourceType int8

const (
	TopicResource         ResourceType = 2
	BrokerResource        ResourceType = 4 // the name is a broker id, or "" for all brokers
	ClientMetricsResource ResourceType = 16
	GroupResource         ResourceType = 32
	// RoleResource is for roles, which are specific to Gregor. A role has one config key for each of its members, such
	// as User:alice, plus the key RoleExists.
	RoleResource ResourceType = kafka.RoleResource
	// QuotaResource is for client quotas. The resource's name identifies a quota.Entity, and each config is one of that
	// entity's quotas. The config APIs cannot read or change these resources.
	QuotaResource ResourceType = 101
	// QuorumResource is for facts about the metadata quorum itself (see Image.Generation). The config APIs cannot read
	// or change it.
	QuorumResource ResourceType = 102
	// ArchiveResource holds Image.Archive under the empty name. The config APIs cannot read or change it.
	ArchiveResource ResourceType = 103
	// These hold each Link, each LinkedTopic, and marks for the ACLs, offsets and group configs that a link has written. The
	// config APIs cannot read or change them.
	LinkResource        ResourceType = 104
	LinkedTopicResource ResourceType = 105
	LinkedACLResource   ResourceType = 106
	// Likewise, these hold each pending Erasure, each finished one, and the Ledger.
	ErasureResource ResourceType = 107
	ErasedResource  ResourceType = 108
	LedgerResource  ResourceType = 109
	// IntentResource holds an Intent under the id of its node. The config APIs cannot read or change it.
	IntentResource ResourceType = 110
	// KeyCheckResource holds a KeyCheck under the id of its topic. The config APIs cannot read or change it.
	KeyCheckResource ResourceType = 112
	// Likewise, these hold the Rotation, and a Removal under the id of its node.
	RotationResource ResourceType = 113
	RemovalResource  ResourceType = 114
	// Likewise, these hold a TrashEntry under its id, an EarlierRetention under its topic's name, and the TrashSettings.
	TrashResource            ResourceType = 115
	EarlierRetentionResource ResourceType = 116
	TrashSettingsResource    ResourceType = 117
	// FirstDefaultsResource holds, under the empty name, the broker defaults that a cluster has because of the versions that
	// have created it or run it. The config APIs cannot read or change it.
	FirstDefaultsResource ResourceType = 118
	// ConfirmedResource holds the confirmed values of the BrokerResource with the same name; see Image.AppliedConfigs. The
	// config APIs cannot read or change it.
	ConfirmedResource ResourceType = 119
	// SinkGroupResource has, under the empty name, a key for the group of each sink connector. The config APIs cannot read or
	// change it.
	SinkGroupResource ResourceType = 120
)

// Resource is something that has configs: a topic, a broker, a group, a client metrics subscription, a role
// or an entity with client quotas.
type Resource struct {
	Type ResourceType
	Name string
}

// RoleExists is a config key that is set on every role, so that a role can exist without members.
const RoleExists = kafka.RoleExists

// key returns a map key that sorts by type, then by name.
func (r Resource) key() string { return string([]byte{byte(r.Type)}) + r.Name }

func resourceOfKey(key string) Resource { return Resource{ResourceType(key[0]), key[1:]} }

// Compare orders resources by type, then by name.
func (r Resource) Compare(other Resource) int { return strings.Compare(r.key(), other.key()) }

// Configs is an immutable list of the configs that are set for a resource, sorted by key.
type Configs struct{ entries []ConfigEntry }

// ConfigEntry is a key and its value.
type ConfigEntry struct{ Key, Value string }

var noConfigs Configs

func (c *Configs) find(key string) (int, bool) {
	return slices.BinarySearchFunc(c.entries, key, func(e ConfigEntry, key string) int { return strings.Compare(e.Key, key) })
}

// Get returns the value of a key, if it is set.
func (c *Configs) Get(key string) (value string, ok bool) {
	i, ok := c.find(key)
	if !ok {
		return "", false
	}
	return c.entries[i].Value, true
}

// Len returns the number of keys that are set.
func (c *Configs) Len() int { return len(c.entries) }

// All is an iterator over the keys and values, in key order.
func (c *Configs) All(visit func(key, value string) bool) {
	for _, e := range c.entries {
		if !visit(e.Key, e.Value) {
			return
		}
	}
}

// with returns a copy in which one key is set or removed.
func (c *Configs) with(key, value string, remove bool) *Configs {
	i, found := c.find(key)
	switch {
	case remove && !found:
		return c
	case remove:
		return &Configs{slices.Delete(slices.Clone(c.entries), i, i+1)}
	case found:
		entries := slices.Clone(c.entries)
		entries[i].Value = value
		return &Configs{entries}
	default:
		return &Configs{slices.Insert(slices.Clone(c.entries), i, ConfigEntry{key, value})}
	}
}

// NewConfigs returns configs with the given entries. If a key occurs more than once, the last value is used.
func NewConfigs(entries []ConfigEntry) *Configs {
	c := &noConfigs
	for _, e := range entries {
		c = c.with(e.Key, e.Value, false)
	}
	return c
}
