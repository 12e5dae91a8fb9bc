// Package continuous decides whether a query can run continuously, and how: in which steps, with which times, keys and state,
// and into which topic. It also completes and checks the configuration of a query's connector. It runs nothing, so commands can
// use it without the streams library; package connector builds the topology.
//
// It takes the statement's tree of operators, and adds what each needs to run for ever. What cannot is rejected by name. That has four
// stages, and each sees only the results of those before it: the Dataflow, its Timing, the Output, and the Storage.
package continuous

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/tree"
)

// Plan is a continuous query. It does not change.
type Plan struct {
	*Timing
	Create *syntax.Create

	// Changes is that of the results.
	Changes tree.Changes
	// RecordKey and RecordHeaders are the columns with those parts of a table's records, if a query that retracts keeps them.
	RecordKey, RecordHeaders *expr.Expr
	// RowKey identifies the rows of the first source if that is a table with a declared key.
	RowKey *Key
	Output Output

	Storage
	FirstVersion

	shadowsKey bool         // see shadowedColumn
	avroSchema string       // of the results, if the worker has designed one
	keySchema  int          // see keySchemaOption
	starSource *plan.Source // the first source with all its columns, if the query PassesValues
}

// Storage says what the rows in the query's topics and stores mean.
type Storage struct {
	layouts    []*Layout
	identities map[int]string
}

// Bind returns the plan of a statement. A mistake is a *syntax.Error.
func Bind(ctx context.Context, c *syntax.Create, script *plan.Script, catalog tables.Catalog) (*Plan, error) {
	q, err := plan.Bind(ctx, c.Select, script, catalog, time.Time{})
	if err != nil {
		return nil, err
	}
	dataflow := newDataflow(q)
	p, err := planStages(dataflow, c, script)
	mistake, isMistake := errors.AsType[*syntax.Error](err)
	if !isMistake || dataflow.corrected == nil {
		return p, err
	}
	if q, err = plan.Bind(ctx, c.Select, script, catalog, time.Time{}); err != nil {
		return nil, err
	}
	final := newDataflow(q)
	final.impliesWatermarks = true
	if _, err := planStages(final, c, script); err != nil || strings.Contains(mistake.Remedy, "WATERMARK") {
		return nil, mistake
	}
	return nil, syntax.Errorf(mistake.Span, "a window without a WATERMARK corrects its results, and %s", mistake.Message).
		Try("%s", dataflow.FinalRemedy())
}

func planStages(dataflow *Dataflow, c *syntax.Create, script *plan.Script) (_ *Plan, err error) {
	defer syntax.Catch(&err)
	dataflow.planOperators()
	timing := planTiming(dataflow)
	p := planResults(timing, c, script)
	if p.Version.Has(planversion.Batches) {
		p.planStorage()
	} else {
		p.planFirstVersion()
	}
	return p, nil
}

// planResults decides what the query writes, and adds the steps that only this needs.
func planResults(timing *Timing, c *syntax.Create, script *plan.Script) *Plan {
	p := &Plan{Timing: timing, Create: c, Storage: Storage{identities: map[int]string{}}}
	if s := p.tableOf(p.Root); s != nil && s.PrimaryKey != nil {
		p.RowKey = newKey(s, s.PrimaryKey)
	}
	p.findSink(script)
	declaration := script.DeclarationOf(c.Output.Text)
	p.shadowsKey = declaration == nil && p.shadowedColumn() != ""
	p.planRetractions()
	p.planOutput(declaration)
	p.checkKeptKey()
	if p.Changes == tree.Retracts {
		p.planTables()
		p.planOrdering()
	}
	p.Output.Expires = p.hasExpiringRows()
	p.checkExpiry()
	p.checkOrder()
	return p
}

// checkOrder rejects an ORDER BY that a reader would see to have no effect. The rows of a table have no order anyway.
func (p *Plan) checkOrder() {
	if order := p.Syntax.OrderBy; order != nil && !p.Output.IsUpdating {
		panic(syntax.Errorf(order[0].Expr.Span, "ORDER BY cannot sort a stream, because that has no end").
			Try("remove it, and sort when you read the output; or for a view of the first rows, add LIMIT 10"))
	}
}

// planStorage drops the columns that no result needs, and lays out the others.
func (p *Plan) planStorage() {
	results := slices.Concat(p.Outputs, p.Rests, p.Per, []*expr.Expr{p.RecordKey, p.RecordHeaders})
	for _, c := range p.Output.Key {
		results = append(results, c.Expr)
	}
	tree.Prune(p.Root, results)
	p.planSides()
	p.planLayouts()
}

// FollowsTable reports whether the output has the current rows of the first source, each from its latest record alone.
func (p *Plan) FollowsTable() bool {
	return p.Changes == tree.Upserts && p.Sources[0].Table.Read == tables.CurrentRows
}
