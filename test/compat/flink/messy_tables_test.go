//go:build integration

package flink

// The generator of the messy test's tables and queries.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	formatJSON, formatRaw, formatAvro = "json", "raw", "avro-confluent"
	debeziumJSON, debeziumAvro        = "debezium-json", "debezium-avro-confluent"
)

// format is that of the keys or the values, with its options.
type format struct {
	name                                                    string // empty if there are no keys
	ignoresErrors, failsOnMissing, isISO, isTree, isWrapped bool
}

func (f format) isAvro() bool { return f.name == formatAvro || f.name == debeziumAvro }

// table has the column id, and the columns c0, c1 and so on.
type table struct {
	isUpsert, hasPrimaryKey, exceptKey bool
	key, value                         format
	keyPrefix                          string
	id                                 string
	columns                            []string
}

func (t table) hasEvents() bool { return t.value.name == debeziumJSON || t.value.name == debeziumAvro }

// combination is a table, its records, and a query that writes another table.
type combination struct {
	dice
	number       int
	source, sink table
	id           keyType
	types        []fieldType
	query        string // reads the table SOURCE

	// mayStop lets the records have one thing that does not fit, although no option ignores it.
	mayStop  bool
	records  []*kgo.Record
	register func(subject, text string) encoder
}

func (c *combination) chooseSource() {
	s := &c.source
	s.value = c.newFormat(pick(c.dice, formatJSON, formatJSON, formatJSON, formatJSON, formatJSON, formatRaw, formatAvro, formatAvro,
		debeziumJSON, debeziumJSON, debeziumAvro))
	c.id, c.mayStop = pick(c.dice, keyTypes...), c.oneIn(3)
	s.isUpsert = !s.hasEvents() && c.oneIn(3)
	s.hasPrimaryKey = s.isUpsert || s.hasEvents() && c.oneIn(2)
	if s.isUpsert || s.value.name == formatRaw || !s.hasEvents() && c.oneIn(3) {
		s.key = c.newFormat(pick(c.dice, formatJSON, formatJSON, formatRaw, formatAvro))
		s.exceptKey = s.value.name == formatRaw || c.oneIn(2)
	}
	if s.exceptKey && c.oneIn(3) {
		s.keyPrefix = "i" // of id
	}
	for c.id.avro == "" && (s.value.isAvro() || s.key.isAvro() || s.key.name == formatRaw) {
		c.id = pick(c.dice, keyTypes...)
	}
	if s.value.name == formatRaw {
		c.types = []fieldType{pick(c.dice, stringType, bytesType, intType, bigintType, doubleType)}
	}
	for count := 2 + c.IntN(4); s.value.name != formatRaw && len(c.types) < count; {
		t := pick(c.dice, scalarTypes...)
		if c.oneIn(5) {
			t = pick(c.dice, arrayOf, mapOf, rowOf)(t)
		}
		if t.avro != nil || !s.value.isAvro() {
			c.types = append(c.types, t)
		}
	}
	s.id = c.id.sql
	for _, t := range c.types {
		s.columns = append(s.columns, t.sql)
	}
}

func (c *combination) newFormat(name string) format {
	f := format{name: name}
	if name == formatJSON || name == debeziumJSON {
		f.ignoresErrors, f.isISO = c.oneIn(2), c.oneIn(3)
	}
	f.failsOnMissing = name == formatJSON && !f.ignoresErrors && c.oneIn(4)
	f.isTree = name == formatJSON && c.oneIn(4)
	f.isWrapped = name == debeziumJSON && c.oneIn(3)
	return f
}

// chooseQuery also chooses the sink.
func (c *combination) chooseQuery() {
	s, sink := c.source, &c.sink
	sink.value = format{name: formatJSON, isISO: c.oneIn(3)}
	isKeyType := func(t string) bool {
		return strings.HasPrefix(t, "TIMESTAMP") || strings.HasPrefix(t, "DECIMAL") || t == "SMALLINT"
	}
	if i := slices.IndexFunc(s.columns, isKeyType); i >= 0 && c.oneIn(3) {
		c.query = fmt.Sprintf("SELECT c%d, COUNT(*), COUNT(c0) FROM SOURCE WHERE c%[1]d IS NOT NULL GROUP BY c%[1]d", i)
		sink.id, sink.columns = s.columns[i], []string{"BIGINT", "BIGINT"}
		sink.isUpsert, sink.hasPrimaryKey, sink.key = true, true, format{name: formatJSON}
		return
	}
	outputs := []string{"id"}
	for i, t := range s.columns {
		if i == 0 || !c.oneIn(8) {
			output, outputType := c.output(fmt.Sprint("c", i), t)
			outputs, sink.columns = append(outputs, output), append(sink.columns, outputType)
		}
	}
	c.query = "SELECT " + strings.Join(outputs, ", ") + " FROM SOURCE"
	sink.id, sink.isUpsert = s.id, s.isUpsert || s.hasEvents()
	sink.hasPrimaryKey = sink.isUpsert
	if sink.isUpsert || s.value.name == formatRaw || c.oneIn(3) {
		sink.key, sink.exceptKey = format{name: formatJSON}, c.oneIn(2)
		if c.id.avro != "" {
			sink.key.name = pick(c.dice, formatJSON, formatRaw, formatAvro)
		}
	}
	if s.value.name == formatRaw && c.oneIn(2) {
		sink.value, sink.exceptKey = format{name: formatRaw}, true
	} else if s.value.isAvro() && c.oneIn(2) && !strings.Contains(strings.Join(sink.columns, ""), "MAP") {
		sink.value = format{name: formatAvro}
	}
}

// output returns an expression of a column, and the type that the sink has for it.
func (c *combination) output(column, t string) (expression, sinkType string) {
	switch {
	case c.oneIn(2):
	case t == "FLOAT":
		return column + pick(c.dice, " * 3", " + "+column), pick(c.dice, "FLOAT", "DOUBLE")
	case t == "DOUBLE" && c.source.value.name != formatRaw: // the bits of a computed NaN depend on the processor
		return column + " / (" + column + " * 0)", t
	case t == "STRING":
		return "JSON_VALUE(" + column + ", '$.a')", t
	case strings.HasPrefix(t, "TIMESTAMP_LTZ"):
		return column, "TIMESTAMP_LTZ(0)"
	case strings.HasPrefix(t, "TIMESTAMP"):
		return column, pick(c.dice, "TIMESTAMP(0)", "TIMESTAMP(3)")
	case t == "DECIMAL(10, 2)":
		return column, "DECIMAL(10, 1)"
	}
	return column, t
}

// declaration takes more options, each with a comma before it.
func (t table) declaration(name, topic, registry, more string) string {
	columns := []string{"id " + t.id}
	for i, column := range t.columns {
		columns = append(columns, fmt.Sprintf("c%d %s", i, column))
	}
	if t.hasPrimaryKey {
		columns = append(columns, "PRIMARY KEY (id) NOT ENFORCED")
	}
	options := []string{fmt.Sprintf("'topic' = '%s'", topic)}
	set := func(isSet bool, key, value string) {
		if isSet {
			options = append(options, fmt.Sprintf("'%s' = '%s'", key, value))
		}
	}
	set(t.isUpsert, "connector", "upsert-kafka")
	set(!t.isUpsert, "connector", "kafka")
	set(!t.isUpsert, "scan.startup.mode", "earliest-offset")
	set(!t.isUpsert && t.key.name != "", "key.fields", "id")
	set(t.exceptKey, "value.fields-include", "EXCEPT_KEY")
	set(t.keyPrefix != "", "key.fields-prefix", t.keyPrefix)
	for i, f := range []format{t.key, t.value} {
		part := []string{"key.", "value."}[i]
		set(f.name != "", part+"format", f.name)
		part += f.name + "."
		set(f.isAvro(), part+"url", registry)
		set(f.ignoresErrors, part+"ignore-parse-errors", "true")
		set(f.failsOnMissing, part+"fail-on-missing-field", "true")
		set(f.isISO, part+"timestamp-format.standard", "ISO-8601")
		set(f.isTree, part+"decode.json-parser.enabled", "false")
		set(f.isWrapped, part+"schema-include", "true")
	}
	return fmt.Sprintf("CREATE TABLE %s (%s) WITH (%s%s)", name, strings.Join(columns, ", "), strings.Join(options, ", "), more)
}
