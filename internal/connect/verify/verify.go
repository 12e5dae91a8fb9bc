// Package verify compares a source's table with its topic, and with the table of a sink, while all three are being written.
//
// The simple way is to read each of them and compare the rows. But they are read at different times, so every row that
// changes meanwhile looks wrong, and the rows do not fit into memory. Instead, a round does this:
//
//  1. It scans the table in the windows of package incremental, and records the rows together with the stream's changes, in the
//     order in which a snapshot would have written them. For each key, this history ends with the row as of the scan's end.
//  2. It reads the topic. It waits until the sink has passed those records, and reads the sink's table. Meanwhile, it goes on
//     recording changes, as later ones.
//  3. It sorts everything by key, on disk, with a hash for each value. The topic is right if its records and the later changes
//     add up to the last row of the history. The sink is right if it has the row as of the scan's end, or a later one.
//
// Rows go through the connectors' own transformations and converters first, so a mask or a renamed field is no difference.
//
// A source also repairs its topics by itself; see difference.go. A repair that the user asks for can correct a sink's table too.
// It writes only to the topic, through the task. It scans the table again and keeps the rows that were wrong, so none of
// them is older than a change before it. It deletes a key only if the history ends without a row, a second query does not find
// it (extra.go), and no change has touched it since. It first saves what it replaces (save.go). Another round then proves the result.
package verify

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/incremental"
	"github.com/gregorhq/gregor/internal/service/kit"
)

const (
	// maxRepairs is how often a verification repairs a table. One repair is enough unless it meets a change of the table.
	maxRepairs = 3
	// maxAlterations is how often a round starts over because a table was altered or truncated.
	maxAlterations = 5
)

// Task is what a verification needs of the source's task. Its functions can be called on any goroutine.
type Task struct {
	Config      connect.Config
	Client      kit.Connect
	NewPipeline func() (Pipeline, error)
	OpenSink    func(ctx context.Context, name string) (*Sink, error)
	// CreateTopic creates a topic with one partition, unless it exists.
	CreateTopic func(ctx context.Context, client *kgo.Client, name string, configs map[string]*string) error

	// Host has the directory for the folds of topics.
	Host host.Host
	// Position decodes what is stored for a source partition, if anything is.
	Position func(source map[string]any, into any)
	// Partitions returns over how many partitions of a topic the task spreads a table's keys, or 0 for all.
	Partitions func(table, topicID string) int

	// OtherWriters returns the other source connectors that have written to a topic.
	OtherWriters func(topic string) ([]string, error)
	// OtherSinks returns the names of the sinks that write to tables, except for one.
	OtherSinks func(except string) ([]string, error)
	// UncheckedSinks returns the sinks that keep a copy of a table which no verification can read.
	UncheckedSinks func(table string) ([]string, error)

	ReportMismatch func(host.Mismatch)
	// LastMismatch returns the number of a table's latest mismatch, or 0.
	LastMismatch func(table string) int64
	// Resolve returns the records that resolve a table's mismatches up to a number, once its topic and a sink, if one is named,
	// are equal. It also returns the other sinks that must be compared for that.
	Resolve func(table, sink string, number int64) (records []connect.SourceRecord, waiting []string, err error)

	scratchOnce sync.Once
	scratch     any // a *keyindex.Scratch; with that type here, each importer would compile Pebble's generic types
}

// Pipeline is the transformations and converters of a connector. It is not safe for concurrent use.
type Pipeline interface {
	// Transform returns nil if a transformation drops the record. So do Write and Read.
	Transform(*connect.Record) (*connect.Record, error)
	// Write transforms and encodes a record, as a source does.
	Write(*connect.Record) (*kgo.Record, error)
	// Read decodes and transforms a record, as a sink does.
	Read(*kgo.Record) (*connect.Record, error)
	// Decode applies only the converters for the key and the value. A nil key or value stays nil.
	Decode(topic string, key, value []byte) (*connect.Record, error)
}

// Sink is a sink connector that keeps copies of tables.
type Sink struct {
	debezium.Target
	Pipeline Pipeline
	Group    string
	Reads    func(topic string) bool
	Topics   []string // those that it is known to read
	// Halted returns why the sink does no work until a user acts, such as "has failed", or "".
	Halted func() (string, error)
}

// sourceError is an error of the source's own database. If it is temporary, the task restarts, and so does the verification.
type sourceError struct{ error }

func (e sourceError) Unwrap() error { return e.error }

// Job returns the job that carries out a verification from its start.
func (v Verification) Job(task *Task) incremental.Job {
	return incremental.Job{ID: v.ID, Run: func(ctx context.Context, stream *incremental.Stream) error {
		j := &job{Verification: v, task: task, stream: stream, title: "verifying"}
		run := j.verify
		if v.Table == "" {
			run = j.listTables
		}
		records, err := run(ctx)
		_, ofSource := errors.AsType[sourceError](err)
		_, temporary := errors.AsType[*connect.RetryError](err)
		if ofSource && temporary || ctx.Err() != nil {
			return err
		}
		j.State, j.Ended = incremental.Done, time.Now().UTC().Truncate(time.Second)
		if err != nil {
			j.State, j.Error, j.Equal, j.Copies = incremental.Failed, err.Error(), false, nil
		}
		return stream.Write(ctx, append(records, j.Record())...)
	}}
}

// job is a verification in progress.
type job struct {
	Verification
	task    *Task
	stream  *incremental.Stream
	brokers *kgo.Client
	sink    *Sink  // nil if none is compared
	title   string // what the progress says before the table
	cause   string // and after it; may be empty

	// The last round has found these causes, which outlast a repair.
	omission    string // see debezium.ChunkReader
	isScattered bool   // see history.isScattered
	isTrimmed   bool   // the topic's first records are gone
}

func (j *job) report(format string, args ...any) {
	subject := j.title + " " + j.Table
	if j.cause != "" {
		subject += ", because " + j.cause
	}
	j.stream.SetProgress(subject + ": " + fmt.Sprintf(format, args...))
}

// listTables returns the records that ask for a verification of each table.
func (j *job) listTables(ctx context.Context) (records []connect.SourceRecord, _ error) {
	reader, err := j.stream.Database.OpenChunks(ctx)
	if err != nil {
		return nil, sourceError{err}
	}
	defer reader.Close()
	tables, err := reader.Tables(ctx)
	if err != nil {
		return nil, sourceError{err}
	}
	if len(tables) == 0 {
		return nil, errors.New("the connector follows no table; check table.include.list")
	}
	for i, table := range tables {
		one := j.Verification
		one.ID, one.Table, one.SinkOptional = fmt.Sprintf("%s-%06d", j.ID, i), table, true
		records = append(records, one.Record())
	}
	j.Rows = int64(len(tables))
	return records, nil
}

// verify returns the records to store with the result.
func (j *job) verify(ctx context.Context) (records []connect.SourceRecord, err error) {
	if j.brokers, err = j.task.Client(); err != nil {
		return nil, err
	}
	defer j.brokers.Close()
	if j.Sink != "" {
		sink, err := j.task.OpenSink(ctx, j.Sink)
		if err != nil {
			return nil, fmt.Errorf("sink %s: %w", j.Sink, err)
		}
		defer sink.Close()
		j.sink = sink
	}
	mismatch, err := j.compareAndRepair(ctx)
	if err != nil {
		return nil, err
	}
	j.reportMismatches()
	if !j.Equal {
		return nil, nil
	}
	return j.resolve(mismatch)
}

// resolve returns the records that end the table's warning. A copy that cannot be read is as right as its topic, unless retention has
// deleted records: it may then have keys of which the topic knows nothing.
func (j *job) resolve(mismatch int64) (records []connect.SourceRecord, err error) {
	records, j.LeavesOut, err = j.task.Resolve(j.Table, j.Sink, mismatch)
	if endsWarning := len(records) > 0 && len(j.LeavesOut) == 0; !endsWarning || !j.isTrimmed {
		return records, err
	}
	sinks, err := j.task.UncheckedSinks(j.Table)
	if err != nil {
		return nil, err
	}
	if len(sinks) == 0 {
		return records, nil
	}
	topic, source := &j.Copies[0], j.task.Config["name"]
	topic.note(fmt.Sprintf("the first records have been deleted, so no repair finds the rows that only the Iceberg table of %s still has, "+
		`and the warning stays. If rows were removed or got other keys, give that sink a new table with %s=NAMESPACE.NAME, and run "%s". `+
		`Then end the warning with "%s"`, strings.Join(sinks, " and "), host.TableOption(topic.Name),
		diagnose.Command("connector", "snapshot", source, j.Table), diagnose.Command("connector", "verify", source, j.Table, "--dismiss")))
	return nil, nil
}

func (j *job) reportMismatches() {
	for _, c := range j.Copies {
		if wrong := c.Unequal() - c.Undecided; wrong > 0 {
			reason := fmt.Sprintf("a verification has found wrong keys in the %s %s (%d)", c.Kind, c.Name, wrong)
			j.task.ReportMismatch(host.Mismatch{Table: j.Table, Reason: reason, Event: j.ID, NeedsUser: true})
		}
	}
	if j.isScattered {
		j.task.ReportMismatch(host.Mismatch{Table: j.Table, Reason: scatteredReason, Rebuild: true, Event: j.ID, NeedsUser: true})
	}
	if j.omission != "" {
		j.Copies[0].note("new changes will be missing, because " + j.omission)
		j.task.ReportMismatch(host.Mismatch{Table: j.Table, Reason: j.omission, Event: j.ID, NeedsUser: true})
	}
}

// compareAndRepair runs rounds, and returns the number of the last mismatch that the final one has covered.
func (j *job) compareAndRepair(ctx context.Context) (mismatch int64, _ error) {
	repairs, alterations, hasMiscounted := 0, 0, false
	for {
		r := &round{job: j, mayRepair: j.Repair && repairs < maxRepairs}
		repaired, err := r.run(ctx)
		switch {
		case errors.Is(err, debezium.ErrAltered) && alterations < maxAlterations:
			alterations++
		case errors.Is(err, incremental.ErrMiscounted) && !hasMiscounted: // changes without records can cause that too
			hasMiscounted = true
		case err != nil || !repaired:
			return r.mismatch, err
		default:
			repairs++
		}
	}
}

func unequal(copies []Copy) (keys int64) {
	for i := range copies {
		keys += copies[i].Unequal()
	}
	return keys
}
