package connector

// Each step counts the rows that it passes on. Its rows in are those that the steps before it have passed on, so a row costs one
// plain increment for each step. A task adds its counts to the shared ones once per turn.

import (
	"reflect"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/tree"
)

// stepRows counts the rows of one step, in all of a worker's tasks.
type stepRows struct {
	node   tree.Node
	name   string
	inputs []*stepRows // several after a union; for a join, those of its left side
	out    atomic.Int64
}

// rowCounts has the counted steps of a query. Only their counts change once the topology is built.
type rowCounts struct {
	steps []*stepRows // in the order of EXPLAIN
	last  []*stepRows // those whose rows are the results
	// fed has, for each node whose inputs are being added, the steps that end each of these inputs so far.
	fed [][][]*stepRows
}

// feed adds the operators of a tree to the topology, and next after them.
func (q *query) feed(n tree.Node, next consumer) {
	c := &q.tally.rows
	step := c.stepOf(q, n)
	if step != nil {
		next = step.counting(next)
	}
	c.fed = append(c.fed, nil)
	q.addOperators(n, next)
	inputs := c.fed[len(c.fed)-1]
	c.fed = c.fed[:len(c.fed)-1]
	ends := slices.Concat(inputs...)
	if step != nil {
		if _, isJoin := n.(*tree.Join); isJoin {
			ends = inputs[0]
		}
		step.inputs, ends = ends, []*stepRows{step}
		c.add(step)
	}
	if len(c.fed) == 0 {
		c.last = ends
	} else {
		c.fed[len(c.fed)-1] = append(c.fed[len(c.fed)-1], ends)
	}
}

// stepOf returns nil for a node that passes on each row once.
func (c *rowCounts) stepOf(q *query, n tree.Node) *stepRows {
	if i := slices.IndexFunc(c.steps, func(s *stepRows) bool { return s.node == n }); i >= 0 {
		return c.steps[i]
	}
	if name := q.stepName(n); name != "" {
		return &stepRows{node: n, name: name}
	}
	return nil
}

// add numbers the further readers of a topic.
func (c *rowCounts) add(step *stepRows) {
	if slices.Contains(c.steps, step) {
		return
	}
	isTaken := func(other *stepRows) bool { return other.name == step.name }
	for name, n := step.name, 2; slices.ContainsFunc(c.steps, isTaken); n++ {
		step.name = name + " (" + strconv.Itoa(n) + ")"
	}
	c.steps = append(c.steps, step)
}

// stepName has no part of the statement, since users who may not read that can see the status.
func (q *query) stepName(n tree.Node) string {
	if o := q.OperatorOf(n); o != nil {
		return o.Step
	}
	switch n := n.(type) {
	case *tree.Scan:
		return "read " + n.Source.Table.Name
	case *tree.Filter:
		return q.numberedStep("filter", n)
	case *tree.Unnest:
		return q.numberedStep("unnest", n)
	case *tree.Window:
		if !q.IsSliced(n) {
			return q.numberedStep("window", n)
		}
	case *tree.Join:
		if l := q.LookupOf(n); l != nil {
			return continuous.LookupStep(slices.Index(q.Lookups, l))
		}
		return continuous.JoinStep
	case *tree.Aggregate:
		return q.GroupOf(n).Step
	}
	return ""
}

// numberedStep says which of EXPLAIN's lines of its kind a node is.
func (q *query) numberedStep(kind string, n tree.Node) string {
	var alike []tree.Node
	tree.Walk(q.Root, func(other tree.Node) {
		if reflect.TypeOf(other) == reflect.TypeOf(n) {
			alike = append(alike, other)
		}
	})
	return kind + "-" + strconv.Itoa(slices.Index(alike, n)+1)
}

// taskRows fills a cache line, so that tasks do not slow each other down.
type taskRows struct {
	unpublished int64
	_           [56]byte
}

// counting leaves out deletions and retractions: a filter passes on a deletion for each changing row that it rejects.
func (s *stepRows) counting(next consumer) consumer {
	return func(in *segment) stage {
		rest := next(in)
		return func(f *flow) (take, error) {
			after, err := rest(f)
			rows := &taskRows{}
			publish := func() {
				if rows.unpublished > 0 {
					s.out.Add(rows.unpublished)
					rows.unpublished = 0
				}
			}
			f.task.OnTurn(func(func() bool) error {
				publish()
				return nil
			})
			f.c.onClose = chain(f.c.onClose, publish)
			return func() error {
				if f.weight > 0 && !f.row.isGone() {
					rows.unpublished += f.weight
				}
				return after()
			}, err
		}
	}
}

func rowsOut(steps []*stepRows) (sum int64) {
	for _, s := range steps {
		sum += s.out.Load()
	}
	return sum
}

// addSteps lists the counted steps. A usageWatch adds their state.
func (r *report) addSteps() {
	c := &r.tally.rows
	for _, s := range c.steps {
		out := s.out.Load()
		rows := &host.StepRows{In: out, Out: out}
		if s.inputs != nil {
			rows.In = rowsOut(s.inputs)
		}
		r.QueryStatus.Steps = append(r.QueryStatus.Steps, host.QueryStep{Step: s.name, Rows: rows, IsStateless: true})
	}
	if r.Silence > 0 && c.last != nil {
		rows := &host.StepRows{In: rowsOut(c.last), Out: r.Written}
		r.QueryStatus.Steps = append(r.QueryStatus.Steps, host.QueryStep{Step: continuous.SilenceStep, Rows: rows})
	}
}
