package pgwire

// This file gives the SELECTs on topics to the engine.

import (
	"context"
	"errors"
	"maps"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/gregorhq/gregor/internal/sql"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/pgvalue"
	"github.com/gregorhq/gregor/internal/sql/pgwire/catalog"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// query parses the rest of the statement.
func (p *parser) query() *statement {
	s, explains, tokens := p.session, p.accept("explain"), p.takeRest()
	if !explains && catalog.Owns(tokens) {
		return s.catalogQuery(tokens, p.types)
	}
	text, start := p.text[:tokens[len(tokens)-1].End], tokens[0].Start
	st := &statement{parameters: p.types, tag: "SELECT"}
	st.describe = func(ctx context.Context) error {
		j, err := s.newJob(ctx, st.parameters, nil)
		if err != nil {
			return err
		}
		j.Options.Warn, j.Options.Note = func(string) {}, nil // the run repeats them
		var q *plan.Query
		err = j.WithRecentSamples(nil, false, func() (err error) {
			q, err = j.bind(ctx, text, start)
			return err
		})
		if err != nil {
			return err
		}
		j.completeTypes(st.parameters)
		if st.columns = columnsOf(q.Columns); explains {
			st.columns = textColumns("step", "detail")
		}
		return nil
	}
	st.open = func(ctx context.Context, values []value.Value) (*result, error) {
		j, err := s.newJob(ctx, st.parameters, values)
		if err != nil {
			return nil, err
		}
		j.Options.Snapshot, j.waits = s.transaction.read(), s.settings.get(plan.UpstreamSetting) == "on"
		r := startQuery(s.lifetime, s.server.Memory, func(ctx context.Context, out scan.Output) error {
			return j.WithRecentSamples(out, !explains, func() error {
				q, err := j.bind(ctx, text, start)
				if err != nil {
					return err
				} else if explains {
					return sql.Explain(q, out)
				}
				return j.run(ctx, q, out)
			})
		})
		r.checkAccess = j.checkAccess
		return r, nil
	}
	return st
}

// job is one statement in the engine. It shares nothing with its session that could change while it runs.
type job struct {
	*sql.Session
	reader Reader
	waits  bool // for the queries that write its topics

	feeds map[string]sql.Feed      // of the topics that it has named
	read  atomic.Pointer[[]string] // the topics of its plan
}

// newJob takes nil for the values if the statement will only be described.
func (s *session) newJob(ctx context.Context, types []pgvalue.OID, values []value.Value) (*job, error) {
	cluster, err := s.Reader.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	workers := min(s.server.cores, 4)
	j := &job{reader: s.Reader, feeds: map[string]sql.Feed{}}
	j.Session = sql.NewSession(cluster, scan.Options{Workers: workers, Pause: s.server.pacer(workers), Progress: new(scan.Progress),
		Shared: s.server.Memory, Memory: min(maxQueryMemory, s.server.Memory.Limit()/2),
		MemoryRemedy: "filter the rows, or use the command gregor sql, where --memory sets the limit",
		Warn:         func(text string) { s.notify("WARNING", "01000", text) },
		Note:         func(text string) { s.notify("NOTICE", "00000", text) }})
	cluster.Recent, cluster.Expected, cluster.ViewColumns = s.server.recent, j.expected, j.viewColumns
	cluster.Stamp, cluster.KeepsResultTypes = j.stamp, true
	script := j.Script
	script.Declarations, script.Settings.Zone = s.declared.Declarations, s.settings.zone
	script.Settings.SkipsMisfits = s.settings.get(plan.ToleranceSetting) == "all"
	script.Postgres = &expr.Postgres{User: s.User, Version: s.settings.get("server_version"),
		Began: s.transaction.began, SearchesPublic: s.settings.searchesPublic(),
		Parameters: make([]expr.Parameter, len(types)), HasValues: len(values) == len(types)}
	for i, oid := range types {
		t, isKnown := pgvalue.TypeOf(oid)
		if !isKnown && oid != 0 {
			return nil, failf(syntax.FeatureNotSupported, "the parameter $%d has the type with the OID %d, which Gregor lacks", i+1, oid).
				Try("send it as text")
		}
		if script.Postgres.Parameters[i].Type = t; values != nil {
			script.Postgres.Parameters[i].Value = values[i]
		}
	}
	return j, nil
}

// bind parses the statement anew, since a prepared one keeps only its text.
func (j *job) bind(ctx context.Context, text string, start int) (*plan.Query, error) {
	query, err := syntax.ParsePostgres(text, start)
	if err != nil {
		return nil, withCode(err, syntax.SyntaxError)
	} else if query.Emit != nil {
		return nil, syntax.Errorf(query.Emit.Span, "with EMIT, the result has no end").
			Try("follow a topic with gregor sql").WithCode(syntax.FeatureNotSupported)
	}
	return j.Bind(ctx, query)
}

// completeTypes gives each open parameter the type of its context, or else text.
func (j *job) completeTypes(types []pgvalue.OID) {
	for i, parameter := range j.Script.Postgres.Parameters {
		if types[i] == 0 && parameter.Type.Kind == value.Null {
			types[i] = pgtype.TextOID
		} else if types[i] == 0 {
			types[i] = pgvalue.OIDOf(parameter.Type)
		}
	}
}

func (j *job) run(ctx context.Context, q *plan.Query, out scan.Output) error {
	if err := j.checkFeeds(ctx, q); err != nil {
		return err
	}
	err := scan.Run(ctx, q, j.Cluster, j.Options, out)
	if errors.Is(err, errUnread) {
		return errUnread
	}
	return withCode(err, syntax.DataException)
}

// seesDeclaration reports whether the statement is a CREATE TEMPORARY TABLE that only tells how to read a topic. Many remedies are one.
func (p *parser) seesDeclaration() bool {
	if !p.sees("create", "temporary", "table") {
		return false
	}
	parsed, _ := syntax.Parse(p.text[p.next().Start:p.tokens[len(p.tokens)-1].End]) // PostgreSQL's own forms would write
	if len(parsed) != 1 {
		return false
	}
	d, isDeclaration := parsed[0].(*syntax.Declaration)
	return isDeclaration && !d.IsFlink()
}

func (p *parser) declaration() *statement {
	const bytesPerByte = 20 // of its tree
	s, tokens := p.session, p.takeRest()
	text, start := p.text[:tokens[len(tokens)-1].End], tokens[0].Start
	return &statement{run: func(ctx context.Context, _ *portal) (string, error) {
		j, err := s.newJob(ctx, nil, nil)
		if err != nil {
			return "", err
		}
		j.Text, j.Script.Declarations, j.Script.Postgres = text, maps.Clone(j.Script.Declarations), nil
		parsed, _ := syntax.ParseFrom(text, start) // seesDeclaration has parsed it
		if err := j.Run(ctx, parsed[0], nil); err != nil {
			return "", err
		}
		bytes := keptBytes(bytesPerByte * len(text))
		if err := s.keep(len(s.declared.Declarations), bytes, "declarations"); err != nil {
			return "", err
		}
		s.declared.Declarations, s.declaredBytes = j.Script.Declarations, s.declaredBytes+bytes
		return "CREATE TABLE", nil
	}}
}

func (s *session) forgetDeclarations() {
	s.server.Memory.Give(s.declaredBytes)
	s.declared, s.declaredBytes = plan.NewScript(), 0
}
