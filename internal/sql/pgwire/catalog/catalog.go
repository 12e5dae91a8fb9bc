// Package catalog answers the statements that read pg_catalog or information_schema, or only call their functions. It rewrites them
// for a SQLite in memory, whose tables are virtual and show the topics of one session.
package catalog

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/sql/pglex"
	"github.com/gregorhq/gregor/internal/sql/pgvalue"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Session is the client of a statement. Its methods are called only during Run, and not concurrently.
type Session interface {
	Identity() (user string, processID uint32)
	// Clock returns the start of the transaction, and the session's zone.
	Clock() (began time.Time, zone *time.Location)
	// SearchesPublic reports whether the search path has the schema of the topics.
	SearchesPublic() bool
	SettingNames() []string
	Setting(name string) (string, error)
	// Set returns the value as Setting then gives it.
	Set(name, text string, isLocal bool) (string, error)
	// Topics returns those that the user may see. It takes no sample.
	Topics(ctx context.Context) ([]string, error)
	// Columns samples a topic. It fails if the user may not read that.
	Columns(ctx context.Context, topic string) ([]pgvalue.Column, error)
	Warn(text string)
}

// Statement is a prepared one. It holds nothing of a session.
type Statement struct {
	Parameters []pgvalue.OID
	Columns    []pgvalue.Column

	sql      string
	kinds    []kind // of the columns
	failures []*syntax.Error
}

// Prepare takes a type for each parameter, which is 0 if the client has left it open. The error is a *syntax.Error.
func Prepare(tokens []pglex.Token, types []pgvalue.OID) (_ *Statement, err error) {
	defer syntax.Catch(&err)
	if len(tokens) > maxTokens {
		return nil, failf(syntax.StatementTooComplex, "a query of the catalog can have at most %d tokens", maxTokens)
	}
	w := &rewriter{input: inputOf(tokens), parameters: slices.Clone(types)}
	q := w.query(nil)
	w.expectEnd()
	// The driver can cancel a statement only until its first row, so SQLite must do all the work before that.
	sql := fmt.Sprintf("WITH result AS MATERIALIZED (SELECT * FROM (%s) LIMIT %d) SELECT * FROM result", q.sql, maxRows+1)
	st := &Statement{Parameters: w.parameters, sql: sql, failures: w.failures}
	for i, oid := range st.Parameters {
		if oid == 0 {
			st.Parameters[i] = unknown.orText().oid()
		}
	}
	for _, c := range q.columns {
		oid := c.kind.orText().oid()
		t, _ := pgvalue.TypeOf(oid)
		st.Columns = append(st.Columns, pgvalue.Column{Name: c.name, Type: t, OID: oid, Modifier: -1})
		st.kinds = append(st.kinds, c.kind.orText())
	}
	return st, nil
}

// Size returns the bytes that the statement keeps, roughly.
func (st *Statement) Size() int { return len(st.sql) + 200*(len(st.Columns)+len(st.failures)) }

// Run returns all rows.
func (st *Statement) Run(ctx context.Context, s Session, parameters []value.Value) ([][]value.Value, error) {
	r := &run{Statement: st, session: s, arguments: parameters, samples: map[string][]column{}}
	return r.complete(ctx)
}
