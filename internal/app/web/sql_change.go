package web

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/internal/sql"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// inConsoleWords replaces the flags of "gregor sql" in the engine's messages.
var inConsoleWords = strings.NewReplacer("add --replace", `choose "Replace"`, "add --name", "choose another name",
	"--from latest", `"From latest"`, "with --replace", `with "Replace"`)

// Change implements console.SQL. It rehearses the script first, so that most mistakes change nothing. A dry run ends there: it binds each
// new query and checks its name and masks, but asks no worker to check it.
func (*SQL) Change(ctx context.Context, as console.Viewer, change console.QueryChange, dryRun bool) (console.QueryChanged, error) {
	changed := console.QueryChanged{DryRun: dryRun, Applied: []string{}, Warnings: []string{}}
	if !slices.Contains([]string{"", continuous.Earliest, continuous.Latest}, change.From) {
		return changed, &console.Error{Status: http.StatusBadRequest, Code: "invalid", Field: "from", Message: "invalid from: use earliest or latest"}
	}
	statements, err := syntax.Parse(change.SQL)
	if err == nil {
		err = checkLimits(statements)
	}
	if err != nil {
		return changed, consoleError(err)
	}
	last := statements[len(statements)-1]
	if !slices.ContainsFunc(statements, sql.IsChange) {
		return changed, consoleError(syntax.Errorf(last.At(), "this statement changes no continuous query").Try("send it to /v1/sql"))
	}
	queries := readingOnly(as, last)
	queries.Name, queries.Replaces, queries.From = change.Name, change.Replace, change.From
	changes, err := rehearse(ctx, changingSession(as, change.SQL, queries, &changed), statements)
	if err != nil {
		return changed, consoleError(err)
	}
	changed.Name = changes[len(changes)-1].Name
	if dryRun {
		var effects []string
		for _, c := range changes {
			effects = append(effects, proposalOf(c).Effect)
		}
		changed.Effect = strings.Join(effects, " ")
		return changed, nil
	}

	var refusal *console.Error // the worker's, whose status the session drops when it shortens the text
	queries.Notice = func(text string) { changed.Applied = append(changed.Applied, inConsoleWords.Replace(text)) }
	queries.Connect = func(ctx context.Context, method, path string, body, into any) error {
		err := as.Connect(ctx, method, path, body, into)
		refusal, _ = errors.AsType[*console.Error](err)
		return err
	}
	session := changingSession(as, change.SQL, queries, &changed)
	for _, statement := range statements {
		err := session.Run(ctx, statement, nil)
		if err != nil && refusal != nil {
			return changed, &console.Error{Status: refusal.Status, Code: refusal.Code, Message: inConsoleWords.Replace(err.Error()),
				Span: console.SpanIn(change.SQL, statement.At().Start, statement.At().End)}
		} else if err != nil {
			return changed, consoleError(err)
		}
	}
	changed.Effect = strings.Join(changed.Applied, "; ")
	return changed, nil
}

// changingSession returns a session whose warnings go to changed, each once.
func changingSession(as console.Viewer, script string, queries sql.Queries, changed *console.QueryChanged) *sql.Session {
	session := sql.NewSession(clusterOf(as), scan.Options{Workers: 1, Progress: new(scan.Progress), Warn: func(text string) {
		if !slices.Contains(changed.Warnings, text) {
			changed.Warnings = append(changed.Warnings, text)
		}
	}})
	session.Text = script
	session.EnableQueries(queries)
	return session
}

// checkMaskedValues adds to the session's check of masks. If a whole value is masked, the session does not know its fields. The worker
// does, and would take one with a name such as _offset for that column.
func checkMaskedValues(ctx context.Context, session *sql.Session, change syntax.Statement) error {
	var creates []*syntax.Create
	switch change := change.(type) {
	case *syntax.Create:
		creates = append(creates, change)
	case *syntax.StatementSet:
		creates = change.Inserts
	}
	for i := 0; i < len(creates) && browse.MasksUserData(session.Cluster.Masks); i++ {
		for _, name := range syntax.Tables(creates[i].Select, session.Script.Views) {
			t, err := session.Cluster.Table(ctx, session.Script.TopicOf(name))
			if err != nil {
				return err
			}
			if t.Column(tables.ValueColumn) != nil && t.IsWhollyMasked([]string{tables.ValueColumn}) {
				return syntax.Errorf(name.Span, "the values of %s are masked, so the console starts no query on it", t.Name).
					Try("ask a user with the role %s", console.UnmaskedRole)
			}
		}
	}
	return nil
}
