//go:build integration

package debezium_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/testkit/tables"
)

// comparison compares the records of both sides.
type comparison struct {
	*testing.T
	database        tables.Database
	tables          []*tables.Table
	records, values int
	listed          map[string]int // how often each listed difference has occurred
	reported        map[string]bool
}

// finding is something that may differ between Gregor (ours) and Debezium (theirs).
type finding struct {
	topic  string
	table  *tables.Table
	op     string
	aspect string         // topic, records, headers, envelope, fields, schema, default, key, before or after
	column tables.Column  // for schema, default, key, before and after
	schema map[string]any // Gregor's schema of the column

	ours, theirs any
}

func (c *comparison) check(f finding, aspect string, ours, theirs any) {
	if f.aspect, f.ours, f.theirs = aspect, ours, theirs; same(ours, theirs) {
		return
	}
	for _, d := range differences {
		if (d.database == "" || d.database == c.database) && d.explains(f) {
			c.listed[d.name]++
			return
		}
	}
	text := fmt.Sprintf("%s %s:\n  Gregor   %.600s\n  Debezium %.600s", f.column.SQL, aspect, jsonText(ours), jsonText(theirs))
	if !c.reported[text] {
		c.reported[text] = true
		c.Errorf("%s (%s), op %s, column %s %s", f.topic, f.table.Kind, f.op, f.column.Name, text)
	}
}

func jsonText(value any) string {
	text, _ := json.Marshal(value)
	return string(text)
}

// same reports whether two JSON values are equal. Java 17 does not always print the shortest form of a float.
func same(a, b any) bool {
	x, isNumber := a.(json.Number)
	if y, ok := b.(json.Number); ok && isNumber && strings.Contains(string(x), ".") {
		if x == "1.0E-45" && y == "1.4E-45" { // the smallest float32
			return true
		}
		first, _ := x.Float64()
		second, _ := y.Float64()
		return first == second
	}
	first, isList := a.([]any)
	if second, ok := b.([]any); ok && isList {
		return slices.EqualFunc(first, second, same)
	}
	return reflect.DeepEqual(a, b)
}

// at returns the value at a path in nested objects, or nil.
func at(value any, path ...string) any {
	for _, name := range path {
		object, _ := value.(map[string]any)
		value = object[name]
	}
	return value
}

// take removes a member from an object, and returns it.
func take(value any, name string) any {
	object, _ := value.(map[string]any)
	defer delete(object, name)
	return object[name]
}

func (c *comparison) topics(ours, theirs map[string][]record) {
	both := maps.Clone(ours)
	maps.Copy(both, theirs)
	for _, topic := range slices.Sorted(maps.Keys(both)) {
		name := topic[strings.LastIndexByte(topic, '.')+1:]
		f := finding{topic: topic, table: c.tables[slices.IndexFunc(c.tables, func(t *tables.Table) bool { return strings.HasPrefix(name, t.Name) })]}
		a, b := ours[topic], theirs[topic]
		if c.check(f, "records", outline(a), outline(b)); len(a) == 0 || len(b) == 0 {
			continue
		}
		// If a listed difference is about the records, the records that both sides have still get compared.
		for _, r := range a {
			if i := slices.IndexFunc(b, func(other record) bool { return other.label() == r.label() }); i >= 0 {
				c.record(f, r, b[i])
				b = slices.Delete(slices.Clone(b), i, i+1)
			}
		}
	}
	for _, t := range c.tables {
		if !slices.ContainsFunc(slices.Collect(maps.Keys(ours)), func(topic string) bool { return strings.Contains(topic, "."+t.Name) }) {
			c.Errorf("there are no records for %s", t.Name)
		}
	}
}

// label returns a record's operation and row number, such as "u3". A tombstone's operation is "-".
func (r record) label() string {
	op, row := at(r.value, "payload", "op"), at(r.value, "payload", "after")
	switch op {
	case nil:
		op, row = "-", at(r.key, "payload")
	case "d":
		row = at(r.value, "payload", "before")
	}
	return fmt.Sprint(op, "", at(row, "n"))
}

func outline(records []record) (labels []string) {
	for _, r := range records {
		labels = append(labels, r.label())
	}
	return labels
}

// varying lists the fields of "source" that depend on when a connector runs, or on the other connectors.
var varying = []string{"ts_ms", "ts_us", "ts_ns", "sequence", "thread"}

// record compares two records. It takes the rows and their schemas out of them, and then compares what remains.
func (c *comparison) record(f finding, ours, theirs record) {
	c.records++
	f.op, _ = at(ours.value, "payload", "op").(string)
	c.fields(f, "key", take(at(ours.key, "schema"), "fields"), take(at(theirs.key, "schema"), "fields"), take(ours.key, "payload"), take(theirs.key, "payload"))
	c.check(f, "envelope", ours.key, theirs.key)
	if ours.value != nil {
		for i, name := range []string{"before", "after"} {
			schema := func(r record) any { return take(at(r.value, "schema", "fields").([]any)[i], "fields") }
			c.fields(f, name, schema(ours), schema(theirs), take(ours.value["payload"], name), take(theirs.value["payload"], name))
		}
		sources := make([]any, 2)
		for i, r := range []record{ours, theirs} {
			sources[i] = take(r.value["payload"], "source")
			for _, name := range varying {
				take(r.value["payload"], name)
				take(sources[i], name)
			}
		}
		for _, name := range slices.Sorted(maps.Keys(sources[1].(map[string]any))) {
			if name == "snapshot" && at(sources[1], name) == nil {
				sources[1].(map[string]any)[name] = "false" // the schema's default
			}
			if f.op != "r" || !slices.Contains([]string{"lsn", "txId"}, name) { // each side has its own snapshot
				c.check(f, "source."+name, at(sources[0], name), at(sources[1], name))
			}
		}
		c.check(f, "envelope", ours.value, theirs.value)
	}
	delete(theirs.headers, "__debezium.context.runId")
	c.check(f, "headers", ours.headers, theirs.headers)
}

// fields compares the fields and values of a key or a row.
func (c *comparison) fields(f finding, aspect string, ourFields, theirFields, ours, theirs any) {
	byName := func(fields any) (names []string, all map[string]map[string]any) {
		list, _ := fields.([]any)
		all = map[string]map[string]any{}
		for _, field := range list {
			name := at(field, "field").(string)
			names, all[name] = append(names, name), field.(map[string]any)
		}
		return names, all
	}
	ourNames, a := byName(ourFields)
	theirNames, b := byName(theirFields)
	c.check(f, "presence", ours != nil, theirs != nil)
	c.check(f, "order", slices.DeleteFunc(slices.Clone(ourNames), func(name string) bool { return b[name] == nil }), slices.DeleteFunc(slices.Clone(theirNames), func(name string) bool { return a[name] == nil }))
	for _, name := range slices.Compact(slices.Sorted(slices.Values(append(ourNames, theirNames...)))) {
		f.column, f.schema = columnOf(f.table, name), a[name]
		if c.check(f, "field", a[name] != nil, b[name] != nil); a[name] == nil || b[name] == nil {
			continue
		}
		c.values++
		c.check(f, "default", take(a[name], "default"), take(b[name], "default"))
		c.check(f, "schema", a[name], b[name])
		if ours != nil && theirs != nil {
			c.check(f, aspect, at(ours, name), at(theirs, name))
		}
	}
}

// columnOf returns the column for a field, whose name may be adjusted.
func columnOf(t *tables.Table, field string) tables.Column {
	letters := func(name string) string {
		return strings.Map(func(r rune) rune {
			if r >= '0' && r <= '9' || r >= 'a' && r <= 'z' {
				return r
			}
			return -1
		}, name)
	}
	for _, c := range t.Columns {
		if letters(c.Name) == letters(field) {
			return c
		}
	}
	return tables.Column{Name: field}
}
