package debezium

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
)

// Field returns a field that always has a value.
func Field(name string, t connect.Type) connect.Field {
	return connect.Field{Name: name, Schema: &connect.Schema{Type: t}}
}

// Optional returns a field that can be nil.
func Optional(name string, t connect.Type) connect.Field {
	return connect.Field{Name: name, Schema: &connect.Schema{Type: t, Optional: true}}
}

var transactionSchema = &connect.Schema{
	Type: connect.TypeStruct, Name: "event.block", Version: 1, Optional: true,
	Fields: []connect.Field{Field("id", connect.TypeString), Field("total_order", connect.TypeInt64), Field("data_collection_order", connect.TypeInt64)},
}

// headerSchema is the schema of the headers that say which connector wrote a record.
var headerSchema = &connect.Schema{Type: connect.TypeString}

// Changes turns database changes into records.
type Changes struct {
	Source            map[string]any // the source partition of all records
	Placeholder       Placeholder    // empty if the database always sends whole rows
	config            connect.Config
	masks             []*mask
	invalid           error // why the masks are invalid
	connector, prefix string
	tombstones        bool
	skipped           string // skipped.operations
	headers           []connect.Header
	origin            *connect.Schema // the schema of the "source" field
	heartbeat         heartbeat
	defined           map[string]*Table   // by name: the last result of Define
	columns           map[string][]string // by table, as CheckHidden has last seen them
}

// NewChanges returns the Changes for a connector, such as "postgresql". The variadic arguments are the
// database-specific fields of the "source" struct in each record.
func NewChanges(config connect.Config, connector string, more ...connect.Field) *Changes {
	prefix := config["topic.prefix"]
	c := &Changes{
		Source: map[string]any{"server": prefix}, connector: connector, prefix: prefix, tombstones: config.Bool("tombstones.on.delete"), skipped: Mode(config, SkippedOption),
		heartbeat: heartbeat{interval: config.Milliseconds("heartbeat.interval.ms"), last: time.Now()},
	}
	c.config, c.Placeholder = config, PlaceholderOf(config)
	c.defined, c.columns = map[string]*Table{}, map[string][]string{}
	c.masks, c.invalid = parseMasks(config)
	for _, h := range [][2]string{{"connectorLogicalName", prefix}, {"taskId", "0"}, {"connectorName", connector}} {
		c.headers = append(c.headers, connect.Header{Name: "__debezium.context." + h[0], Schema: headerSchema, Value: h[1]})
	}
	c.origin = &connect.Schema{
		Type: connect.TypeStruct, Name: "io.debezium.connector." + connector + ".Source", Version: 1,
		Fields: append([]connect.Field{
			Field("version", connect.TypeString), Field("connector", connect.TypeString), Field("name", connect.TypeString), Field("ts_ms", connect.TypeInt64),
			{Name: "snapshot", Schema: &connect.Schema{
				Type: connect.TypeString, Optional: true, Name: "io.debezium.data.Enum", Version: 1, Default: "false",
				Parameters: map[string]string{"allowed": "true,first,first_in_data_collection,last_in_data_collection,last,false,incremental"},
			}},
			Field("db", connect.TypeString), Optional("sequence", connect.TypeString), Optional("ts_us", connect.TypeInt64), Optional("ts_ns", connect.TypeInt64),
		}, more...),
	}
	return c
}

// Skips reports whether the connector skips changes with the given operation.
func (c *Changes) Skips(op string) bool {
	return c.skipped != "none" && strings.Contains(c.skipped, op)
}

// Origin returns a record's "source" field. The caller sets the database-specific fields.
func (c *Changes) Origin(at time.Time, snapshot, database string) *connect.Struct {
	return connect.NewStruct(c.origin).
		Set("version", Version).Set("connector", c.connector).Set("name", c.prefix).Set("snapshot", snapshot).Set("db", database).
		Set("ts_ms", at.UnixMilli()).Set("ts_us", at.UnixMicro()).Set("ts_ns", at.UnixNano())
}

// TableOf returns the table, such as public.orders, of a change's value. It returns "" for other values.
func TableOf(value any) string {
	envelope, _ := value.(*connect.Struct)
	if envelope == nil || envelope.Schema.Field("source") < 0 {
		return ""
	}
	origin, _ := envelope.Get("source").(*connect.Struct)
	if origin == nil || origin.Schema.Field("table") < 0 {
		return ""
	}
	container := "db"
	if origin.Schema.Field("schema") >= 0 {
		container = "schema"
	}
	if table, _ := origin.Get("table").(string); table != "" {
		return fmt.Sprint(origin.Get(container), ".", table)
	}
	return ""
}

// record returns the record for a row change. key is nil if the table has no primary key, or if the key is
// not known.
func (c *Changes) record(t *Table, op string, key any, before, after, origin *connect.Struct) connect.SourceRecord {
	now := time.Now()
	value := connect.NewStruct(t.envelope).Set("source", origin).Set("op", op).
		Set("ts_ms", now.UnixMilli()).Set("ts_us", now.UnixMicro()).Set("ts_ns", now.UnixNano())
	if before != nil {
		value.Set("before", before)
	}
	if after != nil {
		value.Set("after", after)
	}
	r := connect.SourceRecord{Source: c.Source}
	r.Topic, r.ValueSchema, r.Value, r.Headers = t.Topic, t.envelope, value, c.headers
	if key != nil { // converters reject a record that has a key schema but no key
		r.KeySchema, r.Key = t.key, key
	}
	return r
}

// Records returns the records for a change. op is "c" (create), "u" (update), "d" (delete) or "t" (truncate), as in the
// skipped.operations option, or "r" (read) for a row that existed before the connector started. oldKey is the row's
// primary key before the change, or nil if it is not known. An update that changes the primary key is reported as a
// deletion followed by a creation. Records masks the rows and the key in place.
func (c *Changes) Records(t *Table, op string, before, after *connect.Struct, oldKey any, origin *connect.Struct) []connect.SourceRecord {
	old, _ := oldKey.(*connect.Struct)
	c.rewrite(t, before, old)
	c.rewrite(t, after, nil)
	key := t.Key(after)
	switch {
	case op == "d":
		return c.deletion(t, oldKey, before, origin)
	case op == "u" && KeyChanged(oldKey, key):
		records := c.deletion(t, oldKey, before, origin, connect.Header{Name: "__debezium.newkey", Schema: t.key, Value: key})
		created := c.record(t, "c", key, nil, after, &connect.Struct{Schema: origin.Schema, Values: slices.Clone(origin.Values)})
		created.Headers = append(c.headers[:len(c.headers):len(c.headers)], connect.Header{Name: "__debezium.oldkey", Schema: t.key, Value: oldKey})
		return append(records, created)
	}
	return []connect.SourceRecord{c.record(t, op, key, before, after, origin)}
}

// deletion returns the record for a deleted row, and a tombstone for compacted topics.
func (c *Changes) deletion(t *Table, key any, before, origin *connect.Struct, more ...connect.Header) []connect.SourceRecord {
	deleted := c.record(t, "d", key, before, nil, origin)
	deleted.Headers = append(c.headers[:len(c.headers):len(c.headers)], more...)
	if !c.tombstones || key == nil {
		return []connect.SourceRecord{deleted}
	}
	tombstone := deleted
	tombstone.ValueSchema, tombstone.Value = nil, nil
	return []connect.SourceRecord{deleted, tombstone}
}

// KeyChanged reports whether two results of Table.Key are known, and differ.
func KeyChanged(a, b any) bool {
	if a == nil || b == nil {
		return false
	}
	x, y := a.(*connect.Struct), b.(*connect.Struct)
	for i := range x.Values {
		if (x.Values[i] == nil) != (y.Values[i] == nil) || fmt.Sprint(x.Values[i]) != fmt.Sprint(y.Values[i]) {
			return true
		}
	}
	return false
}
