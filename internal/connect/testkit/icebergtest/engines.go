package icebergtest

import (
	"fmt"
	"testing"
)

// Engine is DuckDB or ClickHouse, which test/integration installs as the system "engines". It reads tables in directories.
type Engine struct {
	judge  judge
	source string // follows FROM, with places for a directory and a snapshot
}

// StartDuckDB returns at once. The first question waits for the start.
func StartDuckDB(t testing.TB) *Engine {
	return startEngine(t, "DuckDB", "iceberg_scan('%s', snapshot_from_id = %d)")
}

// StartClickHouse is like StartDuckDB.
func StartClickHouse(t testing.TB) *Engine {
	return startEngine(t, "ClickHouse", "icebergLocal('%s') SETTINGS iceberg_snapshot_id = %d")
}

func startEngine(t testing.TB, name, source string) *Engine {
	t.Helper()
	command := program(t, installed(t, "GREGOR_ENGINES"), "engines.py")
	command.Args = append(command.Args, name)
	e := &Engine{source: source}
	e.judge.start(t, command)
	return e
}

// Select returns some expressions, which must be integers or text, for all rows of a snapshot.
func (e *Engine) Select(t testing.TB, expressions string, table Table, snapshot int64) []Row {
	t.Helper()
	return e.judge.rows(t, question{Code: "SELECT " + expressions + " FROM " + fmt.Sprintf(e.source, table.Directory, snapshot)})
}

// Select is like Engine.Select.
func (s *Spark) Select(t testing.TB, expressions string, table Table, snapshot int64) []Row {
	t.Helper()
	return s.rows(t, question{Table: table, Scan: Scan{Snapshot: snapshot}, Select: expressions})
}
