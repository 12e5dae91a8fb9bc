package transform

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
)

// newStateClass is Debezium's transformation that replaces a change event with the row itself.
const newStateClass = "io.debezium.transforms.ExtractNewRecordState"

// newState is an instance of newStateClass.
type newState struct {
	deletes         string // delete.tombstone.handling.mode
	fields, headers []eventField
	keepTombstones  bool
	routeBy         string
	defaults        defaults
	schemas         derived // the schemas of the resulting rows, keyed by the schema of the event
}

// eventField is a field of a change event that is copied to the row or to a header.
type eventField struct {
	parent, name string // parent is empty for a field of the event itself
	as           string
}

func newExtractNewRecordState(o *options) function {
	n := &newState{
		deletes: o.oneOf("delete.tombstone.handling.mode", "tombstone", "drop", "rewrite", "rewrite-with-tombstone", "delete-to-tombstone"),
		fields:  eventFields(o, "add.fields"), headers: eventFields(o, "add.headers"),
		routeBy: o.get("route.by.field"), schemas: derived{}, defaults: o.defaults(part(false)),
	}
	if value := o.get("drop.fields.header.name"); value != "" {
		o.invalid("drop.fields.header.name", value, "this option is not supported; use the ReplaceField transformation")
	}
	hasOldOptions := o.get("delete.handling.mode")+o.get("drop.tombstones") != ""
	if hasOldOptions && o.get("delete.tombstone.handling.mode") == "" {
		n.readOldOptions(o)
	} else {
		n.keepTombstones = n.deletes == "rewrite-with-tombstone"
	}
	return n.apply
}

// readOldOptions reads the two options that delete.tombstone.handling.mode has replaced in Debezium.
func (n *newState) readOldOptions(o *options) {
	n.deletes = o.oneOf("delete.handling.mode", "drop", "rewrite", "none")
	if n.deletes == "none" {
		n.deletes = "tombstone"
	}
	n.keepTombstones = o.oneOf("drop.tombstones", "true", "false") == "false"
}

// eventFields parses a list such as op,table,source.ts_ms:changed.
func eventFields(o *options, option string) (list []eventField) {
	for _, item := range splitList(o.get(option)) {
		path, alias, _ := strings.Cut(item, ":")
		f := eventField{name: path, as: o.text(option+".prefix", "__") + cmp.Or(alias, strings.ReplaceAll(path, ".", "_"))}
		if parent, name, nested := strings.Cut(path, "."); nested {
			f.parent, f.name = parent, name
		} else if slices.Contains([]string{"id", "data_collection_order", "total_order"}, path) {
			f.parent = "transaction"
		} else if !slices.Contains([]string{"op", "ts_ms", "ts_us", "ts_ns"}, path) {
			f.parent = "source"
		}
		list = append(list, f)
	}
	return list
}

// get returns the field's schema, marked as optional, and the field's value in an event.
func (f eventField) get(event *connect.Struct) (*connect.Schema, any, error) {
	schema, value := event.Schema, any(event)
	for _, name := range []string{f.parent, f.name} {
		if name == "" {
			continue
		}
		i := schema.Field(name)
		if i < 0 {
			return nil, nil, unknownField(name)
		}
		s, _ := value.(*connect.Struct)
		if schema, value = schema.Fields[i].Schema, nil; s != nil {
			value = s.Values[i]
		}
	}
	optional := *schema
	optional.Optional = true
	return &optional, value, nil
}

// changeEvent returns a record's value if it is one of Debezium's change events.
func changeEvent(r *connect.Record) (*connect.Struct, bool) {
	event, ok := r.Value.(*connect.Struct)
	return event, ok && r.ValueSchema != nil && strings.HasSuffix(r.ValueSchema.Name, ".Envelope") && event.Schema.Field("op") >= 0 &&
		event.Schema.Field("before") >= 0 && event.Schema.Field("after") >= 0
}

func (n *newState) rewrites() bool { return strings.HasPrefix(n.deletes, "rewrite") }

func (n *newState) apply(r *connect.Record) (*connect.Record, error) {
	event, ok := changeEvent(r)
	switch {
	case r.Value == nil && !n.keepTombstones:
		return nil, nil // the event before this tombstone already represents the deletion
	case !ok:
		return r, nil // a heartbeat, for example
	}
	deleted, side := event.Get("op") == "d", "after"
	if deleted {
		side = "before"
	}
	row, _ := event.Get(side).(*connect.Struct)
	if deleted && n.deletes == "drop" {
		return nil, nil
	} else if !deleted && row == nil {
		return nil, Skip("the event has no row; its table was probably truncated")
	}
	changed := part(false).set(r, nil, nil)
	for _, f := range n.headers {
		schema, value, err := f.get(event)
		if err != nil {
			return nil, err
		}
		changed.Headers = append(slices.Clip(changed.Headers), connect.Header{Name: f.as, Schema: schema, Value: value})
	}
	if n.routeBy != "" && row != nil {
		_, topic := orDefault(row, n.routeBy)
		if topic == nil {
			return nil, fmt.Errorf("the row has no value for route.by.field %q", n.routeBy)
		}
		changed.Topic = fmt.Sprint(topic)
	}
	if row == nil || deleted && !n.rewrites() {
		return changed, nil
	}
	flat, err := n.extend(row, event, deleted)
	if err != nil {
		return nil, err
	}
	changed.ValueSchema, changed.Value = flat.Schema, flat
	return changed, nil
}

// extend returns a row with the fields that the options add.
func (n *newState) extend(row, event *connect.Struct, deleted bool) (*connect.Struct, error) {
	if n.defaults.always {
		row = n.defaults.copyStruct(row, row.Schema)
	}
	var added []connect.Field
	values := slices.Clip(row.Values)
	if n.rewrites() {
		added = append(added, connect.Field{Name: "__deleted", Schema: &connect.Schema{Type: connect.TypeString, Optional: true}})
		values = append(values, fmt.Sprint(deleted))
	}
	for _, f := range n.fields {
		schema, value, err := f.get(event)
		if err != nil {
			return nil, err
		}
		added, values = append(added, connect.Field{Name: f.as, Schema: schema}), append(values, value)
	}
	schema, err := n.schemas.get(event.Schema, func(*connect.Schema) (*connect.Schema, error) {
		schema, err := withFields(row.Schema, slices.Concat(row.Schema.Fields, added))
		if err == nil {
			schema.Optional = false
		}
		return schema, err
	})
	return &connect.Struct{Schema: schema, Values: values}, err
}
