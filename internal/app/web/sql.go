package web

import (
	"context"
	"errors"

	"github.com/gregorhq/gregor/internal/connect/sql"
	"github.com/gregorhq/gregor/internal/connect/sql/plan"
	"github.com/gregorhq/gregor/internal/connect/sql/scan"
	"github.com/gregorhq/gregor/internal/connect/sql/syntax"
	"github.com/gregorhq/gregor/internal/connect/sql/tables"
	"github.com/gregorhq/gregor/internal/connect/sql/value"
	"github.com/gregorhq/gregor/internal/service/console"
)

// maxStatements limits a script of the console. Each declaration takes a sample, which is not paced.
const maxStatements = 20

// SQL implements console.SQL, in a node and in "gregor console". It has no state.
type SQL struct{}

func clusterOf(v console.Viewer) *tables.Cluster {
	return &tables.Cluster{Client: v.Client, Timeout: v.Timeout, Schemas: tables.GuardSchemas(v.Schemas, v.Masks), Masks: v.Masks}
}

// Run implements console.SQL.
func (SQL) Run(ctx context.Context, as console.Viewer, job console.QueryJob, out console.QueryOutput) error {
	statements, err := parseScript(job.SQL)
	if err != nil {
		return consoleError(err)
	}
	progress := new(scan.Progress)
	out.Watch(func() (read, of int64) { return progress.Read.Load(), progress.Total.Load() })
	session := sql.NewSession(clusterOf(as), scan.Options{Workers: 1, Memory: job.Memory, Pause: job.Pause, Progress: progress,
		Warn: out.Warn, MemoryRemedy: "filter the rows, or use the command gregor sql, where --memory sets the limit"})
	result := newSQLResult(job.Format, out)
	defer result.end()
	for _, statement := range statements {
		if err := session.Run(ctx, statement, result); err != nil {
			return consoleError(err)
		}
	}
	return nil
}

// parseScript also checks that the console can run the script.
func parseScript(script string) ([]syntax.Statement, error) {
	statements, err := syntax.Parse(script)
	switch {
	case err != nil:
		return nil, err
	case len(statements) == 0:
		return nil, syntax.Errorf(syntax.Span{}, "there is no statement").Try("try SHOW TABLES")
	case len(statements) > maxStatements:
		return nil, syntax.Errorf(statements[maxStatements].At(), "the console runs at most %d statements at once", maxStatements).
			Try("use the command gregor sql")
	}
	for i, s := range statements[1:] {
		if sql.HasResult(statements[i]) {
			return nil, syntax.Errorf(s.At(), "the console shows one result, so nothing may follow a query").
				Try("remove this statement, or move a SET or a declaration to the start")
		}
	}
	return statements, nil
}

// outOfMemory gives the engine's text to console.ErrQueryMemory.
type outOfMemory struct{ error }

func (outOfMemory) Is(target error) bool { return target == console.ErrQueryMemory }

// consoleError converts the errors of the engine that the console tells apart.
func consoleError(err error) error {
	if e, ok := errors.AsType[*syntax.Error](err); ok {
		return &console.Mistake{Start: e.Start, End: e.End, Message: e.Message, Remedy: e.Remedy}
	} else if e, ok := errors.AsType[*scan.MemoryError](err); ok {
		return outOfMemory{e}
	}
	return err
}

// Describe implements console.SQL.
func (SQL) Describe(ctx context.Context, as console.Viewer, topic string) (console.QueryTable, error) {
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
