package search

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// action returns the action for a record, or nil if there is nothing to do.
func (s *sink) action(r *connect.Record) (*action, error) {
	value := debezium.Unwrap(r.Value)
	if value == nil {
		switch s.nulls {
		case "IGNORE":
			return nil, nil
		case "FAIL":
			return nil, errors.New("the record has no value; set behavior.on.null.values to delete the document with its key, or to ignore the record")
		}
	}
	a := &action{index: strings.ToLower(r.Topic)}
	meta := map[string]any{"_index": a.index}
	stream := strings.ToLower(s.config["data.stream.type"])
	if stream != "none" {
		part := func(option string) string {
			return strings.ReplaceAll(strings.ToLower(strings.ReplaceAll(s.config[option], "${topic}", r.Topic)), "-", "_")
		}
		a.index = stream + "-" + part("data.stream.dataset") + "-" + part("data.stream.namespace")
		meta["_index"] = a.index
	}
	single := s.config.Bool("key.ignore") || stream != "none"
	if single {
		meta["_id"] = fmt.Sprintf("%s+%d+%d", cmp.Or(r.Origin, r.Topic), *r.Partition, *r.Offset)
	} else {
		id, err := convert.KeyText(r.Key)
		if err != nil {
			return nil, fmt.Errorf("%w; key.ignore=true makes each record a separate document", err)
		}
		meta["_id"] = id
	}
	if !s.upsert && !single {
		meta["version"], meta["version_type"] = *r.Offset, "external"
	}
	if value == nil {
		if single {
			return nil, nil // there is no document for this key
		}
		return a, a.add(map[string]any{"delete": meta})
	}
	schema := r.ValueSchema
	if row, ok := value.(*connect.Struct); ok {
		schema = row.Schema
	}
	document, ok := plain(schema, value).(map[string]any)
	if !ok {
		return nil, fmt.Errorf("a document needs fields, but the record has a value of type %T; use a converter that produces objects, such as JsonConverter", value)
	}
	if schema != nil && !s.indexes[a.index] && !s.config.Bool("schema.ignore") && stream == "none" {
		a.mapping = mapping(schema)
	}
	switch {
	case stream != "none":
		if document["@timestamp"] == nil {
			document["@timestamp"] = r.Timestamp.UTC().Format(time.RFC3339Nano)
		}
		return a, a.add(map[string]any{"create": meta}, document)
	case s.upsert && !single:
		return a, a.add(map[string]any{"update": meta}, map[string]any{"doc": document, "doc_as_upsert": true})
	}
	return a, a.add(map[string]any{"index": meta}, document)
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

// plain returns a value that encoding/json writes in the way that the server expects. Dates and times become strings.
func plain(schema *connect.Schema, value any) any {
	if t, ok := debezium.Time(schemaOrNone(schema), value); ok {
		switch debezium.Logical(schema) {
		case "date":
			return t.UTC().Format(time.DateOnly)
		case "time":
			return t.UTC().Format("15:04:05.999999")
		case "timestamp", "zoned":
			return t.UTC().Format(time.RFC3339Nano)
		}
	}
	switch v := value.(type) {
	case *connect.Struct:
		object := make(map[string]any, len(v.Values))
		for i, f := range v.Schema.Fields {
			object[f.Name] = plain(f.Schema, v.Values[i])
		}
		return object
	case map[string]any:
		object := make(map[string]any, len(v))
		for name, item := range v {
			object[name] = plain(itemsOf(schema), item)
		}
		return object
	case map[any]any:
		object := make(map[string]any, len(v))
		for name, item := range v {
			object[fmt.Sprint(name)] = plain(itemsOf(schema), item)
		}
		return object
	case []any:
		list := make([]any, len(v))
		for i, item := range v {
			list[i] = plain(itemsOf(schema), item)
		}
		return list
	case connect.Decimal:
		return json.Number(v.String())
	case float32: // formatted with float32 precision
		return json.Number(strconv.FormatFloat(float64(v), 'g', -1, 32))
	}
	return value
}

var noSchema connect.Schema

func schemaOrNone(schema *connect.Schema) *connect.Schema {
	if schema == nil {
		return &noSchema
	}
	return schema
}

func itemsOf(schema *connect.Schema) *connect.Schema { return schemaOrNone(schema).Items }

// fieldTypes maps Connect types to index field types.
var fieldTypes = map[connect.Type]string{
	connect.TypeInt8: "byte", connect.TypeInt16: "short", connect.TypeInt32: "integer", connect.TypeInt64: "long",
	connect.TypeFloat32: "float", connect.TypeFloat64: "double", connect.TypeBoolean: "boolean", connect.TypeBytes: "binary",
}

// mapping returns the type of a field, or of a whole document.
func mapping(schema *connect.Schema) map[string]any {
	switch debezium.Logical(schema) {
	case "decimal":
		return map[string]any{"type": "double"}
	case "date", "timestamp", "zoned":
		return map[string]any{"type": "date"}
	case "time", "uuid":
		return map[string]any{"type": "keyword"}
	}
	switch schema.Type {
	case connect.TypeStruct:
		properties := map[string]any{}
		for _, f := range schema.Fields {
			if m := mapping(f.Schema); m != nil {
				properties[f.Name] = m
			}
		}
		return map[string]any{"properties": properties}
	case connect.TypeArray: // an array is mapped as its element type
		if schema.Items != nil {
			return mapping(schema.Items)
		}
	case connect.TypeMap:
		return map[string]any{"type": "object"}
	case connect.TypeString:
		return map[string]any{"type": "text", "fields": map[string]any{"keyword": map[string]any{"type": "keyword", "ignore_above": 256}}}
	}
	if t := fieldTypes[schema.Type]; t != "" {
		return map[string]any{"type": t}
	}
	return nil
}
