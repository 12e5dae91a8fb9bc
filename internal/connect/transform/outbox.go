package transform

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
)

// outboxClass is Debezium's transformation that turns the rows of an outbox table into events.
const outboxClass = "io.debezium.transforms.outbox.EventRouter"

// outbox is an instance of outboxClass. Most fields are the names of columns.
type outbox struct {
	id, key, payload, timestamp, version, routeBy string

	additional []placed
	needAll    bool // a missing additional column is an error
	fatal      bool // an update is an error
	tombstones bool // an empty payload becomes a tombstone
	defaults   defaults
	expander   *expander
	route      function
	envelopes  map[envelopeKey]*connect.Schema
}

// placed is a column that goes to a header, to the envelope, or becomes the partition.
type placed struct{ column, place, as string }

// envelopeKey is everything that the schema of an envelope depends on.
type envelopeKey struct {
	row, payload *connect.Schema
	name         string
	version      int32
}

func newOutbox(o *options) function {
	b := &outbox{
		id: o.text("table.field.event.id", "id"), key: o.text("table.field.event.key", "aggregateid"), payload: o.text("table.field.event.payload", "payload"),
		timestamp: o.get("table.field.event.timestamp"), version: o.get("table.field.event.schema.version"), routeBy: o.text("route.by.field", "aggregatetype"),
		needAll: o.bool("table.fields.additional.error.on.missing", true), fatal: o.oneOf("table.op.invalid.behavior", "warn", "error", "fatal") == "fatal",
		tombstones: o.bool("route.tombstone.on.empty.payload", false), envelopes: map[envelopeKey]*connect.Schema{},
		route: router(wholeName(o, "route.topic.regex", o.text("route.topic.regex", "(?<routedByValue>.*)")), o.text("route.topic.replacement", "outbox.event.${routedByValue}")),
	}
	b.defaults = o.defaults(part(false))
	if o.bool("table.expand.json.payload", false) {
		b.expander = newExpander(o.oneOf("table.json.payload.null.behavior", "ignore", "optional_bytes") == "optional_bytes")
	}
	const placement = "table.fields.additional.placement"
	for _, item := range splitList(o.get(placement)) {
		parts := strings.Split(item, ":")
		if len(parts) < 2 || len(parts) > 3 || !slices.Contains([]string{"header", "envelope", "partition"}, strings.ToLower(parts[1])) {
			o.invalid(placement, item, "use COLUMN:PLACE or COLUMN:PLACE:NAME; the places are header, envelope and partition")
			continue
		}
		b.additional = append(b.additional, placed{parts[0], strings.ToLower(parts[1]), parts[2*(len(parts)-2)]})
	}
	return b.apply
}

func (b *outbox) apply(r *connect.Record) (*connect.Record, error) {
	event, ok := changeEvent(r)
	switch {
	case r.Value == nil:
		return nil, nil
	case !ok:
		return r, nil // a heartbeat, for example
	case event.Get("op") == "u" && b.fatal:
		return nil, errors.New("a row of the outbox table was updated; only inserted rows are events")
	case event.Get("op") == "u":
		return nil, Skip("a row of the outbox table was updated; only inserted rows are events")
	}
	row, _ := event.Get("after").(*connect.Struct)
	if row == nil { // applications delete the rows that they have inserted
		return nil, nil
	}
	for _, name := range []string{b.id, b.key, b.payload, b.routeBy, b.timestamp, b.version} {
		if name != "" && row.Schema.Field(name) < 0 {
			return nil, unknownField(name)
		}
	}
	_, route := orDefault(row, b.routeBy)
	topic, ok := route.(string)
	if !ok {
		return nil, fmt.Errorf("%s: route.by.field needs a text, got %s", b.routeBy, describe(route))
	}
	result := withHeaders(r, b.header("id", row, b.id))
	result.Topic, result.Partition = topic, nil
	result.KeySchema, result.Key = orDefault(row, b.key)
	result.ValueSchema, result.Value = b.column(row, b.payload)
	text, isText := result.Value.(string)
	empty := result.Value == nil || isText && strings.TrimSpace(text) == ""
	if b.expander != nil && isText {
		if s := b.expander.expand(b.payload, text); s != nil {
			result.ValueSchema, result.Value = s.Schema, s
		}
	}
	var err error
	if result.Timestamp, err = b.time(event, row); err != nil {
		return nil, err
	}
	if err := b.place(result, row, strings.TrimSuffix(r.ValueSchema.Name, ".Envelope")+"."+topic+".Value"); err != nil {
		return nil, err
	}
	if empty && b.tombstones {
		result.ValueSchema, result.Value = nil, nil
	}
	return b.route(result)
}

func (b *outbox) column(row *connect.Struct, name string) (*connect.Schema, any) {
	schema, value, _ := b.defaults.field(row, nil, name)
	return schema, value
}

func (b *outbox) header(as string, row *connect.Struct, name string) connect.Header {
	schema, value := b.column(row, name)
	return connect.Header{Name: as, Schema: schema, Value: value}
}

// time returns the timestamp of an event: that of its column, or else when the connector has read the row.
func (b *outbox) time(event, row *connect.Struct) (time.Time, error) {
	if b.timestamp == "" {
		if ms, ok := event.Get("ts_ms").(int64); ok {
			return time.UnixMilli(ms).UTC(), nil
		}
		return time.Time{}, nil
	}
	schema, value := orDefault(row, b.timestamp)
	switch v := value.(type) {
	case time.Time:
		return v, nil
	case int64:
		if unit := debeziumUnits[schema.Name]; unit != 0 {
			return time.UnixMilli(v / int64(time.Millisecond/unit)).UTC(), nil
		}
	case string:
		if t, err := time.Parse(time.RFC3339Nano, v); err == nil && schema.Name == "io.debezium.time.ZonedTimestamp" {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("%s: table.field.event.timestamp needs a timestamp, got %s", b.timestamp, describe(value))
}

// place adds the additional columns to an event. name is the name for the schema of its envelope.
func (b *outbox) place(result *connect.Record, row *connect.Struct, name string) error {
	fields, values := []connect.Field{{Name: "payload", Schema: result.ValueSchema}}, []any{result.Value}
	for _, p := range b.additional {
		schema, value := b.column(row, p.column)
		if p.place == "partition" {
			schema, value = orDefault(row, p.column)
		}
		switch {
		case schema == nil && b.needAll:
			return unknownField(p.column)
		case schema == nil:
		case p.place == "header":
			result.Headers = append(result.Headers, b.header(p.as, row, p.column))
		case p.place == "envelope":
			fields, values = append(fields, connect.Field{Name: p.as, Schema: schema}), append(values, value)
		case value != nil:
			number, ok := value.(int32)
			if !ok || number < 0 {
				return fmt.Errorf("%s: a partition must be a 32-bit integer that is not negative", p.column)
			}
			result.Partition = &number
		}
	}
	if len(fields) == 1 {
		return nil
	}
	key := envelopeKey{row: row.Schema, payload: result.ValueSchema, name: name}
	if b.version != "" {
		_, version := orDefault(row, b.version)
		var ok bool
		if key.version, ok = version.(int32); !ok {
			return fmt.Errorf("%s: table.field.event.schema.version needs a 32-bit integer", b.version)
		}
	}
	schema := b.envelopes[key]
	if schema == nil {
		var err error
		if schema, err = withFields(&connect.Schema{Type: connect.TypeStruct, Name: name, Version: int(key.version)}, fields); err != nil {
			return err
		}
		remember(b.envelopes, key, schema)
	}
	result.ValueSchema, result.Value = schema, &connect.Struct{Schema: schema, Values: values}
	return nil
}
