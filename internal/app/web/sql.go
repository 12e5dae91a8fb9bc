package web

import (
	"context"
	"errors"

	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/internal/sql"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// maxStatements limits a script of the console. Each declaration of a topic takes a sample, which is not paced.
const maxStatements = 20

// SQL implements console.SQL, in a node and in "gregor console". Its zero value is ready.
type SQL struct{ recent tables.Recent }

func clusterOf(v console.Viewer) *tables.Cluster {
	return &tables.Cluster{Client: v.Client, Timeout: v.Timeout, Schemas: tables.GuardSchemas(v.Schemas, v.Masks), Masks: v.Masks}
}

// Run implements console.SQL.
func (s *SQL) Run(ctx context.Context, as console.Viewer, job console.QueryJob, out console.QueryOutput) error {
	before, last, err := parseScript(job.SQL)
	if err == nil && job.NeedsEnd {
		err = requireEnd(last)
	}
	if err != nil {
		return consoleError(err)
	}
	progress := new(scan.Progress)
	out.Watch(func() (read, of int64) { return progress.Read.Load(), progress.Total.Load() })
	session := sql.NewSession(clusterOf(as), scan.Options{Workers: 1, Memory: job.Memory, Pause: job.Pause, Progress: progress,
		Warn: out.Warn, Note: out.Warn, MemoryRemedy: "filter the rows, or use the command gregor sql, where --memory sets the limit"})
	session.Text = job.SQL
	if _, isSelect := last.(*syntax.Select); isSelect {
		session.Cluster.Recent, session.Cluster.Viewer = &s.recent, as.Name
	}
	queries := readingOnly(as, last)
	if as.Observer != nil {
		queries.Observer = &tables.Cluster{Client: as.Observer, Timeout: as.Timeout}
	}
	session.EnableQueries(queries)
	if err := runAll(ctx, session, before); err != nil {
		return consoleError(err)
	}
	if create, isCreate := last.(*syntax.Create); isCreate {
		if last, err = preview(ctx, session, create, out); err != nil {
			return consoleError(err)
		}
	} else if isChange(last) {
		out.Propose(proposalOf(session, last, ""))
		return nil
	}
	result := newSQLResult(job.Format, out)
	defer result.end()
	return consoleError(session.Run(ctx, last, result))
}

// requireEnd rejects a statement that has no complete result.
func requireEnd(statement syntax.Statement) error {
	if query, isSelect := statement.(*syntax.Select); isSelect && query.Emit != nil {
		return syntax.Errorf(query.Emit.Span, "with EMIT, the result has no end").Try("remove it, or send the query to /v1/sql")
	} else if !sql.HasResult(statement) {
		return syntax.Errorf(statement.At(), "this statement has no result").Try("end with a SELECT; /v1/queries starts and changes continuous queries")
	}
	return nil
}

// runAll runs statements without results.
func runAll(ctx context.Context, session *sql.Session, statements []syntax.Statement) error {
	for _, statement := range statements {
		if err := session.Run(ctx, statement, nil); err != nil {
			return err
		}
	}
	return nil
}

// parseScript also checks that the console can run the script. Only its last statement can have a result, or be a change.
func parseScript(script string) (before []syntax.Statement, last syntax.Statement, err error) {
	statements, err := syntax.Parse(script)
	switch {
	case err != nil:
		return nil, nil, err
	case len(statements) == 0:
		return nil, nil, syntax.Errorf(syntax.Span{}, "there is no statement").Try("try SHOW TABLES")
	case len(statements) > maxStatements:
		return nil, nil, syntax.Errorf(statements[maxStatements].At(), "the console runs at most %d statements at once", maxStatements).
			Try("use the command gregor sql")
	}
	before, last = statements[:len(statements)-1], statements[len(statements)-1]
	for i, s := range before {
		if sql.HasResult(s) || isChange(s) {
			return nil, nil, syntax.Errorf(statements[i+1].At(), "the console shows one result, so nothing may follow a query").
				Try("remove this statement, or move a SET or a declaration to the start")
		}
	}
	return before, last, nil
}

// outOfMemory gives the engine's text to console.ErrQueryMemory.
type outOfMemory struct{ error }

func (outOfMemory) Is(target error) bool { return target == console.ErrQueryMemory }

// consoleError converts the errors of the engine that the console tells apart.
func consoleError(err error) error {
	if e, ok := errors.AsType[*syntax.Error](err); ok {
		return &console.Mistake{Start: e.Start, End: e.End, Message: e.Message, Remedy: inConsoleWords.Replace(e.Remedy)}
	} else if e, ok := errors.AsType[*scan.MemoryError](err); ok {
		return outOfMemory{e}
	}
	return err
}

// Describe implements console.SQL.
func (*SQL) Describe(ctx context.Context, as console.Viewer, topic string) (console.QueryTable, error) {
	t, columns, err := plan.Describe(ctx, syntax.Name{Text: topic, IsQuoted: true}, plan.NewScript(), clusterOf(as))
	if err != nil {
		return console.QueryTable{}, consoleError(err)
	}
	table := console.QueryTable{Name: tables.QuoteTopic(t.Name), Reading: string(t.Read), Warnings: append([]string{}, t.Caveats...)}
	for _, c := range columns {
		table.Columns = append(table.Columns, console.QueryColumn{Name: value.QuoteName(c.Name), Type: c.Type, Note: c.Note})
	}
	return table, nil
}
