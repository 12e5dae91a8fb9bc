package search

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// action is a change to a document.
type action struct {
	record    int // index in the batch
	index, id string
	mapping   map[string]any // the field types; nil if the server infers them
	lines     []byte         // this action's lines in the bulk request
	versioned bool           // whether the server ignores the action if it has a later version of the document
	numeric   bool           // whether the document or the mapping has a decimal without a fixed scale

	// If a document lacks fields that it has to take from the stored document, lines does not contain it yet.
	missing  []string
	document map[string]any
}

// longestID is the server's limit for document ids, in bytes.
const longestID = 512

// longestNamespace is where Confluent's connector cuts the namespace of a data stream, in bytes.
const longestNamespace = 100

var (
	errNoValue    = errors.New("the record has no value")
	errNoDocument = errors.New("the record has no value, and its key does not name a document to delete")
)

// malformed is an error for a document that the server would reject.
type malformed struct{ error }

// action returns the action for a record, or nil if it has skipped the record.
func (s *sink) action(r *connect.Record) (*action, error) {
	row, err := debezium.RowOf(r)
	if err != nil {
		return nil, err
	}
	stream, single := s.stream != "none", s.isSingle(r.Topic)
	switch {
	case row.Value != nil:
	case s.nulls == "FAIL":
		return nil, fmt.Errorf("%w; set behavior.on.null.values to delete the document with its key, or to ignore the record", errNoValue)
	case s.nulls == "IGNORE":
		s.host.SkipRecord(r, errNoValue)
		return nil, nil
	case single:
		s.host.SkipRecord(r, errNoDocument)
		return nil, nil
	}
	a := &action{index: s.index(r.Topic), versioned: !s.upsert && !single}
	meta, err := s.identify(a, r, single)
	if err != nil {
		return nil, err
	}
	if row.Value == nil {
		return a, a.add(map[string]any{"delete": meta})
	}
	document, err := s.document(a, row, s.upsert && !single, !stream && !slices.Contains(s.schemaless, r.Topic))
	switch {
	case err != nil:
		return nil, err
	case stream:
		if document["@timestamp"] == nil {
			document["@timestamp"] = r.Timestamp.UTC().Format(time.RFC3339Nano)
		}
		return a, a.add(map[string]any{"create": meta}, document)
	case s.upsert && !single:
		return a, a.add(map[string]any{"update": meta}, map[string]any{"doc": document, "doc_as_upsert": true})
	case len(row.Missing) > 0 && !single:
		a.missing, a.document = row.Missing, document
		return a, a.add(map[string]any{"index": meta})
	}
	return a, a.add(map[string]any{"index": meta}, document)
}

// index returns the name of the index or data stream for a topic.
func (s *sink) index(topic string) string {
	if s.stream == "none" {
		return strings.ToLower(topic)
	}
	part := func(option string) string {
		return strings.ToLower(strings.ReplaceAll(s.config[option], "${topic}", topic))
	}
	dataset, namespace := strings.ReplaceAll(part("data.stream.dataset"), "-", "_"), part("data.stream.namespace")
	if s.config.Bool("data.stream.replace.dashes") {
		namespace = strings.ReplaceAll(namespace, "-", "_")
	} else {
		namespace = namespace[:min(len(namespace), longestNamespace)]
	}
	return s.stream + "-" + dataset + "-" + namespace
}

// identify sets the action's document id, and returns its metadata. If single is true, each record is a separate
// document.
func (s *sink) identify(a *action, r *connect.Record, single bool) (meta map[string]any, err error) {
	if single {
		a.id = fmt.Sprintf("%s+%d+%d", cmp.Or(r.Origin, r.Topic), *r.Partition, *r.Offset)
	} else if a.id, err = convert.KeyUTF8(r.Key); err != nil {
		return nil, fmt.Errorf("%w; key.ignore=true makes each record a separate document", err)
	}
	if a.id == "" || len(a.id) > longestID { // the server would reject the whole request
		return nil, malformed{fmt.Errorf("the key %.40q has %d bytes, but a document id must have 1 to %d", a.id, len(a.id), longestID)}
	}
	meta = map[string]any{"_index": a.index, "_id": a.id}
	if a.versioned {
		meta["version_type"] = "external"
		if s.checksConflicts() { // a recreated topic can have another value at the same offset
			meta["version_type"] = "external_gte"
		}
		meta["version"], err = s.version(r)
	}
	return meta, err
}

// version returns the version of a record's document.
func (s *sink) version(r *connect.Record) (int64, error) {
	name := s.config["external.version.header"]
	if name == "" {
		return *r.Offset, nil
	}
	for _, h := range slices.Backward(r.Headers) {
		if h.Name == name {
			text, _ := convert.KeyText(h.Value)
			if n, err := strconv.ParseInt(text, 10, 64); err == nil && n >= 0 {
				return n, nil
			}
			return 0, fmt.Errorf("the header %s is %.40q, but a version must be a whole number that is not negative", name, text)
		}
	}
	return 0, fmt.Errorf("the record lacks the header %s, which external.version.header names", name)
}

// document converts a row. If mapped is true, it also sets the action's mapping, unless the index is known to exist.
func (s *sink) document(a *action, row debezium.Row, merged, mapped bool) (map[string]any, error) {
	f := format{merged: merged, structs: s.structs[a.index]}
	value, err := f.plain(row.Schema, row.Value)
	if err != nil {
		return nil, malformed{err}
	}
	document, ok := value.(map[string]any)
	if !ok {
		return nil, fmt.Errorf("a document needs fields, but the record has a value of type %T; use a converter that produces objects, such as JsonConverter", row.Value)
	}
	if mapped && row.Schema != nil && row.Schema.Type == connect.TypeStruct && !s.indexes[a.index] && !s.config.Bool("schema.ignore") {
		a.mapping = f.mapping(row.Schema)
	}
	a.numeric = f.numeric
	return document, nil
}

func (a *action) add(lines ...any) error {
	for _, line := range lines {
		text, err := json.Marshal(line)
		if err != nil {
			return err
		}
		a.lines = append(append(a.lines, text...), '\n')
	}
	return nil
}
