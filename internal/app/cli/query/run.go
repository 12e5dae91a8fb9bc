package query

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/sql"
	"github.com/gregorhq/gregor/internal/sql/render"
	"github.com/gregorhq/gregor/internal/sql/syntax"
)

// runner runs the statements of one command.
type runner struct {
	*options
	cmd     *cobra.Command
	session *sql.Session
	status  *statusLine
	script  string // all that has been read or typed
	start   int    // where the latest input begins in it
	results int
}

// ballastBytes makes the garbage collector run less often. A scan keeps little, so it would collect after every few fetches.
// Unlike a higher GOGC, a ballast does not multiply the memory of a query that keeps much.
const ballastBytes = 24 << 20

func (r *runner) runAll(statements []syntax.Statement) error {
	defer runtime.KeepAlive(make([]byte, ballastBytes))
	r.session.Text = r.script
	for _, statement := range statements {
		err := command.Interruptible(r.cmd, func(ctx context.Context) error { return r.runOne(ctx, statement) })
		if err != nil {
			return r.explain(explainDenial(statement, err))
		}
	}
	return nil
}

func (r *runner) runOne(ctx context.Context, statement syntax.Statement) error {
	defer r.status.show()()
	out := r.newWriter(stdout{r.status, r.cmd.OutOrStdout()})
	defer out.Close()
	err := r.session.Run(ctx, statement, out)
	switch {
	case ctx.Err() != nil && isLive(statement):
		return out.Flush()
	case ctx.Err() != nil:
		return command.ErrInterrupted
	case err != nil || !sql.HasResult(statement):
		return err
	}
	r.results++
	notices, err := out.End()
	for _, notice := range notices {
		if r.Output == "csv" {
			notice += "; --no-formula-guard turns that off"
		}
		r.status.notice(notice)
	}
	return err
}

func (r *runner) newWriter(out io.Writer) render.Writer {
	switch r.Output {
	case "json":
		return render.JSON(out)
	case "csv":
		return render.CSV(out, !r.noFormulaGuard)
	case "parquet":
		return render.Parquet(out)
	}
	return &tableWriter{out: out, needsGap: r.results > 0 && r.start == 0}
}

// explain shows where in the script an error is.
func (r *runner) explain(err error) error {
	mistake, hasPosition := errors.AsType[*syntax.Error](err)
	if !hasPosition {
		return r.Explain(err)
	}
	script, at := r.script, mistake.Span
	if at.Start >= r.start {
		script, at = script[r.start:], syntax.Span{Start: at.Start - r.start, End: at.End - r.start}
	}
	line, column := at.Position(script)
	excerpt, marks := at.Excerpt(script)
	text := fmt.Sprintf("%s (line %d, column %d)\n  %s\n  %s", printable(mistake.Message), line, column, printable(excerpt), marks)
	if mistake.Remedy != "" {
		text += "\n" + printable(mistake.Remedy)
	}
	return errors.New(text)
}

func printable(text string) string { return strings.Map(command.Printable, text) }
