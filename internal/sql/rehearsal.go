package sql

// The console shows what a script would change before a button runs it. A rehearsal gives each new query the checks of a real run, and
// lets later statements see the outputs of earlier ones.

import (
	"context"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// Start is the verb of a change that creates or replaces a query. The others are those of syntax.Control.
const Start = "START"

// Change is what a statement would do to one continuous query.
type Change struct {
	Verb, Name string

	// The fields below are for Start.
	Create *syntax.Create
	Plan   *continuous.Plan
	Script *plan.Script // as it is at the statement
	// HasOwnName means that the name comes from the script, and Exists that a query or a connector has it already.
	HasOwnName, Exists bool
	// HasInputs means that the inputs exist, and that no earlier query of the script writes them.
	HasInputs bool

	session *Session
	catalog tables.Catalog
}

// IsChange reports whether a statement starts a continuous query, or changes one.
func IsChange(statement syntax.Statement) bool {
	switch statement.(type) {
	case *syntax.Create, *syntax.StatementSet, *syntax.Control:
		return !HasResult(statement)
	}
	return false
}

// Rehearse runs a statement without a result, but changes no query. It takes the changes of the earlier statements, and appends its own.
// The session needs EnableQueries, and cannot run changes afterwards.
func (s *Session) Rehearse(ctx context.Context, statement syntax.Statement, changes []Change) ([]Change, error) {
	s.askSourcesFor(statement)
	switch statement := statement.(type) {
	case *syntax.Control:
		return append(changes, Change{Verb: statement.Verb, Name: statement.Query.Text}), nil
	case *syntax.Create:
		return s.rehearseCreation(ctx, statement, s.nameOf(statement), s.Script.Settings.Name != "", changes)
	case *syntax.StatementSet:
		return s.rehearseSet(ctx, statement, changes)
	}
	return changes, s.Run(ctx, statement, nil)
}

func (s *Session) rehearseSet(ctx context.Context, set *syntax.StatementSet, changes []Change) ([]Change, error) {
	names := s.namesOf(set)
	all, err := s.storedAfter(ctx, changes)
	if err == nil {
		err = s.checkLeftOvers(set, names, all)
	}
	for i := 0; i < len(names) && err == nil; i++ {
		changes, err = s.rehearseCreation(ctx, set.Inserts[i], names[i], true, changes)
	}
	return changes, err
}

// storedAfter returns the stored connectors that some changes do not drop.
func (s *Session) storedAfter(ctx context.Context, changes []Change) (map[string]storedQuery, error) {
	all, err := s.storedConnectors(ctx)
	maps.DeleteFunc(all, func(name string, _ storedQuery) bool {
		return slices.ContainsFunc(changes, func(c Change) bool { return c.Verb == "DROP" && c.Name == name })
	})
	return all, err
}

func (s *Session) rehearseCreation(ctx context.Context, c *syntax.Create, name string, isOwn bool, changes []Change) ([]Change, error) {
	if isStarted(name, changes) && !c.Replaces {
		return nil, syntax.Errorf(c.Output.Span, "the script starts two queries named %s", name).
			Try("give this one a name of its own: before it, write SET '%s' = 'name';", plan.NameSetting)
	}
	all, err := s.storedAfter(ctx, changes)
	if err != nil {
		return nil, err
	}
	p, err := s.check(ctx, c, name, all)
	if err != nil {
		return nil, err
	}
	for _, warning := range p.Warnings {
		s.Options.Warn(warning)
	}
	earlier, exists := all[name]
	change := Change{Verb: Start, Name: name, Create: c, Plan: p, HasOwnName: isOwn, Exists: exists, HasInputs: s.hasInputs(ctx, p)}
	change.session = s.fork()
	change.Script = change.session.Script
	change.catalog = withFrozen(s.Cluster, host.ServingGeneration(earlier.Info.Config), s.Script.Version)
	s.Script.Settings.Name = ""
	s.expectOutput(p)
	return append(changes, change), nil
}

// isStarted reports whether some changes leave a new query with a name.
func isStarted(name string, changes []Change) (started bool) {
	for _, c := range changes {
		if c.Name == name {
			started = c.Verb == Start || started && c.Verb != "DROP"
		}
	}
	return started
}

func (s *Session) hasInputs(ctx context.Context, p *continuous.Plan) bool {
	return !slices.ContainsFunc(p.Inputs(), func(input string) bool {
		if _, isPlanned := s.Cluster.Planned[input]; isPlanned {
			return true
		}
		_, err := s.Cluster.Topic(ctx, syntax.Name{Text: input})
		return err != nil
	})
}

// expectOutput lets later statements read what a query will write.
func (s *Session) expectOutput(p *continuous.Plan) {
	t := p.Table()
	if earlier := s.Cluster.Planned[p.Output.Topic].Table; earlier != nil {
		t.Extend(earlier)
	}
	if s.Cluster.Planned == nil {
		s.Cluster.Planned = map[string]tables.PlannedTopic{}
	}
	s.Cluster.Planned[p.Output.Topic] = p.PlannedOutput(t)
}

// Preview runs the SELECT of a change that HasInputs once, on the existing records. A replacement reads them with its stored columns.
func (c Change) Preview(ctx context.Context, out scan.Output) error {
	once := *c.Create.Select
	once.Emit = nil
	return c.session.query(ctx, &once, c.catalog, out)
}
