package console

// POST /v1/sql streams its result, so its status cannot tell of a failure. This route answers when the query has ended, with all of the
// result or with an error.

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"
)

// programPatience is how long such a query waits for its place. A dashboard sends those of all its panels at once.
const programPatience = 30 * time.Second

// wholeAnswer is the QueryOutput that collects a result in the format json.
type wholeAnswer struct {
	QueryRows
	bytes int
}

func (c *call) queryRows(q *RowsQuery) (QueryRows, error) {
	if err := checkQueryText(q.SQL); err != nil {
		return QueryRows{}, err
	}
	if err := c.admitQuery(programPatience); err != nil {
		c.queries.count(queryRefused)
		return QueryRows{}, err
	}
	ctx, cancel := context.WithTimeoutCause(c.ctx, maxQueryTime, errQueryTime)
	defer cancel()
	answer := &wholeAnswer{QueryRows: QueryRows{Rows: []json.RawMessage{}, Warnings: []string{}}}
	err := c.runQuery(ctx, QueryJob{Query: Query{SQL: q.SQL, Format: "json"}, NeedsEnd: true}, answer)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	outcome, last := c.queryEnd(q.SQL, err)
	c.queries.count(outcome)
	switch {
	case outcome == queryCut:
		return QueryRows{}, &Error{Status: http.StatusUnprocessableEntity, Code: "result_too_large",
			Message: fmt.Sprintf("the result has more than %d rows or %d MiB", pageRows, pageBytes>>20),
			Hint:    "add LIMIT, or stream the result with POST /v1/sql"}
	case last.Error != nil:
		return QueryRows{}, last.Error
	case !c.Valid():
		return QueryRows{}, errLoggedOut
	}
	return answer.QueryRows, nil
}

func (*wholeAnswer) Watch(func() (read, of int64)) {}
func (*wholeAnswer) Propose(QueryProposal) error   { return nil } // NeedsEnd rules that out
func (*wholeAnswer) Row([]*string) error           { return nil }

func (a *wholeAnswer) Warn(text string) {
	a.Warnings = appendWarning(a.Warnings, len(a.Warnings), text)
}

func (a *wholeAnswer) Begin(columns []QueryColumn, _ string) error {
	a.Columns = columns
	return nil
}

func (a *wholeAnswer) Line(text string) error {
	if a.bytes += len(text); len(a.Rows) == pageRows || a.bytes > pageBytes {
		return resultCut("rows")
	}
	a.Rows = append(a.Rows, json.RawMessage(text))
	return nil
}
