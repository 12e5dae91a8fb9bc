// Package scan runs a query over the committed records that its topics have now. It is a Kafka client without a group.
//
// It first loads the joined tables into memory. Workers then read the partitions of the first table in parallel. Each takes a row
// through the windows, the joins and the filter, and gives it to its groups or to the result. All that a query keeps counts
// against one limit, and nothing is spilled to disk.
package scan

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Output takes a result. Its methods are not called concurrently.
type Output interface {
	Begin(columns []value.Field, zone *time.Location) error
	// Row must not keep the slice.
	Row(row []value.Value) error
	// Flush is called when a live query waits for more records.
	Flush() error
}

// Progress counts offsets. It may be read while the query runs.
type Progress struct{ Read, Total atomic.Int64 }

// Options say with which resources a query runs.
type Options struct {
	Workers int
	Memory  int64
	// MemoryRemedy completes the error at that limit.
	MemoryRemedy string
	// Pause is called by each worker after about a millisecond's work. It may be nil.
	Pause    func(context.Context) error
	Progress *Progress
	// Warn is not called concurrently.
	Warn func(string)
}

// errEnough ends the scan of a query that has all its rows.
var errEnough = errors.New("the limit has been reached")

// run is one execution of a query.
type run struct {
	*plan.Query
	Options
	cluster  *tables.Cluster
	memory   *budget
	readings []reading    // of each topic, before any seek
	joined   []*joinTable // for each source but the first
	groups   *groups      // nil without a grouping
	result   *result

	mu       sync.Mutex // guards findings and Warn
	findings map[*plan.Source]*findings
}

// Run writes a query's result. After an error, the output may have a part of it.
func Run(ctx context.Context, q *plan.Query, cluster *tables.Cluster, o Options, out Output) error {
	if err := check(q); err != nil {
		return err
	}
	r := &run{Query: q, Options: o, cluster: cluster, memory: &budget{limit: o.Memory, remedy: o.MemoryRemedy}}
	r.findings = map[*plan.Source]*findings{}
	r.result = newResult(q, r.memory, out)
	if q.Grouping != nil {
		r.groups = newGroups(q, r.memory)
	}
	err := r.run(ctx)
	if r.report(); errors.Is(err, errEnough) {
		return nil
	}
	return err
}

func (r *run) run(ctx context.Context) error {
	readings := make([]*reading, len(r.Sources))
	for i, s := range r.Sources {
		var err error
		if readings[i], err = r.locate(ctx, s); err != nil {
			return err
		}
	}
	if err := r.result.begin(); err != nil {
		return err
	}
	for i := 1; i < len(readings); i++ {
		table, err := r.load(ctx, readings[i])
		if err != nil {
			return err
		}
		r.joined = append(r.joined, table)
	}
	var err error
	switch {
	case len(readings) == 0:
		err = r.parallel(ctx, nil, 1, func(w *worker, _ int) error { return w.push() })
	case r.Syntax.Emit != nil:
		return r.follow(ctx, readings[0])
	default:
		err = r.rows(ctx, readings[0], (*worker).push)
	}
	if err == nil && r.groups != nil {
		err = r.parallel(ctx, nil, 1, func(w *worker, _ int) error { return r.groups.each(w, w.emitGroup) })
	}
	if err != nil {
		return err
	}
	return r.result.end(ctx)
}

// check rejects what only a continuous query can do.
func check(q *plan.Query) error {
	emit := q.Syntax.Emit
	if emit == nil {
		return nil
	}
	isStream := len(q.Sources) == 1 && q.Sources[0].Table.Read != tables.CurrentRows
	switch {
	case len(q.Sources) == 1 && !isStream:
		return syntax.Errorf(emit.Span, "SELECT … EMIT CHANGES follows a stream, but %s is a table", q.Sources[0].Table.Name).
			Try("start with CREATE TEMPORARY TABLE %s WITH ('read' = 'changes');", tables.QuoteTopic(q.Sources[0].Table.Name))
	case emit.IsFirst || !isStream || q.Grouping != nil || q.Order != nil || q.Syntax.IsDistinct:
		return syntax.Errorf(emit.Span, "a SELECT can only follow one filtered stream, with EMIT CHANGES").
			Try("remove EMIT for the result so far, or start a continuous query with CREATE TABLE name AS SELECT …")
	}
	return nil
}

// parallel calls do for each of n jobs, on several workers. s may be nil if they decode nothing.
func (r *run) parallel(ctx context.Context, s *plan.Source, n int, do func(w *worker, job int) error) error {
	workers, ctx := errgroup.WithContext(ctx)
	var next atomic.Int64
	for range min(r.Workers, n) {
		workers.Go(func() (err error) {
			defer tables.Survive(&err)
			w := r.newWorker(ctx, s)
			defer w.handInFindings()
			for job := int(next.Add(1)) - 1; job < n; job = int(next.Add(1)) - 1 {
				if err := do(w, job); err != nil {
					return err
				}
			}
			return w.groups.flush()
		})
	}
	return workers.Wait()
}

func (r *run) warn(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Warn(fmt.Sprintf(format, args...))
}
