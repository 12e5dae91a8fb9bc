package web

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/internal/sql"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/syntax"
)

// readingOnly returns the Queries of a session that stores nothing. Its changes succeed without an effect.
func readingOnly(as console.Viewer, statement syntax.Statement) sql.Queries {
	_, isControl := statement.(*syntax.Control)
	show, isShow := statement.(*syntax.Show)
	isAboutQueries := isControl || isShow && show.IsQueries
	return sql.Queries{Replaces: true, Notice: func(string) {},
		Connect: func(ctx context.Context, method, path string, body, into any) error {
			// Other statements can do without the list of queries, and should put no denial into the audit log.
			if method != http.MethodGet || !as.SeesConnectors && !isAboutQueries {
				return nil
			}
			return as.Connect(ctx, method, path, body, into)
		}}
}

// preview checks a continuous query as if it were started, and returns the one-off query that shows its results so far. The
// session must be readingOnly.
func preview(ctx context.Context, session *sql.Session, create *syntax.Create, out console.QueryOutput) (*syntax.Select, error) {
	proposal := proposalOf(session, create, "")
	if err := runChange(ctx, session, create); err != nil {
		return nil, err
	}
	p, err := continuous.Bind(ctx, create, session.Script, session.Cluster)
	if err != nil {
		return nil, err
	}
	proposal.Differences = differences(p)
	if d := session.Script.DeclarationOf(p.Output.Topic); d != nil && d.Columns != nil || p.Output.Sink != nil {
		proposal.Differences = append(proposal.Differences, "The preview has the columns of the SELECT. The query gives them the declared names and types.")
	}
	out.Propose(proposal)
	once := *create.Select
	once.Emit = nil
	return &once, nil
}

// differences says how the results of a query differ from those of its SELECT without EMIT.
func differences(p *continuous.Plan) (sentences []string) {
	say := func(applies bool, format string, args ...any) {
		if applies {
			sentences = append(sentences, fmt.Sprintf(format, args...))
		}
	}
	isPlain := func(l *continuous.Lookup) bool { return !l.IsTemporal() }
	say(p.Silence > 0, "The preview ignores EMIT FIRST. The query writes a key's first result as soon as there is one, "+
		"with the values of that moment, and then none for %s.", diagnose.Duration(p.Silence))
	say(p.ClosesWindows, "The preview includes windows that are still open. The query writes each window when it closes.")
	say(p.Output.IsUpdating, "The preview has the current row of each key. The query also writes the updates that lead to it.")
	say(p.Interval != nil && p.Interval.IsLeft, "The query writes a row without a partner only when its interval has passed.")
	say(slices.ContainsFunc(p.Sources, p.CanBeLate) && !p.FollowsClock(), "The preview counts every record. The query leaves out those that are more than %s late.",
		diagnose.Duration(p.Lateness))
	say(slices.ContainsFunc(p.Lookups, isPlain), "The preview looks up the current rows. The query uses a row as it is when a record "+
		"arrives, and later changes revise nothing.")
	return sentences
}

// isChange reports whether a statement starts a continuous query, or changes one.
func isChange(statement syntax.Statement) bool {
	_, isCreate := statement.(*syntax.Create)
	_, isSet := statement.(*syntax.StatementSet)
	control, isControl := statement.(*syntax.Control)
	return isCreate || isSet || isControl && control.Verb != "DESCRIBE"
}

var controlEffects = map[string]string{
	"PAUSE":  "The query %s pauses, and keeps its offsets and state.",
	"RESUME": "The query %s continues from its offsets.",
	"RESET": "If the query %s writes a table, it is rebuilt while its old rows serve, and its output then gets the differences. " +
		"If it writes a stream, it stops, loses its offsets and state, and writes its results again when it resumes; " +
		"that is rejected while other queries would count them twice.",
	"CANCEL": "The query %s keeps its old statement, state and output. The state of the new version is deleted.",
	"DROP":   "The query %s and its state are deleted. Its output stays.",
}

// proposalOf describes a change that the session is about to run. name is the user's choice for a new query, if any.
func proposalOf(session *sql.Session, change syntax.Statement, name string) console.QueryProposal {
	if control, ok := change.(*syntax.Control); ok {
		return console.QueryProposal{Verb: control.Verb, Name: control.Query.Text, Effect: fmt.Sprintf(controlEffects[control.Verb], control.Query.Text)}
	}
	if set, ok := change.(*syntax.StatementSet); ok {
		return console.QueryProposal{Verb: "START", Name: session.NamesOf(set)[0], NameIsSet: true,
			Effect: "These queries run on the nodes until they are dropped: " + strings.Join(session.NamesOf(set), ", ") + "."}
	}
	create, set := change.(*syntax.Create), session.Script.Settings.Name
	return console.QueryProposal{Verb: "START", Name: cmp.Or(set, name, create.Output.Text), NameIsSet: set != "", Replaces: create.Replaces,
		Effect: fmt.Sprintf("The query runs on the nodes until it is dropped, and writes its results to the topic %s.", outputOf(session, create))}
}

func outputOf(session *sql.Session, create *syntax.Create) string {
	if i := slices.IndexFunc(create.Options, func(o syntax.Option) bool { return o.Key == "topic" }); i >= 0 {
		return create.Options[i].Value
	}
	return session.Script.TopicOf(create.Output).Text
}
