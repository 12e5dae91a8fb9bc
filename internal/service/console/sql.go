package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/browse"
)

// Queries run in the broker's process, so they get far less than those of the command.
const (
	maxQueryText = 64 << 10
	queryMemory  = 32 << 20
	maxQueryTime = 5 * time.Minute
)

// SQL is the engine behind the SQL page. Its packages lie above this one.
type SQL interface {
	// Run runs a script. It returns the errors of out, also wrapped, and a *Mistake for a mistake in the script.
	Run(ctx context.Context, as Viewer, job QueryJob, out QueryOutput) error
	// Change runs a script that starts or changes continuous queries. Run only proposes that. With an error, the result still
	// has what was applied.
	Change(ctx context.Context, as Viewer, change QueryChange, dryRun bool) (QueryChanged, error)
	// Describe returns the columns of a topic.
	Describe(ctx context.Context, as Viewer, topic string) (QueryTable, error)
}

// Viewer is a cluster as one user may see it.
type Viewer struct {
	Name    string // differs for those who may see different things
	Client  *kgo.Client
	Timeout time.Duration  // of each request
	Schemas browse.Schemas // nil without a registry
	Masks   []browse.MaskRule
	// Connect sends a request to the REST API for connectors, and decodes the response into its last argument unless that is nil.
	Connect func(ctx context.Context, method, path string, body, into any) error
	// SeesConnectors means that Connect can list them.
	SeesConnectors bool
	// ChangesConnectors means that the user and the console may change them.
	ChangesConnectors bool
	// Observer is the console's own client, if SeesConnectors is set. It is only for the progress of queries, whose
	// internal topics are hidden from most users.
	Observer *kgo.Client
}

// QueryJob is a query with its resources. It gets one goroutine at a time.
type QueryJob struct {
	Query
	// NeedsEnd rejects a script that only proposes a change, or follows a topic.
	NeedsEnd bool
	Memory   int64
	// Pause must be called after about each millisecond of work. An error ends the query.
	Pause func(context.Context) error
}

// QueryOutput takes what a query gives.
type QueryOutput interface {
	// Watch sets the source of the progress, which is called from another goroutine.
	Watch(progress func() (read, of int64))
	Warn(text string)
	Propose(QueryProposal) error
	// Begin starts the result. header is what a file has before its rows.
	Begin(columns []QueryColumn, header string) error
	// Row takes a row of a query without a format, and Line takes one of a file.
	Row(cells []*string) error
	Line(text string) error
}

// Mistake is an error at a place in a script. Start and End count bytes.
type Mistake struct {
	Start, End      int
	Message, Remedy string
}

func (m *Mistake) Error() string { return m.Message }

// in returns the API's error for a mistake in the given script.
func (m *Mistake) in(script string) *Error {
	return &Error{Status: http.StatusBadRequest, Code: "invalid_sql", Field: "sql",
		Message: diagnose.Clip(m.Message, maxMessage), Hint: diagnose.Clip(m.Remedy, 2*maxMessage),
		Span: SpanIn(script, m.Start, m.End)}
}

// SpanIn takes positions in bytes.
func SpanIn(script string, start, end int) *Span {
	return &Span{Start: codeUnits(script, start), End: codeUnits(script, end)}
}

// ErrQueryMemory marks the error of a query that has reached QueryJob.Memory.
var ErrQueryMemory = errors.New("the query needs too much memory")

var errQueryTime = &Error{Status: http.StatusGatewayTimeout, Code: "query_timeout",
	Message: fmt.Sprintf("the console stops a query after %.0f minutes", maxQueryTime.Minutes()),
	Hint:    "read fewer records, with WHERE _timestamp > …, or use the command gregor sql, which has no such limit"}

// viewer connects with the user's permissions. The caller must have entered a limit.
func (c *call) viewer() (Viewer, error) {
	if c.SQL == nil {
		return Viewer{}, &Error{Status: http.StatusNotImplemented, Code: "unsupported", Message: "this console does not run SQL"}
	}
	_, err := c.connectEntered()
	v := Viewer{Client: c.kafka, Timeout: timeout, Schemas: c.schemas(), Connect: c.askWorker,
		SeesConnectors: c.offers("connectors") && c.may(auth.Describe, auth.Cluster, auth.ClusterName)}
	v.ChangesConnectors = v.SeesConnectors && !c.ReadOnly && c.may(auth.Alter, auth.Cluster, auth.ClusterName)
	if err == nil {
		v.Masks, err = c.maskRules()
	}
	if v.SeesConnectors && err == nil {
		v.Observer, err = c.Monitor.Client()
	}
	v.Name = fmt.Sprintf("%#v %v", c.Client, v.Masks)
	return v, err
}

func (c *call) describeTable() (table QueryTable, err error) {
	topic := c.r.PathValue("topic")
	if err := c.need(auth.Read, auth.Topic, topic); err != nil {
		return table, err
	} else if err := c.enter(c.surveys, nil); err != nil {
		return table, err
	}
	v, err := c.viewer()
	if err != nil {
		return table, err
	}
	defer recoverQuery(&err)
	table, err = c.SQL.Describe(c.ctx, v, topic)
	if mistake, ok := errors.AsType[*Mistake](err); ok {
		err = &Error{Status: http.StatusNotFound, Code: "not_found", Message: diagnose.Clip(mistake.Message, maxMessage), Hint: mistake.Remedy}
	}
	return table, err
}

func (c *call) query() error {
	var q Query
	if err := c.decode(&q); err != nil {
		return err
	} else if err := checkQueryText(q.SQL); err != nil {
		return err
	} else if !slices.Contains([]string{"", "csv", "json"}, q.Format) {
		return invalid("format", "invalid format %q: use csv or json", q.Format)
	}
	if err := c.admitQuery(queryPatience); err != nil {
		c.queries.count(queryRefused)
		return err
	}
	ctx, cancel := context.WithTimeoutCause(c.ctx, maxQueryTime, errQueryTime)
	defer cancel()
	answer := newQueryAnswer(c, q.Format != "")
	err := answer.during(ctx, func(ctx context.Context) error { return c.runQuery(ctx, QueryJob{Query: q}, answer) })
	outcome, last := c.queryEnd(q.SQL, err)
	c.queries.count(outcome)
	c.finish() // the user may start the next query as soon as the last line arrives
	answer.end(last)
	return nil
}

func checkQueryText(script string) error {
	if len(script) > maxQueryText {
		return invalid("sql", "the console runs at most %d KiB of SQL: use the command gregor sql", maxQueryText>>10)
	}
	return nil
}

func (c *call) runQuery(ctx context.Context, job QueryJob, out QueryOutput) (err error) {
	defer recoverQuery(&err)
	v, err := c.viewer()
	if err != nil {
		return err
	}
	job.Memory, job.Pause = queryMemory, c.queries.pacer()
	return c.SQL.Run(ctx, v, job, out)
}

// recoverQuery, when deferred, keeps a bug of the engine from closing the connection without a word. It quotes nothing, because
// the panic's value can be a part of a record.
func recoverQuery(err *error) {
	if failure := recover(); failure != nil {
		*err = &Error{Status: http.StatusInternalServerError, Code: "internal", Message: "the query has met a bug in Gregor",
			Hint: "run it with gregor sql, which prints the details, and report them"}
	}
}

// queryEnd returns the outcome of a query that has ended with err, and its last line.
func (c *call) queryEnd(script string, err error) (queryOutcome, QueryLine) {
	cut, isCut := errors.AsType[resultCut](err)
	mistake, isMistake := errors.AsType[*Mistake](err)
	switch {
	case err == nil:
		return queryDone, QueryLine{Done: "end"}
	case isCut:
		return queryCut, QueryLine{Done: string(cut)}
	case errors.Is(err, errQueryTime):
		return queryTimedOut, QueryLine{Error: errQueryTime}
	case c.ctx.Err() != nil || errors.Is(err, errReaderGone):
		return queryCancelled, QueryLine{Error: c.explain(err)}
	case errors.Is(err, ErrQueryMemory):
		return queryOutOfMemory, QueryLine{Error: &Error{Status: http.StatusUnprocessableEntity, Code: "query_memory", Message: err.Error()}}
	case isMistake:
		return queryInvalid, QueryLine{Error: mistake.in(script)}
	}
	return queryFailed, QueryLine{Error: c.explain(err)}
}

// codeUnits returns the length in UTF-16 of the characters that begin in the first bytes of a text.
func codeUnits(text string, bytes int) (n int) {
	for i, r := range text {
		if i >= bytes {
			break
		}
		n += utf16.RuneLen(r)
	}
	return n
}
