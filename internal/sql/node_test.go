package sql

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const (
	compacted = "cleanup.policy=compact"
	tolerant  = "SET 'errors.tolerance' = 'all'; "
)

// node is a broker, with the schemas of its records.
type node struct {
	*testing.T
	broker  *gregortest.Broker
	client  *kgo.Client
	admin   *kadm.Client
	schemas map[int]*schema.Schema
	options scan.Options
}

func start(t *testing.T, options ...gregortest.Option) *node {
	t.Parallel()
	return nodeOf(t, gregortest.Start(t, options...))
}

func nodeOf(t *testing.T, broker *gregortest.Broker, login ...kgo.Opt) *node {
	n := &node{T: t, broker: broker, schemas: map[int]*schema.Schema{}}
	n.options = scan.Options{Workers: 2, Memory: 64 << 20, MemoryRemedy: "raise --memory", Progress: &scan.Progress{}}
	n.client = n.connect(login...)
	n.admin = kadm.NewClient(n.client)
	return n
}

func (n *node) must(err error) {
	n.Helper()
	if err != nil {
		n.Fatal(err)
	}
}

func (n *node) connect(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(n.broker.Addr()), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(10*time.Millisecond))...)
	n.must(err)
	n.Cleanup(client.Close)
	return client
}

// settingsOf takes configs such as "a=1 b=2".
func settingsOf(configs string) map[string]*string {
	settings := map[string]*string{"retention.ms": new("-1")}
	for _, config := range strings.Fields(configs) {
		name, setting, _ := strings.Cut(config, "=")
		settings[name] = &setting
	}
	return settings
}

func (n *node) create(topic string, partitions int32, configs string) {
	_, err := n.admin.CreateTopic(n.Context(), partitions, 1, settingsOf(configs), topic)
	n.must(err)
}

// topic creates one with a single partition.
func (n *node) topic(name, configs string, records ...string) {
	n.create(name, 1, configs)
	n.produce(n.client, name, 0, records...)
}

// produce takes values, or "key => value", where an empty value is a tombstone. The timestamps count seconds from 1.
func (n *node) produce(client *kgo.Client, topic string, partition int32, records ...string) {
	var all []*kgo.Record
	for i, text := range records {
		r := &kgo.Record{Topic: topic, Partition: partition, Timestamp: time.Unix(int64(i+1), 0)}
		if key, rest, hasKey := strings.Cut(text, " => "); hasKey {
			r.Key, text = []byte(key), rest
		}
		if all = append(all, r); text != "" {
			r.Value = []byte(text)
		}
	}
	n.must(client.ProduceSync(n.Context(), all...).FirstErr())
}

func (n *node) trim(topic string, offset int64) {
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	trimmed, err := n.admin.DeleteRecords(n.Context(), offsets)
	n.must(err)
	n.must(trimmed.Error())
}

// runTo runs a script in a new session.
func (n *node) runTo(out scan.Output, script string) (warnings []string, err error) {
	options := n.options
	options.Warn = func(text string) { warnings = append(warnings, text) }
	options.Note = options.Warn
	session := NewSession(&tables.Cluster{Client: n.client, Timeout: time.Minute,
		Schemas: func(_ context.Context, of schema.Identity) (*schema.Schema, error) { return n.schemas[of.ID], nil }}, options)
	ctx, cancel := context.WithTimeout(n.Context(), time.Minute)
	defer cancel()
	statements, err := syntax.Parse(script)
	for i := 0; i < len(statements) && err == nil; i++ {
		err = session.Run(ctx, statements[i], out)
	}
	return warnings, err
}

// lines has a line for each row, with spaces between its cells.
type lines struct {
	columns []value.Field
	all     []string
	// began and waits may be nil. They are called after the ends have been fixed, and when a live query has caught up.
	began, waits func()
}

func (l *lines) Begin(columns []value.Field, _ *time.Location) error {
	if l.columns = columns; l.began != nil {
		l.began()
	}
	return nil
}

func (l *lines) Row(row []value.Value) error {
	cells := slices.Repeat([]string{"NULL"}, len(row))
	for i, v := range row {
		if !v.IsNull() {
			cells[i] = string(value.AppendText(nil, v, l.columns[i].Type, time.UTC))
		}
	}
	l.all = append(l.all, strings.Join(cells, " "))
	return nil
}

func (l *lines) Flush() error {
	l.waits()
	return nil
}

func (l *lines) String() string { return strings.Join(slices.Sorted(slices.Values(l.all)), "; ") }

// outcome is what a script must give: these sorted rows, or an error with a part. The warnings must have their part, or be none.
type outcome struct{ script, rows, err, warning string }

func (n *node) check(outcomes ...outcome) {
	n.Helper()
	for _, want := range outcomes {
		out := &lines{}
		warnings, err := n.runTo(out, want.script)
		warned := strings.Join(warnings, "\n")
		switch {
		case (err != nil) != (want.err != "") || err != nil && !strings.Contains(err.Error(), want.err):
			n.Errorf("%s\ngives the error %v\nwant %q", want.script, err, want.err)
		case err == nil && out.String() != want.rows:
			n.Errorf("%s\ngives %.500s\nwant  %s", want.script, out, want.rows)
		case (warned != "") != (want.warning != "") || !strings.Contains(warned, want.warning):
			n.Errorf("%s\nwarns %q\nwant %q", want.script, warned, want.warning)
		}
	}
}

// checkTypes compares the columns of SELECT * and the key.
func (n *node) checkTypes(topic, want string) {
	n.Helper()
	out := &lines{}
	_, err := n.runTo(out, "SELECT *, _key FROM "+topic+" LIMIT 0")
	if got := (value.Type{Kind: value.Row, Fields: out.columns}).String(); err != nil || got != "ROW<"+want+">" {
		n.Errorf("%s has the columns %s, %v\nwant %s", topic, got, err, want)
	}
}

// withUnsampled returns so many records that the sample misses the one in their middle, at offset 5000.
func withUnsampled(usual, odd string) []string {
	half := slices.Repeat([]string{usual}, 5000)
	return slices.Concat(half, []string{odd}, half)
}

func (n *node) await(what string, isDone func() bool) {
	n.Helper()
	for deadline := time.Now().Add(time.Minute); !isDone(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			n.Fatalf("waited in vain for %s", what)
		}
	}
}
