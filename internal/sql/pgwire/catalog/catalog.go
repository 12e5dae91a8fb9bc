// Package catalog answers the statements that read pg_catalog or information_schema, or only call their functions.
package catalog

import (
	"context"
	"errors"
	"time"

	"github.com/gregorhq/gregor/internal/sql/pglex"
	"github.com/gregorhq/gregor/internal/sql/pgvalue"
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
}

// Owns reports whether a statement is one for the catalog.
func Owns(tokens []pglex.Token) bool { return false }

// Statement is a prepared one.
type Statement struct {
	Parameters []pgvalue.OID
	Columns    []pgvalue.Column
}

// Prepare takes a type for each parameter, which is 0 if the client has left it open. The error is a *syntax.Error.
func Prepare(tokens []pglex.Token, types []pgvalue.OID) (*Statement, error) {
	return nil, errors.ErrUnsupported
}

// Run returns all rows.
func (st *Statement) Run(ctx context.Context, s Session, parameters []value.Value) ([][]value.Value, error) {
	return nil, errors.ErrUnsupported
}
