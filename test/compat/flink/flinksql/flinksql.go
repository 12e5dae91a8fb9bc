// Package flinksql runs Flink SQL in one JVM, for comparisons with Gregor's continuous queries.
package flinksql

import (
	"embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/test/harness"
)

//go:embed *.java META-INF
var sources embed.FS

// patience limits a statement. The first one loads the planner.
const patience = 3 * time.Minute

// Flink is a JVM that ends with the test.
type Flink struct {
	*harness.Process
	t      testing.TB
	broker string
	dir    string
}

// Start starts a JVM whose tables are the topics of a broker. Its jobs have their state in RocksDB, and a checkpoint each second.
func Start(t testing.TB, broker string, javaOptions ...string) *Flink {
	t.Helper()
	jars, dir := os.Getenv("GREGOR_FLINK_JARS"), t.TempDir()
	if jars == "" {
		t.Fatal("Flink is not installed; run this test through SYSTEMS=flink test/integration")
	}
	classes := dir + ":" + filepath.Join(jars, "*")
	if err := os.CopyFS(dir, sources); err != nil {
		t.Fatal(err)
	}
	// A compiler inside the JVM would add to its memory.
	javac := exec.CommandContext(t.Context(), "javac", "-proc:none", "-cp", classes, "Runner.java", "TopicLookup.java")
	javac.Dir = dir
	if out, err := javac.CombinedOutput(); err != nil {
		t.Fatalf("javac: %v\n%s", err, out)
	}
	java := exec.Command("java", append(javaOptions, "-Xmx1g", "-Djava.io.tmpdir="+dir, "-cp", classes, "Runner")...)
	process, err := harness.StartPiped(java, filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if process.Kill(); t.Failed() {
			t.Logf("Flink's output:\n%s", process.Tail(8000))
		}
	})
	f := &Flink{Process: process, dir: dir}
	f.Use(t, broker)
	return f
}

// Use gives a JVM that is new or has been reset to a test, with another broker.
func (f *Flink) Use(t testing.TB, broker string) {
	t.Helper()
	f.t, f.broker = t, broker
	f.Set("table.local-time-zone", "UTC")
	f.Set("state.backend.type", "rocksdb")
	f.Set("execution.checkpointing.interval", "1 s")
	f.Set("execution.checkpointing.incremental", "true")
	f.Set("execution.checkpointing.dir", "file://"+filepath.Join(f.dir, "checkpoints"))
}

// Reset ends all jobs, forgets all tables and settings, and frees their memory. The JVM keeps the code that it has compiled.
func (f *Flink) Reset() {
	f.t.Helper()
	f.Run("RESET")
}

// Run runs a statement, and ends the test if it fails. An INSERT goes on running.
func (f *Flink) Run(statement string) {
	f.t.Helper()
	f.ask(statement)
}

// Select runs a query of bounded tables, and returns each row's values, separated by a comma and a space. No value may have a bracket.
func (f *Flink) Select(query string) (rows []string) {
	f.t.Helper()
	for _, rest := range strings.Split(f.ask(query), "+I[")[1:] {
		row, _, _ := strings.Cut(rest, "]")
		rows = append(rows, row)
	}
	return rows
}

// RunJob runs an INSERT of bounded tables to its end, and returns the error that has stopped it. It ends the test if Flink rejects it.
func (f *Flink) RunJob(statement string) error {
	f.t.Helper()
	answer := f.answer("AWAIT "+statement, "ok", "stopped")
	if cause, hasStopped := strings.CutPrefix(answer, "stopped "); hasStopped {
		return errors.New(cause)
	}
	return nil
}

func (f *Flink) ask(statement string) string {
	f.t.Helper()
	return strings.TrimSpace(strings.TrimPrefix(f.answer(statement, "ok"), "ok"))
}

// answer ends the test unless the answer begins with one of some words.
func (f *Flink) answer(statement string, words ...string) string {
	f.t.Helper()
	defer time.AfterFunc(patience, f.Kill).Stop()
	var answer string
	_, err := fmt.Fprintln(f.Input, strings.ReplaceAll(statement, "\n", " "))
	if err == nil {
		answer, err = f.Output.ReadString('\n')
	}
	if !slices.ContainsFunc(words, func(word string) bool { return strings.HasPrefix(answer, word) }) {
		f.t.Fatalf("%s\nFlink answers %q, %v", statement, answer, err)
	}
	return strings.TrimSpace(answer)
}

// Set changes a setting for the following statements.
func (f *Flink) Set(name, value string) {
	f.t.Helper()
	f.Run(fmt.Sprintf("SET '%s' = '%s'", name, value))
}

// DeclareStream declares a topic of JSON records.
func (f *Flink) DeclareStream(table, topic, columns string) {
	f.t.Helper()
	f.declareStream(table, columns, f.options(topic))
}

// DeclareAvroStream declares a topic of Avro records, whose schemas are in the registry at a URL.
func (f *Flink) DeclareAvroStream(table, topic, columns, registry string) {
	f.t.Helper()
	f.declareStream(table, columns, fmt.Sprintf("'value.format' = 'avro-confluent', 'value.avro-confluent.url' = '%s', %s", registry, f.location(topic)))
}

func (f *Flink) declareStream(table, columns, options string) {
	f.t.Helper()
	f.Run(fmt.Sprintf("CREATE TEMPORARY TABLE %s (%s) WITH ('connector' = 'kafka', 'scan.startup.mode' = 'earliest-offset', %s)", table, columns, options))
}

// DeclareTable declares a compacted topic whose keys are text. The columns must include the primary key.
func (f *Flink) DeclareTable(topic, columns string) {
	f.t.Helper()
	f.Run(fmt.Sprintf("CREATE TEMPORARY TABLE %s (%s) WITH ('connector' = 'upsert-kafka', 'key.format' = 'raw', %s)", topic, columns, f.options(topic)))
}

// DeclareLookup declares a topic for joins by processing time. TopicLookup.java says which columns it must have.
func (f *Flink) DeclareLookup(table, topic, columns string) {
	f.t.Helper()
	f.Run(fmt.Sprintf("CREATE TEMPORARY TABLE %s (%s) WITH ('connector' = 'topic-lookup', 'broker' = '%s', 'topic' = '%s')",
		table, columns, f.broker, topic))
}

// Insert starts a job that writes the results of a query to a topic, exactly once. Its batches are as large as Gregor's.
// Results that update each other need the columns of their key.
func (f *Flink) Insert(topic, query string, key ...string) {
	f.t.Helper()
	options := fmt.Sprintf(`'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = '%s',
		'properties.transaction.timeout.ms' = '600000', 'properties.batch.size' = '1000000', 'properties.linger.ms' = '10', %s`, topic, f.options(topic))
	if len(key) == 0 {
		f.Run(fmt.Sprintf("CREATE TABLE %s WITH ('connector' = 'kafka', %s) AS %s", topic, options, query))
		return
	}
	// CREATE TABLE … AS rejects a key that can be NULL.
	f.Run(fmt.Sprintf("CREATE TABLE %s (%s, PRIMARY KEY (`%s`) NOT ENFORCED) WITH ('connector' = 'upsert-kafka', 'key.format' = 'json', %s)",
		topic, f.ask("COLUMNS OF "+query), strings.Join(key, "`, `"), options))
	f.Run(fmt.Sprintf("INSERT INTO %s %s", topic, query))
}

func (f *Flink) options(topic string) string { return "'value.format' = 'json', " + f.location(topic) }

func (f *Flink) location(topic string) string {
	return fmt.Sprintf("'topic' = '%s', 'properties.bootstrap.servers' = '%s', 'properties.isolation.level' = 'read_committed'", topic, f.broker)
}
