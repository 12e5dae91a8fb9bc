// Package manifest defines the record in which a Go stream application says what its state is written for. Package
// streams writes it and checks each deploy against it. "gregor streams reset" reads it to find the application's topics.
package manifest

import (
	"encoding/json"
	"fmt"
	"strings"
)

const (
	// TopicName ends the name of the topic whose last record is an application's manifest. It looks like a changelog,
	// so that Kafka's reset tool deletes it with the state.
	TopicName = "gregor-manifest-changelog"
	// TopicSuffix follows the application's id in that name.
	TopicSuffix = "-" + TopicName
	// Key is the key of the record.
	Key = "manifest"
	// Version is the only version of the format. Fields are only added. An earlier release drops those that it does not
	// know when it writes the manifest, so a missing field means "unknown".
	Version = 1
)

// Manifest describes an application's state. The zero value, whose Version is 0, stands for no manifest.
type Manifest struct {
	Version      int              `json:"version"`
	Stores       map[string]State `json:"stores"`
	Repartitions map[string]State `json:"repartitions"`
	Inputs       map[string]Input `json:"inputs,omitempty"`  // the topics that the group reads, with the repartition topics
	Globals      map[string]Input `json:"globals,omitempty"` // the topics of global tables, which have no offsets
	// Retired has the stores that have left the topology, while their rows still exist.
	Retired map[string]State `json:"retired,omitempty"`
	// IdleTimeout is set if the wall clock closes windows when no input arrives.
	IdleTimeout int64 `json:"idle_timeout_ms,omitempty"`
	// MaxUpstreamWait is set if records go on out of order after a time.
	MaxUpstreamWait int64 `json:"max_upstream_wait_ms,omitempty"`
	// Topologies has those of the last few versions that have started, the latest last. Only a running application sets it.
	Topologies []Topology `json:"topologies,omitempty"`
}

// State describes the records of a store or a repartition topic.
type State struct {
	Kind       string `json:"kind"`
	Key        Format `json:"key,omitzero"`
	Value      Format `json:"value,omitzero"`
	Windows    string `json:"windows,omitempty"`
	Retention  int64  `json:"retention_ms,omitempty"`
	Partitions int    `json:"partitions,omitempty"`
	DiskOnly   bool   `json:"disk_only,omitempty"` // the store has no changelog

	// Only a running application sets the other fields.
	Topic   string `json:"topic,omitempty"`    // empty for a store without its own changelog
	TopicID int64  `json:"topic_id,omitempty"` // see follow.ID.Short
	Adopted bool   `json:"adopted,omitempty"`  // the topic is older than the first manifest
	Table   bool   `json:"table,omitempty"`    // its rows are the records of its inputs, with no other state in between
	// Name is what the topology calls a repartition, if its topic has another name. The manifest lists it under the latter.
	Name string `json:"name,omitempty"`
	// BehindCache is set if records look up the store's rows, but a cache delays and drops their updates.
	BehindCache bool `json:"behind_cache,omitempty"`
	// InCycle is set if windows or joins cannot wait for a repartition topic, because it leads back to their own tasks.
	InCycle bool `json:"in_cycle,omitempty"`

	// Inputs are the topics that the records are computed from, also through repartition topics and lookups in other
	// stores. They are keys of the manifest's Inputs or Globals, sorted, and never repartition topics.
	Inputs []string `json:"inputs,omitempty"`
	// From has, for the inputs whose records reach a store, the offset in each partition at which they began to. See
	// [Positions] for how far they have been read.
	From map[string][]int64 `json:"from,omitempty"`
	// Former has the ids of the topics that rows were computed from, but that the store no longer gets records of.
	Former map[string]int64 `json:"former,omitempty"`
	// Earlier has the other formats that the values of old rows can have, oldest first.
	Earlier []Format `json:"earlier,omitempty"`
}

// Format is the stored form of a serde.Format.
type Format struct {
	Name   string   `json:"name,omitempty"`
	Type   string   `json:"type,omitempty"`
	Fields []string `json:"fields,omitempty"`
	Traits []string `json:"traits,omitempty"`

	SchemaID int `json:"schema_id,omitempty"` // in the registry; only a running application sets it
	Serde    any `json:"-"`                   // the serde itself, in the manifest of a topology
}

// Fingerprint returns what follows "APP-schema-" in the subject of the format's schema, or "" if it has none.
func (f Format) Fingerprint() string {
	for _, field := range f.Fields {
		if fingerprint, found := strings.CutPrefix(field, "(schema) "); found {
			return fingerprint
		}
	}
	return ""
}

// Input describes a source topic.
type Input struct {
	ID         int64   `json:"topic_id"`
	Partitions int32   `json:"partitions"`
	Use        Use     `json:"use,omitempty"`
	WallClock  bool    `json:"wall_clock,omitempty"` // its records get the time at which they are read
	Lookups    Lookups `json:"lookups,omitempty"`
}

// Lookups says whether other inputs depend on rows that are computed from an input. It is empty if the records are rows
// themselves, or if the manifest is from a release that did not say.
type Lookups string

// The kinds of lookups.
const (
	NotLookedUp     Lookups = "no"
	LookedUp        Lookups = "yes"     // so its use is Table
	PerhapsLookedUp Lookups = "perhaps" // processors share a store with other inputs, and only they know which one writes
)

// Use is what an application reads an input for. It is empty if the manifest is from a release that did not say.
type Use string

// The uses of an input.
const (
	Stream      Use = "stream"
	Table       Use = "table" // its records become the rows of a table, which is whole only if it is read from its start
	Global      Use = "global"
	Repartition Use = "repartition"
)

// Encode returns the manifest as JSON. Equal manifests have equal bytes.
func (m Manifest) Encode() []byte {
	text, _ := json.MarshalIndent(m, "", "  ") // it has only plain fields
	return append(text, '\n')
}

// VersionError is the version of a manifest that Parse cannot read.
type VersionError int

func (e VersionError) Error() string { return fmt.Sprintf("unknown version %d", int(e)) }

// Parse reads the result of Encode.
func Parse(text []byte) (m Manifest, err error) {
	var head struct {
		Version int `json:"version"`
	}
	if err := json.Unmarshal(text, &head); err != nil {
		return m, err
	}
	if head.Version != Version { // the other fields of another version may have other types
		return m, VersionError(head.Version)
	}
	err = json.Unmarshal(text, &m)
	return m, err
}
