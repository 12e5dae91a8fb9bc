//go:build integration && linux

package costs

import (
	"fmt"
	"slices"
	"strings"
)

// allRows has each baseline before the rows that name it. Each row is: name, baseline, target, size, work.
func allRows(s *shapes) []row {
	return slices.Concat(tableRows(s), formatRows(s.narrow, scaled(500_000)), formatRows(s.wide, scaled(100_000)),
		continuousRows(s), commandRows(s), exportRows(s), restRows(s))
}

func tableRows(s *shapes) []row {
	const (
		count  = "SELECT COUNT(*) AS n FROM {topic}"
		top    = "SELECT * FROM {topic} ORDER BY {amount} DESC LIMIT 10"
		join   = "SELECT COUNT(t.{group}) FROM {topic} s JOIN {table} t ON t.{id} = s.{amount}"
		groups = "SELECT {id}, COUNT(*), SUM({amount}) FROM {topic} GROUP BY {id}"
		order  = "SELECT * FROM {topic} ORDER BY {amount}"
		memory = "--memory=2GiB" // for the queries that keep all rows
	)
	stream, table, million := input{shape: s.short, format: asJSON}, s.tableInput(), scaled(1_000_000)
	return []row{
		{"stream-count", "", 0, million, oneOff(stream, csvCount, count)},
		{"table-count", "stream-count", 4, million, oneOff(table, csvCount, count)},
		{"table-count-http", "stream-count", 0, million, oneOffOverHTTP(table, jsonCount, count)},
		{"stream-top", "", 0, million, oneOff(stream, tenCSVRows, top)},
		{"table-top", "stream-top", 4, million, oneOff(table, tenCSVRows, top)},
		{"table-top-http", "stream-top", 0, million, oneOffOverHTTP(table, tenJSONRows, top)},
		{"duckdb-join", "", 0, million, duckDB(stream, csvCount, join, "csv")},
		{"join", "duckdb-join", 0, million, oneOff(stream, csvCount, join, memory)},
		{"duckdb-groups", "", 0, million, duckDB(stream, csvRowEach, groups, "csv")},
		{"groups", "duckdb-groups", 0, million, oneOff(stream, csvRowEach, groups, memory)},
		{"duckdb-order", "", 0, million, duckDB(stream, csvRowEach, order, "csv")},
		{"order", "duckdb-order", 0, million, oneOff(stream, csvRowEach, order, memory)},
	}
}

const threeColumns = "SELECT {id}, {group}, {amount} FROM {feed}"

func formatRows(columns shape, records int) []row {
	name := func(prefix string) string { return fmt.Sprint(prefix, "-", len(columns)) }
	once := func(f format) work {
		return oneOff(input{shape: columns, format: f}, csvCount, "SELECT COUNT({group}), MAX({id}), SUM({amount}) FROM {topic}")
	}
	always := func(f format) work {
		return continuous(input{shape: columns, format: f}, asJSON, records, threeColumns)
	}
	return []row{
		{name("select-json"), "", 0, records, once(asJSON)},
		{name("select-avro"), name("select-json"), 0, records, once(asAvro)},
		{name("select-protobuf"), name("select-json"), 2, records, once(asProtobuf)},
		{name("query-json"), "", 0, records, always(asJSON)},
		{name("query-avro"), name("query-json"), 0, records, always(asAvro)},
		{name("query-protobuf"), name("query-json"), 2, records, always(asProtobuf)},
	}
}

func continuousRows(s *shapes) []row {
	const (
		typed  = "SELECT CAST({id} AS BIGINT) AS a, {group}, CAST({amount} AS BIGINT) AS b FROM {feed}" // Avro needs the types of numbers
		lookup = "SELECT s.{id}, t.{group}, s.{amount} FROM {feed} s JOIN {table} t ON t.{id} = s.{amount}"
		view   = "SELECT s.{id}, t.{group}, u.{amount} FROM {feed} s JOIN {table} t ON t.{id} = s.{amount} JOIN {table} u ON u.{id} = t.{amount}"
	)
	in, table := input{shape: s.narrow, format: asJSON}, input{s.narrow, asJSON, true}
	records, events, viewRows, million := scaled(500_000), scaled(100_000), scaled(100_000), scaled(1_000_000)
	changes := func(f format) work { return continuous(input{s.narrow, f, true}, asJSON, events, threeColumns) }
	return []row{
		{"output-json", "", 0, records, continuous(in, asJSON, records, typed)},
		{"output-avro", "output-json", 0, records, continuous(in, asAvro, records, typed)},
		{"changes-json", "", 0, events, changes(asChanges)},
		{"changes-avro", "changes-json", 0, events, changes(asAvroChanges)},
		{"changes-embedded", "changes-json", 0, events, changes(asEmbeddedChanges(s.narrow))},
		{"lookup-10k", "query-json-8", 0, records, continuous(in, asJSON, scaled(10_000), lookup)},
		{"lookup-1m", "lookup-10k", 2, records, continuous(in, asJSON, million, lookup)},
		{"lookup-load", "table-count", 0, million, loading(in, lookup)},
		{"view-once", "", 0, viewRows, oneOff(table, csvRowEach, strings.ReplaceAll(view, "{feed}", "{topic}"))},
		{"view-load", "view-once", 0, viewRows, loading(table, view)},
		{"quiet-sinks", "", 0, 20, idleSinks(in)},
		{"quiet-idle", "quiet-sinks", 0, 20, quiet(in, 0)},
		{"quiet-trickle", "quiet-idle", 0, 20, quiet(in, 10)},
	}
}

func commandRows(s *shapes) []row {
	in := func(f format) input { return input{shape: s.narrow, format: f} }
	plain, records := in(asJSON), scaled(300_000)
	return []row{
		{"kcat-produce", "", 0, records, kcatProduces(plain, commandAlone)},
		{"produce-lines", "kcat-produce", 0, records, produces(plain, asJSON)},
		{"produce-csv", "kcat-produce", 0, records, produces(in(asCSV), asJSON, "--csv")},
		{"produce-avro", "kcat-produce", 0, records, produces(plain, asAvro, "--value-schema={output}-value")},
		{"produce-protobuf", "kcat-produce", 0, records, produces(plain, asProtobuf, "--value-schema={output}-value")},
		{"kcat-consume", "", 0, records, kcatConsumes(plain)},
		{"consume-lines", "kcat-consume", 0, records, consumes(plain, lineEach)},
		{"consume-where", "kcat-consume", 0, records, consumes(plain, tenLines, "--where=value.{id} < 10")},
		{"consume-json", "kcat-consume", 0, records, consumes(plain, lineEach, "--output=json")},
		{"consume-avro", "kcat-consume", 0, records, consumes(in(asAvro), objectEach, "--decode=schema")},
		{"consume-protobuf", "kcat-consume", 0, records, consumes(in(asProtobuf), objectEach, "--decode=schema")},
	}
}

func exportRows(s *shapes) []row {
	const all = "SELECT * FROM {topic}"
	in, records := input{shape: s.narrow, format: asJSON}, scaled(300_000)
	return []row{
		{"duckdb-csv", "", 0, records, duckDB(in, csvRowEach, all, "csv")},
		{"export-consume-csv", "duckdb-csv", 0, records, consumes(in, csvRowEach, "--output=csv")},
		{"export-sql-csv", "duckdb-csv", 0, records, oneOff(in, csvRowEach, all)},
		{"duckdb-parquet", "", 0, records, duckDB(in, parquetRowEach, all, "parquet")},
		{"export-consume-parquet", "duckdb-parquet", 0, records, consumes(in, parquetRowEach, "--output=parquet")},
		{"export-sql-parquet", "duckdb-parquet", 0, records, reads(in, parquetRowEach, "gregor", "sql", all, "--output=parquet")},
	}
}

func restRows(s *shapes) []row {
	in, many, few := input{shape: s.narrow, format: asJSON}, scaled(100_000), scaled(1000)
	return []row{
		{"kcat-and-node", "", 0, many, kcatProduces(in, commandAndNode)},
		{"rest-produce-500", "kcat-and-node", 0, many, sends(in, 500, overREST)},
		{"kafka-produce-1", "", 0, few, sends(in, 1, overKafka)},
		{"rest-produce-1", "kafka-produce-1", 0, few, sends(in, 1, overREST)},
		{"kcat-json", "", 0, scaled(300_000), kcatConsumes(in, "-J")},
		{"rest-read", "kcat-json", 0, scaled(300_000), restReads(in)},
	}
}
