package scan

import (
	"context"
	"time"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// runSubqueries runs the queries in expressions. They share the end offsets with the outer one, so that a topic's own maximum is in it.
func (r *run) runSubqueries(ctx context.Context) error {
	for _, s := range r.Subqueries {
		before := r.memory.used.Load()
		out := &subqueryOutput{of: s, memory: r.memory, env: r.newWorker(ctx, nil).env}
		inner := &run{Query: s.Query, Options: r.Options, statement: r.statement, root: Lower(s.Query), cluster: r.cluster,
			memory: r.memory, readings: r.readings, out: out}
		if err := inner.execute(ctx); err != nil {
			return err
		}
		s.SetEmptyGroup(&out.env)
		r.readings = inner.readings
		r.memory.used.Store(before + out.kept) // its groups and tables are gone
	}
	return nil
}

// subqueryOutput is the Output of a query in an expression.
type subqueryOutput struct {
	of     *plan.Subquery
	memory *budget
	env    expr.Env
	kept   int64
}

func (*subqueryOutput) Begin([]value.Field, *time.Location) error { return nil }
func (*subqueryOutput) Flush() error                              { return nil }

func (o *subqueryOutput) Row(row []value.Value) error {
	o.env.Row = row
	for _, result := range o.of.Results {
		o.env.NextRow()
		grown, err := result.Add(&o.env)
		if err != nil {
			return statementError{err}
		}
		if o.kept += int64(grown); grown > 0 {
			if err := o.memory.take(grown, "the result of a subquery"); err != nil {
				return err
			}
		}
	}
	return nil
}

// statementError is no fault of the record that is being read, so the script cannot tolerate it. Only execute unwraps it.
type statementError struct{ cause error }

func (e statementError) Error() string { return e.cause.Error() }
