package sql

// "gregor apply" takes the scripts of "gregor sql", but orders their queries by what they read, and checks each before it creates any.
// So a script is split first, without a cluster. Each query keeps a session in the state that the script has reached before it.

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/apply"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// Deployment implements apply.SQL.
type Deployment struct {
	Cluster  tables.Cluster
	Registry string // as in Session
	Connect  func(ctx context.Context, method, path string, body, into any) error
}

// Split implements apply.SQL.
func (d Deployment) Split(script string) ([]apply.Query, error) {
	s := NewSession(nil, scan.Options{})
	s.Text, s.Registry = script, d.Registry
	queries, err := d.split(s)
	return queries, withLine(err, script)
}

func (d Deployment) split(s *Session) (queries []apply.Query, _ error) {
	statements, err := syntax.Parse(s.Text)
	if err != nil {
		return nil, err
	}
	var declarations []*syntax.Declaration
	isUsed := map[*syntax.Declaration]bool{}
	add := func(c *syntax.Create, name string) {
		q := apply.Query{Name: name, Output: s.Script.TopicOf(c.Output).Text}
		q.Line, _ = c.Position(s.Text)
		for _, input := range syntax.Tables(c.Select, s.Script.Views) {
			q.Inputs = append(q.Inputs, s.Script.TopicOf(input).Text)
		}
		var own []*syntax.Declaration
		for _, declared := range declarations {
			if q.Reads(declared.Table.Text) || strings.EqualFold(declared.Table.Text, q.Output) {
				own, isUsed[declared] = append(own, declared), true
			}
		}
		q.Bind = d.binder(s.fork(), own, c, name, q.Inputs)
		queries = append(queries, q)
	}
	for _, statement := range statements {
		switch statement := statement.(type) {
		case *syntax.Set:
			err = s.set(statement.Option)
		case *syntax.Forget:
			err = s.forget(statement)
		case *syntax.View:
			if earlier, _ := syntax.FindView(s.Script.Views, statement.Name); earlier == nil || !statement.IfNotExists {
				s.Script.Views = append(s.Script.Views, statement)
			}
		case *syntax.Declaration:
			if statement.IsFlink() {
				_, err = s.Script.AddFlinkTable(statement)
			} else {
				declarations = append(declarations, statement)
			}
		case *syntax.Create:
			add(statement, cmp.Or(s.Script.Settings.Name, statement.Output.Text))
			s.Script.Settings.Name = ""
		case *syntax.StatementSet:
			for i, name := range s.namesOf(statement) {
				add(statement.Inserts[i], name)
			}
			s.Script.Settings.Name = ""
		default:
			err = syntax.Errorf(statement.At(), "the statement does not define a query").Try(`remove it, and run it with "gregor sql"`)
		}
		if err != nil {
			return nil, err
		}
	}
	for _, declared := range declarations {
		if !isUsed[declared] {
			return nil, syntax.Errorf(declared.Table.Span, "no later query of the file reads %s, or writes to it", declared.Table.Text).
				Try("put the declaration before its query, or remove it")
		}
	}
	return queries, nil
}

// fork returns a session that later statements do not change.
func (s *Session) fork() *Session {
	forked, script := *s, *s.Script
	script.Declarations = maps.Clone(script.Declarations)
	script.Views, script.FlinkTables = slices.Clip(script.Views), slices.Clip(script.FlinkTables)
	forked.Script, forked.settings, forked.declared = &script, maps.Clone(s.settings), slices.Clip(s.declared)
	return &forked
}

func (d Deployment) binder(
	before *Session, declarations []*syntax.Declaration, c *syntax.Create, name string, inputs []string,
) apply.Binder {
	return func(ctx context.Context, stored map[string]map[string]string, planned wire.Planned) (apply.Bound, error) {
		s := before.fork()
		s.Cluster = new(d.Cluster)
		s.EnableQueries(Queries{Connect: d.Connect, Replaces: true})
		s.Cluster.Planned, s.Cluster.Example = continuous.PlannedTopics(ctx, planned), s.examples(planned)
		_, _ = s.Cluster.Admin().FreshTopics(ctx, inputs...) // after a run, the client may still remember that one was missing
		all := map[string]storedQuery{}
		for other, config := range stored {
			all[other] = storedQuery{Info: connectorInfo{config}, Status: connectorStatus{IsQuery: config[wire.QueryOutputOption] != ""}}
		}
		p, err := s.checkDeclared(ctx, declarations, c, name, all)
		if err != nil {
			return apply.Bound{}, withLine(err, s.Text)
		}
		return apply.Bound{Config: s.configOf(c, p, storedQuery{}), Warnings: p.Warnings}, nil
	}
}

// checkDeclared is Session.check, after the checks that Split has put off.
func (s *Session) checkDeclared(
	ctx context.Context, declarations []*syntax.Declaration, c *syntax.Create, name string, all map[string]storedQuery,
) (*continuous.Plan, error) {
	for _, t := range s.Script.FlinkTables {
		if err := s.checkAddresses(ctx, t); err != nil {
			return nil, err
		}
	}
	for _, d := range declarations {
		if err := s.declare(ctx, d); err != nil {
			return nil, err
		}
	}
	return s.check(ctx, c, name, all)
}

func withLine(err error, script string) error {
	mistake, isMistake := errors.AsType[*syntax.Error](err)
	if !isMistake {
		return err
	}
	line, _ := mistake.Position(script)
	return &apply.LineError{Line: line, Err: err}
}

// Progress implements apply.SQL.
func (d Deployment) Progress(ctx context.Context, query string) string {
	var status connectorStatus
	_ = d.Connect(ctx, http.MethodGet, queryPath(query)+"/status", nil, &status) // there is then nothing to show
	var sum *host.RebuildStatus
	for _, t := range status.Tasks {
		sum = host.AddRebuild(sum, t.Query.Rebuild)
	}
	return sum.String()
}

// examples returns a value for tables.Cluster.Example. Without workers, or the permission to ask them, a topic just has no columns.
func (s *Session) examples(planned wire.Planned) func(context.Context, string) wire.Example {
	return func(ctx context.Context, topic string) (example wire.Example) {
		_ = s.queries.Connect(ctx, http.MethodPut, wire.QueryExamplePath, wire.ExampleRequest{Topic: topic, Planned: planned}, &example)
		return example
	}
}

// askSourcesFor lets a statement use the columns of captured tables that have no rows, unless it only reads.
func (s *Session) askSourcesFor(statement syntax.Statement) {
	if s.queries == nil {
		return
	}
	if explain, isExplain := statement.(*syntax.Explain); isExplain {
		statement = explain.Statement
	}
	if s.Cluster.Example = nil; !HasResult(statement) {
		s.Cluster.Example = s.examples(wire.Planned{})
	}
}
