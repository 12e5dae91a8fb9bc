package debezium

import (
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// sampleOrigin has the fields of all databases, since a transformation can ask for any of them.
func sampleOrigin() (fields []connect.Field) {
	for _, name := range []string{"schema", "table", "gtid", "file", "query"} {
		fields = append(fields, Optional(name, connect.TypeString))
	}
	for _, name := range []string{"txId", "lsn", "xmin", "server_id", "pos", "row", "thread"} {
		fields = append(fields, Optional(name, connect.TypeInt64))
	}
	return fields
}

// Sample is the host.Sampler of the sources that write change events.
func Sample(config connect.Config, sampled host.SampleTable) (host.Sample, error) {
	own := maps.Clone(config)
	own["topic.prefix"] = "sample"
	c := NewChanges(own, "sample", sampleOrigin()...)
	c.masks = nil // they need the real types
	var columns []connect.Field
	for _, name := range slices.Concat(sampled.Key, sampled.Others) {
		columns = append(columns, Field(name, connect.TypeInt64))
	}
	table, err := c.NewTable("sample", "sample", columns, sampled.Key)
	if err != nil {
		return host.Sample{}, err
	}
	row := func(n int64) *connect.Struct {
		return &connect.Struct{Schema: table.Row, Values: slices.Repeat([]any{n}, len(columns))}
	}
	change := func(op string, before, after *connect.Struct) []connect.SourceRecord {
		if c.Skips(op) || op == "t" && !c.SendsTruncateEvents() {
			return nil
		}
		origin := c.Origin(time.Now(), "false", host.SampleDatabase).Set("schema", "sample").Set("table", "sample")
		return c.Records(table, op, before, after, table.Key(before), origin)
	}
	refill := []string{"topic.prefix=" + config["topic.prefix"] + "_2"}
	if !slices.Contains([]string{"initial", "always", "when_needed"}, Mode(config, "snapshot.mode")) {
		refill = append(refill, "snapshot.mode=initial")
	}
	return host.Sample{
		Insert:      change("c", nil, row(0)),
		OtherInsert: change("c", nil, row(1)),
		Update:      change("u", row(0), row(0)),
		Delete:      change("d", row(0), nil),
		Truncate:    change("t", nil, nil),
		Settings:    []string{SkippedOption + "=", "tombstones.on.delete=true"},
		Refill:      refill,
	}, nil
}

// IsEvent reports whether a value is a change event that Unwrap understands.
func IsEvent(value any) bool {
	event, isStruct := value.(*connect.Struct)
	return isStruct && Unwrap(event) != value
}
