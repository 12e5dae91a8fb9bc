package icebergtest

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"math"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/gregorhq/gregor/test/harness"
)

// Row holds exact values by column. A value is one of these:
// - nil, bool, string or Decimal
// - int64 for integers, for dates in days, and for times and timestamps in microseconds
// - float64 for floats and doubles
// - []byte for binary, fixed and uuid; Spark gives a uuid as a string
// - []any for a list, []Entry for a map, and Row for a struct
type Row = map[string]any

// Decimal is a number without an exponent, with all digits of its scale.
type Decimal string

// Entry is an entry of a map.
type Entry struct{ Key, Value any }

// Scan selects rows. The zero value selects all of the current snapshot.
type Scan struct {
	Filter   string // such as "id > 3"
	Snapshot int64
	Columns  []string
}

// judge is a process that answers each line of JSON with one. It is safe for concurrent use.
type judge struct {
	mu      sync.Mutex
	process *harness.Process
}

type question struct {
	Table
	Scan
	Parquet, Code, Select string
}

func (j *judge) start(t testing.TB, command *exec.Cmd) {
	t.Helper()
	var err error
	j.process, err = harness.StartPiped(command, filepath.Join(command.Dir, "log"))
	must(t, err)
	t.Cleanup(j.process.Kill)
}

func (j *judge) ask(t testing.TB, q question) any {
	t.Helper()
	result, err := j.try(t, q)
	if err != nil {
		t.Fatalf("%s%s %s%s: %.5000s", q.Name, q.Parquet, q.Filter, q.Code, err)
	}
	return result
}

func (j *judge) try(t testing.TB, q question) (any, error) {
	t.Helper()
	j.mu.Lock()
	defer j.mu.Unlock()
	defer time.AfterFunc(3*harness.Patience, j.process.Kill).Stop()
	_ = json.NewEncoder(j.process.Input).Encode(q) // if it fails, so does the read
	line, err := j.process.Output.ReadBytes('\n')
	if err != nil {
		t.Fatalf("the judge did not answer: %v\n%s", err, j.process.Tail(4000))
	}
	var answer struct {
		Result any
		Error  string
	}
	decoder := json.NewDecoder(bytes.NewReader(line))
	decoder.UseNumber()
	must(t, decoder.Decode(&answer))
	if answer.Error != "" {
		return nil, errors.New(answer.Error)
	}
	return exact(answer.Result), nil
}

func (j *judge) rows(t testing.TB, q question) []Row {
	t.Helper()
	return rowsOf(j.ask(t, q))
}

func rowsOf(result any) (rows []Row) {
	for _, row := range result.([]any) {
		rows = append(rows, row.(Row))
	}
	return rows
}

// Scan returns rows of a table, in any order.
func (j *judge) Scan(t testing.TB, table Table, scan Scan) []Row {
	t.Helper()
	return j.rows(t, question{Table: table, Scan: scan})
}

// exact decodes a value. An array starts with the name of a type that JSON lacks.
func exact(value any) any {
	switch v := value.(type) {
	case json.Number:
		n, _ := v.Int64()
		return n
	case Row:
		for name := range v {
			v[name] = exact(v[name])
		}
	case []any:
		for i := range v {
			v[i] = exact(v[i])
		}
		return tagged(v[0].(string), v[1:])
	}
	return value
}

func tagged(tag string, parts []any) any {
	switch tag {
	case "float":
		return math.Float64frombits(uint64(parts[0].(int64)))
	case "decimal":
		return Decimal(parts[0].(string))
	case "bytes":
		b, _ := hex.DecodeString(parts[0].(string))
		return b
	case "map":
		entries := make([]Entry, len(parts)/2)
		for i := range entries {
			entries[i] = Entry{parts[2*i], parts[2*i+1]}
		}
		return entries
	}
	return parts
}

// PyIceberg is a Python process with PyIceberg and pyarrow.
type PyIceberg struct{ judge }

// StartPyIceberg returns at once. The first question waits for the start.
func StartPyIceberg(t testing.TB) *PyIceberg {
	t.Helper()
	p := new(PyIceberg)
	p.start(t, program(t, installed(t, "GREGOR_PYICEBERG"), "judge.py"))
	return p
}

// ReadParquet reads a file with pyarrow. The path must be absolute.
func (p *PyIceberg) ReadParquet(t testing.TB, path string) []Row {
	t.Helper()
	return p.rows(t, question{Parquet: path})
}

// Run runs Python code, and returns its variable "result". The code has "table" (None if it is missing), "catalog" and "pa".
func (p *PyIceberg) Run(t testing.TB, table Table, code string) any {
	t.Helper()
	return p.ask(t, question{Table: table, Code: code})
}

// Spark is a local session of Spark with Iceberg's runtime.
type Spark struct{ judge }

// StartSpark returns at once. The first question waits for the start. Without servers, Spark can only scan directories.
func StartSpark(t testing.TB, servers *Servers) *Spark {
	t.Helper()
	options := []string{"-Xmx1g", "-Xss8m"}
	for _, name := range []string{"java.lang", "java.lang.invoke", "java.net", "java.nio", "java.util", "sun.nio.ch", "sun.util.calendar"} {
		options = append(options, "--add-opens=java.base/"+name+"=ALL-UNNAMED")
	}
	options = append(options, "--sun-misc-unsafe-memory-access=allow") // for Arrow's use of Netty
	command := java(t, "GREGOR_SPARK_JARS", "Spark.java", append(options, "-Dio.netty.tryReflectionSetAccessible=true")...)
	command.Env = append(command.Env, "SPARK_LOCAL_IP=127.0.0.1", "SPARK_LOCAL_HOSTNAME=localhost")
	if servers != nil {
		command.Args = append(command.Args, servers.arguments()...)
	}
	s := new(Spark)
	s.start(t, command)
	return s
}

// SQL runs a statement in the REST catalog.
func (s *Spark) SQL(t testing.TB, statement string) []Row {
	t.Helper()
	return s.rows(t, question{Code: statement})
}

// TrySQL is like SQL, but returns the trace of an exception.
func (s *Spark) TrySQL(t testing.TB, statement string) ([]Row, error) {
	t.Helper()
	result, err := s.try(t, question{Code: statement})
	if err != nil {
		return nil, err
	}
	return rowsOf(result), nil
}
