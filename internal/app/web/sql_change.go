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
var inConsoleWords = strings.NewReplacer("add --replace", `choose "Replace"`, "add --name", "choose another name", "--from latest", `"From latest"`)

// Change implements console.SQL. A dry run binds a new query and checks its name and masks, but asks no worker to check it.
func (*SQL) Change(ctx context.Context, as console.Viewer, change console.QueryChange, dryRun bool) (console.QueryChanged, error) {
	changed := console.QueryChanged{DryRun: dryRun, Warnings: []string{}}
	if !slices.Contains([]string{"", continuous.Earliest, continuous.Latest}, change.From) {
		return changed, &console.Error{Status: http.StatusBadRequest, Code: "invalid", Field: "from", Message: "invalid from: use earliest or latest"}
	}
	before, last, err := parseScript(change.SQL)
	if err == nil && !isChange(last) {
		err = syntax.Errorf(last.At(), "this statement changes no continuous query").Try("send it to /v1/sql")
	}
	if err != nil {
		return changed, consoleError(err)
	}
	session := sql.NewSession(clusterOf(as), scan.Options{Workers: 1, Progress: new(scan.Progress),
		Warn: func(text string) { changed.Warnings = append(changed.Warnings, text) }})
	session.Text = change.SQL
	queries := readingOnly(as, last)
	queries.Name, queries.Replaces, queries.From = change.Name, change.Replace, change.From
	var refusal *console.Error // the worker's, whose status the session drops when it shortens the text
	if !dryRun {
		var effects []string
		queries.Notice = func(text string) {
			effects = append(effects, inConsoleWords.Replace(text))
			changed.Effect = strings.Join(effects, "; ")
		}
		queries.Connect = func(ctx context.Context, method, path string, body, into any) error {
			err := as.Connect(ctx, method, path, body, into)
			refusal, _ = errors.AsType[*console.Error](err)
			return err
		}
	}
	session.EnableQueries(queries)
	if err := runAll(ctx, session, before); err != nil {
		return changed, consoleError(err)
	}
	proposal := proposalOf(session, last, change.Name)
	changed.Name, changed.Effect = proposal.Name, proposal.Effect
	if _, isControl := last.(*syntax.Control); isControl && dryRun { // DROP QUERY can delete leftovers without the worker
		return changed, nil
	}
	if err = runChange(ctx, session, last); err != nil && refusal != nil {
		return changed, &console.Error{Status: refusal.Status, Code: refusal.Code, Message: inConsoleWords.Replace(err.Error())}
	}
	return changed, consoleError(err)
}

// runChange adds to the session's check of masks. If a whole value is masked, the session does not know its fields. The worker
// does, and would take one with a name such as _offset for that column.
func runChange(ctx context.Context, session *sql.Session, change syntax.Statement) error {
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
	return session.Run(ctx, change, nil)
}
