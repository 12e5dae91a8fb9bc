package web

import (
	"context"
	"errors"
	"slices"

	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/internal/sql"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// maxStatements limits a script of the console. Each declaration and each query takes samples, which are not paced.
const maxStatements = 100

// SQL implements console.SQL, in a node and in "gregor console". Its zero value is ready.
type SQL struct{ recent tables.Recent }

func clusterOf(v console.Viewer) *tables.Cluster {
	return &tables.Cluster{Client: v.Client, Timeout: v.Timeout, Schemas: tables.GuardSchemas(v.Schemas, v.Masks), Masks: v.Masks}
}

// Run implements console.SQL.
func (s *SQL) Run(ctx context.Context, as console.Viewer, job console.QueryJob, out console.QueryOutput) error {
	statements, err := syntax.Parse(job.SQL)
	if err == nil {
		err = checkLimits(statements)
	}
	if err != nil {
		return consoleError(err)
	}
	last := statements[len(statements)-1]
	if job.NeedsEnd {
		if err := requireEnd(last); err != nil {
			return consoleError(err)
		}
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
	queries.Name, queries.Replaces = job.Name, true // the user decides that after the preview
	if as.Observer != nil {
		queries.Observer = &tables.Cluster{Client: as.Observer, Timeout: as.Timeout}
	}
	session.EnableQueries(queries)
	result := newSQLResult(job.Format, out)
	defer result.end()
	if !sql.HasResult(last) {
		return consoleError(preview(ctx, session, statements, result))
	}
	if _, err := rehearse(ctx, session, statements[:len(statements)-1]); err != nil {
		return consoleError(err)
	}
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

// checkLimits rejects what only the command can run. An answer has one result, and changes wait for a second request.
func checkLimits(statements []syntax.Statement) error {
	const remedy = "select the part to run, or use the command gregor sql"
	result, change := slices.IndexFunc(statements, sql.HasResult), slices.IndexFunc(statements, sql.IsChange)
	switch {
	case len(statements) == 0:
		return syntax.Errorf(syntax.Span{}, "there is no statement").Try("try SHOW TABLES")
	case len(statements) > maxStatements:
		return syntax.Errorf(statements[maxStatements].At(), "the console runs at most %d statements at once", maxStatements).Try(remedy)
	case result >= 0 && change >= 0:
		return syntax.Errorf(statements[result].At(), "the console shows no result in a script that changes continuous queries").Try(remedy)
	case result >= 0 && result < len(statements)-1:
		return syntax.Errorf(statements[result+1].At(), "the console shows one result, so nothing may follow it").Try(remedy)
	}
	return nil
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
