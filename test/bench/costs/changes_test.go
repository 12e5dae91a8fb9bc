//go:build integration && linux

package costs

import "fmt"

// These formats wrap a row into Debezium's event for an insert.
var (
	asChanges     = format{name: "changes", encode: appendChange}
	asAvroChanges = format{name: "avro_changes", encode: appendAvroChange, extension: ".avsc", schema: avroChangeSchema}
)

func asEmbeddedChanges(columns shape) format {
	start := `{"schema":` + embeddedSchema(columns) + `,"payload":`
	return format{name: "embedded_changes", encode: func(out []byte, columns shape, cells []cell) []byte {
		out = appendChange(append(out, start...), columns, cells)
		return append(out, '}')
	}}
}

const commitMillis = 1_700_000_000_000

func appendChange(out []byte, columns shape, cells []cell) []byte {
	out = append(out, `{"before":null,"after":`...)
	out = appendJSON(out, columns, cells)
	return fmt.Appendf(out, `,"source":{"connector":"postgresql","ts_ms":%d},"op":"c"}`, commitMillis)
}

// embeddedSchema is what JsonConverter adds to each record, unless it is told not to.
func embeddedSchema(columns shape) string {
	types := [kinds]string{"int64", "double", "string", "boolean"}
	fields := columns.list(func(c column) string {
		return fmt.Sprintf(`{"type":%q,"optional":false,"field":%q}`, types[c.kind], c.name)
	})
	const row = `{"type":"struct","fields":[%[1]s],"optional":true,"name":"db.Value","field":`
	return fmt.Sprintf(`{"type":"struct","fields":[`+row+`"before"},`+row+`"after"},`+
		`{"type":"struct","fields":[{"type":"string","field":"connector"},{"type":"int64","field":"ts_ms"}],"field":"source"},`+
		`{"type":"string","field":"op"}],"name":"db.Envelope"}`, fields)
}

func avroChangeSchema(columns shape) string {
	return `{"type": "record", "name": "Envelope", "namespace": "db", "fields": [
		{"name": "before", "type": ["null", ` + avroSchema(columns) + `]},
		{"name": "after", "type": ["null", "Row"]},
		{"name": "source", "type": {"type": "record", "name": "Source", "fields": [
			{"name": "connector", "type": "string"},
			{"name": "ts_ms", "type": "long"}]}},
		{"name": "op", "type": "string"}]}`
}

func appendAvroChange(out []byte, columns shape, cells []cell) []byte {
	const null, row = 0, 1 // the branches of "before" and "after"
	out = appendAvro(out, shape{{kind: integer}, {kind: integer}}, []cell{{number: null}, {number: row}})
	out = appendAvro(out, columns, cells)
	return appendAvro(out, shape{{kind: text}, {kind: integer}, {kind: text}}, []cell{{text: "postgresql"}, {number: commitMillis}, {text: "c"}})
}
