// Package inventory is the one list of everything that belongs to a topic, and compares two sides by it.
//
// A command that hands a copy over to clients describes the original ("there") and the copy ("here") as two values of
// Side. Compare returns what differs, what that does to clients, and how to mend it. The package does no I/O.
package inventory

import (
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// Kind is a kind of item.
type Kind = wire.ItemKind

const (
	Records     Kind = "records"
	TopicConfig Kind = "topic_config"
	NodeSetting Kind = "node_setting"
	Schemas     Kind = "schemas"
	Position    Kind = "position"
	GroupConfig Kind = "group_config"
	ACL         Kind = "acl"
	Quota       Kind = "quota"
	Erasure     Kind = "erasure"
)

// Kinds is the list, in the order in which Compare returns differences.
var Kinds = []Kind{Records, TopicConfig, NodeSetting, Schemas, Position, GroupConfig, ACL, Quota, Erasure}

// Side describes a cluster, or a stored copy of one. What only the side "here" has is no difference, except for quotas
// and denials, which restrict clients.
type Side struct {
	Topics map[string]Topic `json:"topics,omitempty"`
	// Settings are effective broker configs; see NodeSettings.
	Settings map[string]string `json:"settings,omitempty"`
	// Schemas maps a name, such as "id 7", to a short text that is equal on both sides if the schemas are.
	Schemas map[string]string `json:"schemas,omitempty"`
	Groups  map[string]Group  `json:"groups,omitempty"`
	ACLs    []auth.ACL        `json:"acls,omitempty"`
	// Quotas maps an entity, in the form of quota.Entity.String, to its limits by Kafka's keys.
	Quotas map[string]map[string]float64 `json:"quotas,omitempty"`

	// Unchecked says why a kind could not be read. Compare reports that, and does not compare the kind.
	Unchecked map[Kind]string `json:"unchecked,omitempty"`
	// Remedies says how to mend Records, Schemas and Erasure, which depends on how the copy was made. Only the side "here"
	// needs it. {topic} stands for the topic's name.
	Remedies map[Kind]string `json:"-"`
}

// Topic describes a topic.
type Topic struct {
	Partitions []Range `json:"partitions,omitempty"` // nil if the offsets are unknown
	// Configs are effective values; see TopicConfigs.
	Configs map[string]string `json:"configs,omitempty"`
	// Erasures names the erasures that have been carried out, without revealing their keys.
	Erasures []string `json:"erasures,omitempty"`
}

// Range is the offsets [Start, End) of a partition.
type Range struct {
	Start int64 `json:"start"`
	End   int64 `json:"end"`
}

// Group describes a group of any kind.
type Group struct {
	Share bool `json:"share,omitempty"`
	// Positions holds committed offsets, or the start offsets of a share group, by topic and partition.
	Positions map[string]map[int32]int64 `json:"positions,omitempty"`
	// Configs are effective values; see GroupConfigs.
	Configs map[string]string `json:"configs,omitempty"`
}

// SetPosition stores a group's position, and adds the group if it is new.
func (s *Side) SetPosition(group string, share bool, tp kafka.TopicPartition, offset int64) {
	if s.Groups == nil {
		s.Groups = map[string]Group{}
	}
	g := s.Groups[group]
	if g.Positions == nil {
		g.Positions = map[string]map[int32]int64{}
	}
	if g.Positions[tp.Topic] == nil {
		g.Positions[tp.Topic] = map[int32]int64{}
	}
	g.Share = share
	g.Positions[tp.Topic][tp.Partition] = offset
	s.Groups[group] = g
}

// Fail notes that a kind could not be read, unless the error is nil.
func (s *Side) Fail(kind Kind, err error) {
	if err == nil {
		return
	}
	if s.Unchecked == nil {
		s.Unchecked = map[Kind]string{}
	}
	s.Unchecked[kind] = err.Error()
}
