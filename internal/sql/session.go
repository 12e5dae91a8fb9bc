// Package sql runs the statements of Gregor's SQL against any Kafka cluster, for the command and for the console. DESIGN.md
// describes the packages below it.
package sql

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/flink"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Session runs the statements of one script or prompt, in order. It remembers their settings and declarations.
type Session struct {
	Cluster *tables.Cluster
	Options scan.Options
	Script  *plan.Script
	// Text is what the statements were parsed from. A continuous query is stored as its part of that.
	Text string
	// IsPrompt means that more statements can follow those of Text.
	IsPrompt bool
	// Registry is the URL of the schema registry, if that is known.
	Registry string

	settings   map[string]string     // as they were written
	declared   []*syntax.Declaration // each as it was written, with the exact name of its topic
	queries    *Queries              // nil without EnableQueries
	lossPolicy string                // empty unless the script sets it
	// lacksWorkers means that the list of queries could not be read, so that later SELECTs do not wait for it again.
	lacksWorkers bool
	// areWorkersLate means that the last attempt to read it has timed out, as just after a node's start.
	areWorkersLate bool
}

// NewSession returns a session without declarations.
func NewSession(cluster *tables.Cluster, options scan.Options) *Session {
	return &Session{Cluster: cluster, Options: options, Script: plan.NewScript(), settings: map[string]string{}}
}

// HasResult reports whether a statement writes rows.
func HasResult(statement syntax.Statement) bool {
	switch statement := statement.(type) {
	case *syntax.Declaration, *syntax.View, *syntax.Set, *syntax.Create, *syntax.StatementSet, *syntax.Forget:
		return false
	case *syntax.Control:
		return statement.Verb == "DESCRIBE"
	}
	return true
}

// Run runs a statement. A mistake in it, and a record that does not fit it, give a *syntax.Error.
func (s *Session) Run(ctx context.Context, statement syntax.Statement, out scan.Output) error {
	s.Options.Progress.Read.Store(0)
	s.Options.Progress.Total.Store(0)
	s.askSourcesFor(statement)
	switch statement := statement.(type) {
	case *syntax.Set:
		return s.set(statement.Option)
	case *syntax.Declaration:
		if statement.IsFlink() {
			return s.declareFlink(ctx, statement)
		}
		return s.declare(ctx, statement)
	case *syntax.Forget:
		return s.forget(statement)
	case *syntax.View:
		return s.addView(ctx, statement)
	case *syntax.Describe:
		return s.describe(ctx, statement.Table, out)
	case *syntax.Show:
		if !statement.IsQueries {
			return s.showTables(ctx, out)
		}
	case *syntax.Explain:
		if query, isSelect := statement.Statement.(*syntax.Select); isSelect {
			return s.explain(ctx, query, out)
		}
	case *syntax.Select:
		return s.query(ctx, statement, s.Cluster, out)
	}
	return s.runContinuous(ctx, statement, out)
}

func (s *Session) query(ctx context.Context, statement *syntax.Select, catalog tables.Catalog, out scan.Output) error {
	q, err := s.bindIn(ctx, statement, catalog)
	if err != nil {
		return err
	}
	if out, hasFixedScales := out.(scaledOutput); hasFixedScales {
		out.SetScales(q.ScaledColumns())
	}
	if out, showsGroups := out.(GroupedOutput); showsGroups {
		out.SetGroups(q.GroupColumns())
	}
	s.awaitWriters(ctx, q)
	return scan.Run(ctx, q, s.Cluster, s.Options, out)
}

// GroupedOutput is a scan.Output that tells the columns of GROUP BY from the others. It gets their positions before Begin.
type GroupedOutput interface{ SetGroups(columns []int) }

// scaledOutput is a scan.Output whose decimals have one scale in each column.
type scaledOutput interface{ SetScales(columns []value.Field) }

func (s *Session) set(o syntax.Option) (err error) {
	if o.Key == continuous.LossOption { // an option of the connector, and no part of its SQL
		defer syntax.Catch(&err)
		s.lossPolicy = tables.Choose(o, continuous.Fail, continuous.Continue)
		return nil
	}
	if err = s.Script.Set(o); err == nil && !flink.IsTuning(o) {
		s.settings[o.Key] = o.Value
	}
	return err
}

// Bind returns the plan of a query, and gives its warnings.
func (s *Session) Bind(ctx context.Context, statement *syntax.Select) (*plan.Query, error) {
	return s.bindIn(ctx, statement, s.Cluster)
}

func (s *Session) bindIn(ctx context.Context, statement *syntax.Select, known tables.Catalog) (*plan.Query, error) {
	const maxGuesses = 10 // each takes new samples
	catalog := tables.Guessing{Catalog: known}
	q, err := plan.Bind(ctx, statement, s.Script, catalog, time.Now())
	for len(catalog.Guesses) < maxGuesses {
		mistake, isMistake := errors.AsType[*syntax.Error](err)
		if !isMistake || mistake.Guess == nil {
			break
		}
		catalog.Guesses = append(catalog.Guesses, mistake.Guess)
		q, err = plan.Bind(ctx, statement, s.Script, catalog, time.Now())
	}
	for _, guess := range catalog.Guesses { // also before an error, which may name the type
		s.Options.Warn(guess.Warning)
	}
	if err != nil {
		return nil, err
	}
	for _, warning := range q.Warnings {
		s.Options.Warn(warning)
	}
	return q, nil
}

// declare checks a declaration at once, so that one with a misspelt topic is not ignored. Only an output need not exist yet.
func (s *Session) declare(ctx context.Context, d *syntax.Declaration) error {
	var catalog tables.Catalog = s.Cluster
	topic, err := s.Cluster.Topic(ctx, d.Table)
	_, isMissing := errors.AsType[*syntax.Error](err)
	if isMissing {
		var coming *tables.Table // a source or a planned change may create it
		if coming, err = s.Cluster.Table(ctx, d.Table); err == nil {
			topic.Name, isMissing = coming.Name, false
		}
	}
	isOutput := isMissing && s.isWrittenLater(d)
	switch {
	case err == nil:
		d.Table.Text = topic.Name
	case isOutput || isMissing && s.IsPrompt:
		catalog = tables.Frozen{tables.Describing(d.Table.Text, nil, value.Of(value.String))}
	default:
		return err
	}
	if isMissing && !isOutput && s.Options.Note != nil {
		s.Options.Note(fmt.Sprintf("the topic %s does not exist, so the declaration is only for a query that creates it", d.Table.Text))
	}
	trial := &plan.Script{Settings: s.Script.Settings, Declarations: maps.Clone(s.Script.Declarations)}
	trial.Declare(d)
	if _, _, err := plan.Describe(ctx, d.Table, trial, catalog); err != nil && !s.hasKeyOfResults(d) {
		return err
	}
	s.Script.Declare(d)
	s.declared = append(s.declared, d)
	return nil
}

// addView checks a view at once, so that a mistake shows where it is.
func (s *Session) addView(ctx context.Context, v *syntax.View) error {
	if earlier, _ := syntax.FindView(s.Script.Views, v.Name); earlier != nil && v.IfNotExists {
		return nil
	}
	trial := *s.Script
	trial.Views = append(slices.Clip(trial.Views), v)
	if _, _, err := plan.Describe(ctx, v.Name, &trial, s.Cluster); err != nil {
		return err
	}
	s.Script.Views = trial.Views
	return nil
}

// hasKeyOfResults reports whether a declaration has only a key, whose columns a later query brings and checks.
func (s *Session) hasKeyOfResults(d *syntax.Declaration) bool {
	return d.Key != nil && d.Columns == nil && d.Options == nil && s.isWrittenLater(d)
}

// isWrittenLater reports whether a later statement of the script has a declaration's topic as its output.
func (s *Session) isWrittenLater(d *syntax.Declaration) bool {
	later, _ := syntax.ParseFrom(s.Text, min(d.End, len(s.Text))) // it has been parsed before
	return slices.ContainsFunc(later, func(statement syntax.Statement) bool {
		if explain, isExplain := statement.(*syntax.Explain); isExplain {
			statement = explain.Statement
		}
		create, isCreate := statement.(*syntax.Create)
		return isCreate && create.Output.Text == d.Table.Text
	})
}

// WriteTexts writes a result whose columns are all text.
func WriteTexts(out scan.Output, header []string, lines [][]string) error {
	columns := make([]value.Field, len(header))
	for i, name := range header {
		columns[i] = value.Field{Name: name, Type: value.Of(value.String)}
	}
	err := out.Begin(columns, time.UTC)
	row := make([]value.Value, len(header))
	for i := 0; i < len(lines) && err == nil; i++ {
		for j, text := range lines[i] {
			row[j] = value.NewString(text)
		}
		err = out.Row(row)
	}
	return err
}

func (s *Session) showTables(ctx context.Context, out scan.Output) error {
	names, err := Topics(ctx, s.Cluster)
	if err != nil {
		return err
	}
	return WriteTexts(out, []string{"name"}, slices.Collect(slices.Chunk(names, 1)))
}

// Topics returns the names that SHOW TABLES lists.
func Topics(ctx context.Context, cluster *tables.Cluster) (names []string, _ error) {
	topics, err := cluster.Admin().Topics(ctx)
	for _, t := range slices.DeleteFunc(topics, isInternal) {
		names = append(names, t.Name)
	}
	return names, err
}

func isInternal(t admin.Topic) bool {
	query, _ := wire.QueryApplicationOf(t.Name)
	return t.Internal || strings.HasPrefix(t.Name, "_") || query != ""
}

func (s *Session) describe(ctx context.Context, name syntax.Name, out scan.Output) error {
	t, columns, err := plan.Describe(ctx, name, s.Script, s.Cluster)
	if err != nil {
		return err
	}
	for _, caveat := range t.Caveats {
		s.Options.Warn(caveat)
	}
	var lines [][]string
	for _, c := range columns {
		lines = append(lines, []string{c.Name, c.Type, c.Note})
	}
	return WriteTexts(out, []string{"name", "type", "note"}, lines)
}

func (s *Session) explain(ctx context.Context, statement *syntax.Select, out scan.Output) error {
	q, err := s.Bind(ctx, statement)
	if err != nil {
		return err
	}
	return Explain(q, out)
}

// Explain writes the steps of a plan.
func Explain(q *plan.Query, out scan.Output) error {
	steps, err := stepsOf(q)
	if err != nil {
		return err
	}
	return writeSteps(out, steps)
}

// stepsOf begins with those of the queries in expressions.
func stepsOf(q *plan.Query) (steps []tree.Step, err error) {
	for i, inner := range q.Subqueries {
		steps = append(steps, tree.Step{Name: "subquery", Detail: strconv.Itoa(i + 1)})
		own, _ := stepsOf(inner.Query) // it has no EMIT
		for _, step := range own {
			steps = append(steps, tree.Step{Name: "  " + step.Name, Detail: step.Detail})
		}
	}
	root := scan.Lower(q)
	return append(steps, tree.Steps(q, root, func(n tree.Node) []tree.Step {
		if read, isScan := n.(*tree.Scan); isScan {
			if seeks := scan.SeeksOf(q, read.Source).String(); seeks != "" {
				return []tree.Step{{Name: "seek", Detail: seeks}}
			}
		}
		return nil
	})...), scan.Check(q, root)
}

func writeSteps(out scan.Output, steps []tree.Step) error {
	var lines [][]string
	for _, step := range steps {
		lines = append(lines, []string{step.Name, step.Detail})
	}
	return WriteTexts(out, []string{"step", "detail"}, lines)
}
