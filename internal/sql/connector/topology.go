package connector

// Each step with state reads its own repartition topic, with keys in which equal values have equal bytes. So neither the
// partitioners of producers nor added partitions can matter. All names are fixed, and none depends on the other steps.

import (
	"cmp"
	"context"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
	"github.com/gregorhq/gregor/streams/serde"
)

// query has what the steps of one task share.
type query struct {
	*continuous.Plan
	ctx        context.Context
	schemas    browse.Schemas
	registry   convert.Registry
	format     string
	partitions int
	now        func() time.Time
	tally      *tally
	journal    *journal
	writers    *writers
	trickle    trickleWatch
	starts     starts
	skipped    map[string][]int64 // the offsets before which the query has not read a stream, by topic
	timing     timing
	retention  *retentionWatch
	rowsLast   atomic.Int64 // see keptFor; 0 while it is unknown
	encodings  incidents    // the keys that have two

	isAbandoned atomic.Bool // see abandon.go

	role  role
	floor int64 // see continuous.FloorOf

	application string
	tables      [continuous.MaxLookups]tableProgress
	missWait    time.Duration
	cache       *tableCache   // nil unless a lookup may use one
	applied     tableProgress // of the query itself; see deletions.go
	versionWait time.Duration
	isSpread    map[*continuous.Operator]bool // see findSpread

	outputPartitions int // see partitions.go; 0 if all are used

	limits   blocks.Limits
	builder  *streams.Builder
	segments []*segment
	serdes   map[string]serdes // by step
}

func (q *query) topology() (*streams.Topology, error) {
	q.builder, q.serdes = streams.NewBuilder(streams.WithDefaultBackend(diskstore.Pebble)), map[string]serdes{}
	for _, m := range q.Meanings() {
		q.serdes[m.Step] = serdesOf(m)
	}
	q.timing.leads = make([]leadCount, len(q.Sources))
	var all []*stream
	switch ordering := q.Ordering(); {
	case ordering != nil:
		q.operatorOf(ordering).add(exitTo(&all, true, (*flow).selectChanges))
	case q.Changes == tree.Retracts:
		all = q.collect(q.Root, true, (*flow).selectChanges)
	case q.Version.Has(planversion.Batches):
		all = q.collect(q.Root, false, (*flow).selectResults)
	default:
		all = []*stream{q.firstVersion()}
	}
	for _, s := range q.segments {
		streamhook.Describe(s.out, s.operator)
	}
	for i := 0; i < len(all) && q.role.isMuted; i++ { // before EMIT FIRST, which must remember only what has been written
		all[i] = all[i].Filter(func([]byte, row) bool { return false }, streams.WithName(numbered("mute", i)))
	}
	switch {
	case q.Silence > 0:
		all = []*stream{q.silence(all)}
	case q.FollowsTable():
		all = []*stream{q.keepLatest(all[0])}
	}
	output := streams.NewTopic(cmp.Or(q.role.staging, q.Output.Topic), serde.Bytes, results)
	if q.Output.KeepsKey || q.Output.IsUpdating {
		output = output.WithPartitioner(q.partitionOf)
	}
	for i, rows := range all {
		if q.floor > 0 {
			rows = step(rows, numbered("floor", i), q.keepOldWindows)
		}
		rows.Peek(q.countResult, streams.WithName(numbered("count", i))).To(output, streams.WithName(numbered("write", i)))
	}
	return q.builder.Build()
}

// keepOldWindows drops the results for which the generation lacks records.
func (q *query) keepOldWindows(c *stepContext) (func(record) error, error) {
	return func(r record) error {
		if r.Timestamp.UnixMilli() >= q.floor {
			return c.Forward(r)
		}
		if q.role.previous == nil {
			q.tally.unkept.add(1, "a result for "+timeText(r.Timestamp))
		}
		return nil
	}, nil
}

func (q *query) countResult(_ []byte, r row) {
	var partition int64
	if r != nil {
		partition = r.origin()[originPartition].Int()
	}
	q.tally.written.add(partition)
}

// numbered returns the name of one of several things, which count from 0.
func numbered(name string, i int) string {
	if i == 0 {
		return name
	}
	return name + "-part-" + strconv.Itoa(i+1)
}

// repartition brings the rows with one key to one task of a step. Each stream has a topic of its own.
func (q *query) repartition(all []*stream, stepName, name string) (merged *stream) {
	s := q.serdes[stepName]
	for i, rows := range all {
		rows = rows.WithSerdes(s.keys, s.rows).Repartition(streams.WithName(numbered(name, i)), streams.WithPartitions(q.partitions))
		if i > 0 {
			rows = merged.Merge(rows, streams.WithName(numbered(name, i)+"-merge")).WithSerdes(s.keys, s.rows)
		}
		merged = rows
	}
	return merged
}

// stepContext is what a step has in one task.
type stepContext struct {
	*streams.ProcessorContext[[]byte, row]
	env     expr.Env
	onClose func()
}

// env returns the environment for a new row.
func (q *query) env(c *stepContext, values []value.Value) *expr.Env {
	c.env.Row, c.env.Zone, c.env.Pause = values, q.Settings.Zone, q.pause
	c.env.NextRow()
	return &c.env
}

// starter returns the function that processes a step's records in one task.
type starter[K, V any] func(c *stepContext) (func(streams.Record[K, V]) error, error)

type processor[K, V any] struct {
	start   starter[K, V]
	context stepContext
	process func(streams.Record[K, V]) error
}

func (p *processor[K, V]) Init(c *streams.ProcessorContext[[]byte, row]) (err error) {
	p.context.ProcessorContext = c
	p.process, err = p.start(&p.context)
	return err
}

func (p *processor[K, V]) Process(r streams.Record[K, V]) error { return p.process(r) }

func (p *processor[K, V]) Close() error {
	if p.context.onClose != nil {
		p.context.onClose()
	}
	return nil
}

func step[K, V any](s *streams.Stream[K, V], name string, start starter[K, V], options ...streams.Option) *stream {
	supplier := func() streams.Processor[K, V, []byte, row] { return &processor[K, V]{start: start} }
	return streams.Process(s, supplier, append(options, streams.WithName(name))...)
}

// forward passes on a row with the time and the headers of the record that it comes from.
func forward[K, V any](c *stepContext, from streams.Record[K, V], key []byte, r row) error {
	return c.Forward(record{Key: key, Value: r, Timestamp: from.Timestamp, Headers: from.Headers})
}
