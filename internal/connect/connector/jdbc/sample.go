package jdbc

import (
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
)

func init() { host.Samplers["io.confluent.connect.jdbc.JdbcSourceConnector"] = sampleChanges }

// sampleChanges is the source's host.Sampler. A query never returns a deleted row.
func sampleChanges(config connect.Config, table host.SampleTable) (host.Sample, error) {
	schema := &connect.Schema{Type: connect.TypeStruct}
	for _, name := range slices.Concat(table.Key, table.Others) {
		schema.Fields = append(schema.Fields, debezium.Field(name, connect.TypeInt64))
	}
	row := func(n int64) []connect.SourceRecord {
		value := &connect.Struct{Schema: schema, Values: slices.Repeat([]any{n}, len(schema.Fields))}
		return []connect.SourceRecord{{Record: connect.Record{ValueSchema: schema, Value: value}}}
	}
	sample := host.Sample{Insert: row(0), OtherInsert: row(1)}
	if config["mode"] != "incrementing" {
		sample.Update = row(0)
	}
	return sample, nil
}
