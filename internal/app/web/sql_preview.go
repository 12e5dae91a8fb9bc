package web

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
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
	return sql.Queries{Notice: func(string) {},
		Connect: func(ctx context.Context, method, path string, body, into any) error {
			// Other statements can do without the workers, and should put no denial into the audit log.
			isListing := method == http.MethodGet && (as.SeesConnectors || isAboutQueries)
			if isListing || path == wire.QueryExamplePath && as.ChangesConnectors {
				return as.Connect(ctx, method, path, body, into)
			}
			return nil
		}}
}

// rehearse runs statements without results, and returns what they would change.
func rehearse(ctx context.Context, session *sql.Session, statements []syntax.Statement) (changes []sql.Change, err error) {
	for _, statement := range statements {
		if err := checkMaskedValues(ctx, session, statement); err != nil {
			return nil, err
		}
		if changes, err = session.Rehearse(ctx, statement, changes); err != nil {
			return nil, err
		}
	}
	return changes, nil
}

// preview proposes the changes of a script, and shows the results so far of the last new query that has any.
func preview(ctx context.Context, session *sql.Session, statements []syntax.Statement, result *sqlResult) error {
	changes, err := rehearse(ctx, session, statements)
	if err != nil {
		return err
	}
	shown := -1
	for i, change := range changes {
		if change.HasInputs {
			shown = i
		}
	}
	for i, change := range changes {
		proposal := proposalOf(change)
		if i == shown {
			proposal.Previewed, proposal.Differences = true, differences(change)
		}
		if err := result.out.Propose(proposal); err != nil {
			return err
		}
	}
	if shown < 0 {
		return nil
	}
	return changes[shown].Preview(ctx, result)
}

// differences says how the results of a query differ from those of its SELECT without EMIT.
func differences(change sql.Change) (sentences []string) {
	p, declared := change.Plan, change.Script.DeclarationOf(change.Plan.Output.Topic)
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
	say(declared != nil && declared.Columns != nil || p.Output.Sink != nil,
		"The preview has the columns of the SELECT. The query gives them the declared names and types.")
	return sentences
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

func proposalOf(c sql.Change) console.QueryProposal {
	if c.Verb != sql.Start {
		return console.QueryProposal{Verb: c.Verb, Name: c.Name, Effect: fmt.Sprintf(controlEffects[c.Verb], c.Name)}
	}
	return console.QueryProposal{Verb: c.Verb, Name: c.Name, NameIsSet: c.HasOwnName, Replaces: c.Create.Replaces, Exists: c.Exists,
		Effect: fmt.Sprintf("The query runs on the nodes until it is dropped, and writes its results to the topic %s.", c.Plan.Output.Topic)}
}
