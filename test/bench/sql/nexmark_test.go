//go:build integration && linux

package sql

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/bench/sql/sqlreport"
	"github.com/gregorhq/gregor/test/compat/nexmark"
)

const nexmarkEvents = 400_000 // in each pass

// miniBatches has the settings with which Nexmark runs Flink.
var miniBatches = map[string]string{
	"table.exec.mini-batch.enabled":              "true",
	"table.exec.mini-batch.allow-latency":        "2 s",
	"table.exec.mini-batch.size":                 "50000",
	"table.optimizer.distinct-agg.split.enabled": "true",
}

// sequenceSettings have no mini-batches, with which Flink's deduplication would write updates. In RocksDB, its pattern is too slow to
// finish a pass.
var sequenceSettings = map[string]map[string]string{"pattern": {"state.backend.type": "hashmap"}}

// alsoInAvro has a query without state, one with windows, and one with a lookup.
var alsoInAvro = []string{"q0", "q5", "q13"}

func nexmarkLoads() (all []load) {
	for _, q := range nexmark.Queries {
		if !q.IsOneOff {
			row := sqlreport.Row{Name: q.Name + ", " + q.Title, IsNexmark: true}
			all = append(all, load{q.Name, "nexmark", true, func(b *bench) { b.compareOnJSON(row, q.ForBenchmark(), miniBatches) }})
		}
	}
	for _, q := range nexmark.Queries {
		if slices.Contains(alsoInAvro, q.Name) {
			all = append(all, load{q.Name + "-avro", "avro", true, func(b *bench) { b.compareOnAvro(q) }})
		}
	}
	for _, q := range nexmark.Sequences {
		row := sqlreport.Row{Name: q.Title, IsSequence: true}
		all = append(all, load{q.Name, "sequences", true, func(b *bench) { b.compareOnJSON(row, q, sequenceSettings[q.Name]) }})
	}
	return all
}

func (b *bench) compareOnJSON(row sqlreport.Row, q nexmark.Query, flinkSettings map[string]string) {
	row = b.compareOnEvents(row, nexmark.Topics{Query: q}, flinkSettings)
	b.report.Note(fmt.Sprintf("%s: %.2f times Flink's records per CPU second; %s.", row.Name, row.Throughput(), details(row)))
}

// compareOnAvro leaves the query out of Nexmark's mean, where it would count twice.
func (b *bench) compareOnAvro(q nexmark.Query) {
	row := sqlreport.Row{Name: q.Name + ", " + q.Title + ", from Avro"}
	topics := nexmark.Topics{Query: q.ForBenchmark(), BidRegistry: "http://" + b.node.HTTP + "/registry"}
	b.judgeThroughput(b.compareOnEvents(row, topics, miniBatches), 1)
}

func (b *bench) compareOnEvents(row sqlreport.Row, topics nexmark.Topics, flinkSettings map[string]string) sqlreport.Row {
	in := nexmark.Input{Seed: 1, Events: scaled(nexmarkEvents), Day: firstPayment, Gap: 100 * time.Microsecond}
	if topics.Name == "q7" { // it keeps the bids of all passes, and with more than about 1.5 million, Flink no longer finishes a pass
		in.Events /= 4
	}
	want := topics.Expected(b, in)
	ours, theirs := b.newNexmarkRun(topics, "", in, want), b.newNexmarkRun(topics, "flink_", in, want)
	return b.compare(row, ours.startOnGregor(), theirs.startOnFlink(flinkSettings))
}

// judgeNexmark reports the targets for all queries together.
func (b *bench) judgeNexmark() {
	all := b.figures.Nexmark()
	if all.Queries == 0 {
		return
	}
	what := fmt.Sprintf("%d of Nexmark's queries: ", all.Queries)
	b.report.AtLeast(what+"geometric mean of records per CPU second against Flink, with the node's", 2, all.Throughput, " times",
		fmt.Sprintf("by the clock: %.2f times; each query is below", all.Rate))
	b.report.AtMost(what+"median of peak resident memory against Flink", 0.25, all.Memory, " times", "")
}

func (b *bench) judgeSequences() {
	if all := b.figures.Sequences(); all.Queries > 0 {
		what := fmt.Sprintf("%d queries of sequences: geometric mean of records per CPU second against Flink, with the node's", all.Queries)
		b.report.AtLeast(what, 1, all.Throughput, " times", fmt.Sprintf("by the clock: %.2f times; each query is below", all.Rate))
	}
}

// nexmarkRun has the topics of a query on one system. Each backlog has the same events on the next day, and so the same results.
type nexmarkRun struct {
	*producer
	topics nexmark.Topics
	in     nexmark.Input
	want   nexmark.Rows
}

func (b *bench) newNexmarkRun(topics nexmark.Topics, prefix string, in nexmark.Input, want nexmark.Rows) *nexmarkRun {
	topics.Cluster, topics.Prefix, topics.Partitions = b.node.Cluster, prefix, *partitions
	topics.Create()
	return &nexmarkRun{b.newProducer(prefix + "events"), topics, in, want}
}

func (r *nexmarkRun) startOnGregor() *side {
	return &side{bench: r.bench, name: "Gregor", pid: r.startQuery(r.topics.Script(r.topic())), backlogs: r}
}

func (r *nexmarkRun) startOnFlink(settings map[string]string) *side {
	flink := r.openFlink()
	for name, value := range settings {
		flink.Set(name, value)
	}
	for _, table := range r.topics.Reads {
		topic, columns := r.topics.Prefix+table, nexmark.Columns(table)
		switch {
		case table == nexmark.SideInput:
			flink.DeclareLookup(table, topic, columns)
		case r.topics.IsInAvro(table):
			flink.DeclareAvroStream(table, topic, columns, r.topics.BidRegistry)
		default:
			flink.DeclareStream(table, topic, columns)
		}
	}
	view, query := r.topics.Statements()
	if view != "" {
		flink.Run(view)
	}
	flink.Insert(r.topic(), query, r.topics.Key...)
	return &side{bench: r.bench, name: "Flink", pid: flink.PID(), backlogs: r}
}

func (r *nexmarkRun) topic() string { return r.topics.Output() }

func (r *nexmarkRun) prepare() (records int) {
	r.in = r.topics.Next(r.in)
	r.check(r.client.BeginTransaction())
	return r.topics.Write(r.client, r.in)
}

func (r *nexmarkRun) await(reader *kgo.Client) (time.Time, error) {
	return r.topics.Await(r.Context(), reader, r.in, r.want)
}
