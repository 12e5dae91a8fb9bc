package apply

// This file turns .sql files into connectors. The packages of SQL are above this one, so the command supplies them.

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// SQL is what a plan needs to know of continuous queries.
type SQL interface {
	// Split returns the queries of a script. It asks no cluster.
	Split(script string) ([]Query, error)
	// Progress describes how far the rebuild of a query has come. It is empty if that is not known.
	Progress(ctx context.Context, query string) string
}

// Query is a statement that starts a continuous query.
type Query struct {
	Name   string
	Line   int
	Inputs []string // the topics, in any case of letters
	Output string
	Bind   Binder
}

// Reads reports whether a topic is one of the query's inputs.
func (q Query) Reads(topic string) bool {
	return slices.ContainsFunc(q.Inputs, func(input string) bool { return strings.EqualFold(input, topic) })
}

// Binder checks a query as "gregor sql" would after some changes. stored has the configs of all connectors, by name.
type Binder func(ctx context.Context, stored map[string]map[string]string, planned wire.Planned) (Bound, error)

// Bound is a query that has passed its Binder.
type Bound struct {
	Config   map[string]string // the options that the script sets
	Warnings []string
}

// LineError is a mistake in a script.
type LineError struct {
	Line int
	Err  error
}

func (e *LineError) Error() string { return e.Err.Error() }
func (e *LineError) Unwrap() error { return e.Err }

// script is a .sql file.
type script struct{ file, text string }

// lineEnds makes a statement the same whichever editor has saved it.
var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// placeOf returns the position of an error in a script.
func placeOf(err error, otherwise position) position {
	if mistake, hasLine := errors.AsType[*LineError](err); hasLine {
		return position{file: otherwise.file, line: mistake.Line}
	}
	return otherwise
}

// gatherConnectors returns those of all files.
func (p *planner) gatherConnectors() []connector {
	all, declared := slices.Clone(p.spec.Connectors), map[string]position{}
	for i, c := range all {
		declared[c.Name] = c.position
		if text, _ := c.Config[wire.QueryOption].resolve(); strings.EqualFold(c.Config[classKey].text, wire.QueryClass) {
			all[i].query = &Query{}
			if found, _ := p.SQL.Split(text); len(found) == 1 { // the worker reports the mistakes
				all[i].query = &Query{Inputs: found[0].Inputs, Output: found[0].Output}
			}
		}
	}
	for _, s := range p.spec.scripts {
		queries, err := p.SQL.Split(s.text)
		if err != nil {
			p.fail(placeOf(err, position{file: s.file, line: 1}), "%v", err)
		}
		for _, q := range queries {
			at := position{file: s.file, line: q.Line}
			if first, twice := declared[q.Name]; twice {
				p.fail(at, "connector %q is also at %s: remove one of them, or name this one with SET 'pipeline.name' = 'name';",
					q.Name, first.place())
				continue
			}
			declared[q.Name] = at
			all = append(all, connector{position: at, Name: q.Name, query: &q})
		}
	}
	return all
}

// scriptOptions are those that a script decides. A query keeps its others, as it does when "gregor sql" replaces it.
var scriptOptions = []string{wire.QueryOption, wire.QueryTablesOption, "data.loss.policy"}

// bind gives a query from a script its config, and returns its warnings.
func (p *planner) bind(want *connector, all map[string]liveConnector, planned wire.Planned) ([]string, error) {
	configs := map[string]map[string]string{}
	for name, c := range all {
		configs[name] = c.complete
	}
	bound, err := want.query.Bind(p.ctx, configs, planned)
	want.Config = settings{}
	for key, text := range bound.Config {
		want.Config[key] = value{position: want.position, text: text}
	}
	if have := all[want.Name]; have.isQuery() {
		for key, text := range have.Info.Config {
			if !slices.Contains(scriptOptions, key) {
				want.Config[key] = value{position: want.position, text: *text}
			}
		}
	}
	return bound.Warnings, err
}

var orReplace = regexp.MustCompile(`(?im)^(CREATE)\s+OR\s+REPLACE\b`)

// canonicalQuery ignores OR REPLACE, which makes no difference to the query that runs.
func canonicalQuery(key, text string) string {
	if key != wire.QueryOption {
		return text
	}
	return orReplace.ReplaceAllString(lineEnds.Replace(text), "$1")
}
