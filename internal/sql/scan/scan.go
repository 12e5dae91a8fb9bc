// Package scan runs a query over the committed records that its topics have now. It is a Kafka client without a group.
//
// It walks the query's tree of operators. Workers read the partitions of a table in parallel, and each takes a row through the windows,
// joins and filters up to the next operator that needs all rows: the joined side of a join, a grouping or a sort. All that a query keeps
// counts against one limit, and nothing is spilled to disk.
package scan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/tree"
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

// OpenOutput is an Output whose rows may have more fields than the result has columns.
type OpenOutput interface {
	// IsOpen reports whether they may.
	IsOpen() bool
	// AddFields takes members of a JSON object for the next row, each after a comma.
	AddFields(members []byte)
}

// Progress counts offsets. It may be read while the query runs.
type Progress struct{ Read, Total atomic.Int64 }

// Options say with which resources a query runs.
type Options struct {
	Workers int
	Memory  int64
	// MemoryRemedy completes the error at that limit.
	MemoryRemedy string
	// Shared also limits that memory, and keeps tables for later queries. Snapshot makes the query's reads repeatable. Both may be nil.
	Shared   *Shared
	Snapshot *Snapshot
	// Pause is called by each worker after about a millisecond's work. It may be nil.
	Pause    func(context.Context) error
	Progress *Progress
	// Warn is not called concurrently. Note takes remarks on a result that is right, and may be nil.
	Warn, Note func(string)
}

// maxRowBytes limits a row of the result, which can repeat a large column many times.
const maxRowBytes = 16 << 20

// statement is what the run of a query shares with those of its subqueries.
type statement struct {
	kept   map[keptKey]*keptState // nil for a table that has to be scanned
	heldUp []string               // the topics whose open transactions it has waited for in vain
}

func (s *statement) release() {
	for _, state := range s.kept { // any order
		if state != nil {
			state.release()
		}
	}
	s.kept = nil
}

// run is one execution of a query.
type run struct {
	*plan.Query
	Options
	*statement
	root     tree.Node
	cluster  *tables.Cluster
	memory   *budget
	readings []reading // of each topic, before any seek
	located  map[*plan.Source]*reading
	joined   []*joinTable

	writing sync.Mutex // guards out and rests
	out     Output
	rests   *tables.RestWriter // nil until a row has a rest

	mu       sync.Mutex // guards findings, Warn, and the keys of DISTINCT
	findings map[*plan.Source]*findings
}

// Lower returns the operators of a one-off query.
func Lower(q *plan.Query) tree.Node {
	root := tree.Lower(q)
	tree.Prune(root, slices.Concat(q.Outputs[:len(q.Columns)], q.Rests))
	return root
}

// Run writes a query's result. After an error, the output may have a part of it.
func Run(ctx context.Context, q *plan.Query, cluster *tables.Cluster, o Options, out Output) error {
	r := &run{Query: q, Options: o, statement: &statement{kept: map[keptKey]*keptState{}}, root: Lower(q), cluster: cluster, out: out}
	r.memory = &budget{limit: o.Memory, remedy: o.MemoryRemedy, shared: o.Shared}
	defer r.memory.release()
	defer r.statement.release()
	if err := r.check(); err != nil {
		return err
	}
	return r.execute(ctx)
}

func (r *run) execute(ctx context.Context) error {
	if err := r.runSubqueries(ctx); err != nil {
		return err
	}
	r.findings, r.located = map[*plan.Source]*findings{}, map[*plan.Source]*reading{}
	defer r.report()
	for _, s := range r.Sources {
		var err error
		if r.located[s], err = r.locate(ctx, s); err != nil {
			return err
		}
	}
	if err := r.out.Begin(r.Columns, r.Settings.Zone); err != nil {
		return err
	}
	err := r.produce(ctx, r.root, true, r.write)
	if failure, isOfResult := errors.AsType[statementError](err); isOfResult {
		return failure.cause
	}
	return cmp.Or(err, r.checkFindings())
}

// Check returns the error with which Run would reject a query.
func Check(q *plan.Query, root tree.Node) error { return (&run{Query: q, root: root}).check() }

func (r *run) write(w *worker) (err error) {
	if w.values, err = expr.EvalAll(w.values[:0], r.Outputs[:len(r.Columns)], &w.env); err != nil {
		return err
	}
	for _, rest := range r.Rests {
		w.values = append(w.values, w.env.Row[rest.Slot])
	}
	if value.SizeOf(w.values) > maxRowBytes {
		return syntax.Errorf(r.Syntax.Items[0].Span, "a row of the result has more than %d MiB", maxRowBytes>>20).Try("select fewer columns")
	}
	r.writing.Lock()
	defer r.writing.Unlock()
	if err := r.addFields(w.values[len(r.Columns):]); err != nil {
		return err
	}
	return r.out.Row(w.values[:len(r.Columns)])
}

// addFields gives the output the rests of the next row.
func (r *run) addFields(rests []value.Value) error {
	if !slices.ContainsFunc(rests, func(v value.Value) bool { return !v.IsNull() }) {
		return nil
	}
	out, mayBeOpen := r.out.(OpenOutput)
	if r.rests == nil {
		r.rests = r.NewRestWriter(!mayBeOpen || !out.IsOpen())
	}
	members, err := r.rests.Members(rests)
	if len(members) > 0 {
		out.AddFields(members)
	}
	return err
}

// check rejects what only a continuous query can do.
func (r *run) check() error {
	emit := r.Syntax.Emit
	if emit == nil {
		return nil
	}
	isStream, needsAllRows := len(r.Sources) == 1 && r.Sources[0].Table.Read != tables.CurrentRows, r.Subqueries != nil
	tree.Walk(r.root, func(n tree.Node) {
		switch n := n.(type) {
		case *tree.Aggregate, *tree.Union, *tree.Join, *tree.Rank, *tree.Over, *tree.Match:
			needsAllRows = true
		case *tree.Sort:
			needsAllRows = needsAllRows || n.Keys != nil || n != r.root
		}
	})
	switch {
	case len(r.Sources) == 1 && !isStream:
		return syntax.Errorf(emit.Span, "SELECT … EMIT CHANGES follows a stream, but %s is a table", r.Sources[0].Table.Name).
			Try("start with CREATE TEMPORARY TABLE %s WITH ('read' = 'changes');", tables.QuoteTopic(r.Sources[0].Table.Name))
	case emit.IsFirst || !isStream || needsAllRows:
		return syntax.Errorf(emit.Span, "a SELECT can only follow one filtered stream, with EMIT CHANGES").
			Try("remove EMIT for the result so far, or start a continuous query with CREATE TABLE name AS SELECT …")
	}
	return nil
}

// parallel calls do for each of n jobs, on several workers. s may be nil if they decode nothing.
func (r *run) parallel(ctx context.Context, s *plan.Source, n int, do func(w *worker, job int) error) error {
	var next atomic.Int64
	work := func(ctx context.Context) (err error) {
		defer tables.Survive(&err)
		w := r.newWorker(ctx, s)
		defer w.handInFindings()
		for job := int(next.Add(1)) - 1; job < n; job = int(next.Add(1)) - 1 {
			if err := do(w, job); err != nil {
				return err
			}
		}
		return w.groups.flush()
	}
	if min(r.Workers, n) == 1 { // a new goroutine and its stack would cost more than a lookup
		return work(ctx)
	}
	workers, ctx := errgroup.WithContext(ctx)
	for range min(r.Workers, n) {
		workers.Go(func() error { return work(ctx) })
	}
	return workers.Wait()
}

func (r *run) warn(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Warn(fmt.Sprintf(format, args...))
}
