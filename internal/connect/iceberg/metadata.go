package iceberg

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/gregorhq/gregor/connect"
)

const (
	writtenVersion = 2 // of the format
	mainBranch     = "main"

	deleteVersionsProperty   = "write.metadata.delete-after-commit.enabled"
	previousVersionsProperty = "write.metadata.previous-versions-max"
)

// cleanUpProperties make a catalog delete old metadata files. Each lists all snapshots, so they would soon outweigh the data.
var cleanUpProperties = map[string]string{deleteVersionsProperty: "true", previousVersionsProperty: "20"}

// object is a JSON object to be written.
type object = map[string]any

// metadata is the content of a metadata file. It is immutable. What Gregor does not change keeps its text, so that nothing
// of another engine is lost, and a commit does not encode hundreds of snapshots again.
type metadata struct {
	fields map[string]json.RawMessage // all but snapshots and snapshot-log

	formatVersion             int
	uuid, location            string
	lastSequence, lastUpdated int64
	lastColumnID              int
	schemaID, specID          int
	currentID                 int64
	schemas                   []*tableSchema
	specs                     []partitionSpec
	properties                map[string]string
	refs                      map[string]reference
	snapshots                 []*Snapshot
	snapshotLog               []snapshotLogEntry
	metadataLog               []json.RawMessage
}

// reference is a branch or a tag.
type reference struct {
	Snapshot       int64  `json:"snapshot-id"`
	Type           string `json:"type"`
	MinSnapshots   int    `json:"min-snapshots-to-keep,omitempty"`
	MaxSnapshotAge int64  `json:"max-snapshot-age-ms,omitempty"`
	MaxAge         int64  `json:"max-ref-age-ms,omitempty"`
}

type snapshotLogEntry struct {
	Snapshot int64 `json:"snapshot-id"`
	Time     int64 `json:"timestamp-ms"`
}

// toJSON encodes a value that cannot fail to encode.
func toJSON(value any) json.RawMessage {
	text, _ := json.Marshal(value)
	return text
}

// merged returns the entries of all layers. Later layers win.
func merged(layers ...map[string]string) map[string]string {
	all := map[string]string{}
	for _, layer := range layers {
		maps.Copy(all, layer)
	}
	return all
}

func newMetadata(location string, d Definition, defaults map[string]string) (*metadata, error) {
	schema, lastID := d.Schema.Numbered(highestID(d.Schema.Columns))
	spec, err := newPartitionSpec(d.PartitionBy, schema)
	if err != nil {
		return nil, err
	}
	properties := merged(defaults, d.Properties)
	if version, ok := properties["format-version"]; ok && version != strconv.Itoa(writtenVersion) {
		return nil, fmt.Errorf("the table property format-version is %q, but Gregor writes only version %d", version, writtenVersion)
	}
	delete(properties, "format-version")
	return parseMetadata(toJSON(object{
		"format-version": writtenVersion, "table-uuid": newUUID(), "location": location,
		"last-sequence-number": 0, "last-updated-ms": orNow(d.Now).UnixMilli(), "properties": properties,
		"schemas": []*tableSchema{newTableSchema(0, schema, nil)}, "current-schema-id": 0, "last-column-id": lastID,
		"partition-specs": []partitionSpec{spec}, "default-spec-id": 0, "last-partition-id": firstPartitionID + len(spec.Fields) - 1,
		"sort-orders": []object{{"order-id": 0, "fields": []object{}}}, "default-sort-order-id": 0,
		"current-snapshot-id": -1, "refs": object{},
	}), nil)
}

// parseMetadata parses a metadata file. It reuses those of the known snapshots whose text is unchanged.
func parseMetadata(text []byte, known []*Snapshot) (*metadata, error) {
	m := &metadata{currentID: -1}
	if err := json.Unmarshal(text, &m.fields); err != nil {
		return nil, err
	}
	var snapshots []json.RawMessage
	for name, target := range (object{
		"format-version": &m.formatVersion, "table-uuid": &m.uuid, "location": &m.location,
		"last-sequence-number": &m.lastSequence, "last-updated-ms": &m.lastUpdated, "properties": &m.properties,
		"schemas": &m.schemas, "current-schema-id": &m.schemaID, "last-column-id": &m.lastColumnID,
		"partition-specs": &m.specs, "default-spec-id": &m.specID, "current-snapshot-id": &m.currentID, "refs": &m.refs,
		"snapshots": &snapshots, "snapshot-log": &m.snapshotLog, "metadata-log": &m.metadataLog,
	}) {
		if field, ok := m.fields[name]; ok {
			if err := json.Unmarshal(field, target); err != nil {
				return nil, fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	if m.formatVersion == 0 || slices.Contains(m.schemas, nil) {
		return nil, errors.New("it lacks the format's version or a schema")
	}
	if main, ok := m.refs[mainBranch]; ok {
		m.currentID = main.Snapshot
	}
	delete(m.fields, "snapshots")
	delete(m.fields, "snapshot-log")
	var err error
	m.snapshots, err = parseSnapshots(snapshots, known)
	return m, err
}

func (m *metadata) marshal() []byte {
	size := 80 * len(m.snapshotLog)
	for _, s := range m.snapshots {
		size += len(s.text) + 1
	}
	for _, field := range m.fields {
		size += len(field) + 40
	}
	text := append(make([]byte, 0, size), '{')
	for _, name := range slices.Sorted(maps.Keys(m.fields)) {
		text = fmt.Appendf(text, "%s:%s,", toJSON(name), m.fields[name])
	}
	text = append(text, `"snapshots":[`...)
	for i, s := range m.snapshots {
		if i > 0 {
			text = append(text, ',')
		}
		text = append(text, s.text...)
	}
	text = append(text, `],"snapshot-log":`...)
	text = append(text, toJSON(append([]snapshotLogEntry{}, m.snapshotLog...))...) // never null
	return append(text, '}')
}

// with returns the metadata after an update, as a REST catalog would compute it. m was read from the location.
func (m *metadata) with(u update, location string) *metadata {
	next := *m
	next.fields = maps.Clone(m.fields)
	next.lastUpdated = u.time
	next.properties = merged(m.properties, u.properties)
	log := append(slices.Clip(m.metadataLog), toJSON(object{"metadata-file": location, "timestamp-ms": m.lastUpdated}))
	next.metadataLog = log[max(len(log)-next.previousVersions(), 0):]
	next.set(object{"last-updated-ms": next.lastUpdated, "properties": next.properties, "metadata-log": next.metadataLog})
	if u.schema != nil {
		next.schemas = append(slices.Clip(m.schemas), u.schema)
		next.schemaID, next.lastColumnID = u.schema.id, u.lastColumnID
		next.set(object{"schemas": next.schemas, "current-schema-id": next.schemaID, "last-column-id": next.lastColumnID})
	}
	if u.snapshot != nil {
		next.addSnapshot(u.snapshot)
	}
	if len(u.expired) > 0 {
		next.removeSnapshots(u.expired)
	}
	return &next
}

func (m *metadata) set(fields object) {
	for name, value := range fields {
		m.fields[name] = toJSON(value)
	}
}

// mainAt returns the main branch with another head.
func (m *metadata) mainAt(snapshot int64) reference {
	main := m.refs[mainBranch]
	main.Snapshot, main.Type = snapshot, "branch"
	return main
}

func (m *metadata) addSnapshot(s *Snapshot) {
	refs := map[string]reference{}
	maps.Copy(refs, m.refs)
	refs[mainBranch] = m.mainAt(s.ID)
	m.refs, m.currentID, m.lastSequence = refs, s.ID, s.Sequence
	m.snapshots = append(slices.Clip(m.snapshots), s)
	m.snapshotLog = append(slices.Clip(m.snapshotLog), snapshotLogEntry{s.ID, s.Time.UnixMilli()})
	m.set(object{"refs": m.refs, "current-snapshot-id": m.currentID, "last-sequence-number": m.lastSequence})
}

func (m *metadata) removeSnapshots(ids []int64) {
	m.snapshots = slices.DeleteFunc(slices.Clone(m.snapshots), func(s *Snapshot) bool { return slices.Contains(ids, s.ID) })
	// A gap in the log would answer a query for that time with the wrong snapshot.
	for i, entry := range slices.Backward(m.snapshotLog) {
		if slices.Contains(ids, entry.Snapshot) {
			m.snapshotLog = m.snapshotLog[i+1:]
			return
		}
	}
}

// previousVersions returns how many earlier metadata files the table keeps.
func (m *metadata) previousVersions() int {
	if n := connect.Config(m.properties).Int(previousVersionsProperty); n > 0 {
		return n
	}
	return 100
}
