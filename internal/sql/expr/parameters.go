package expr

import (
	"time"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// Postgres is what a statement of the PostgreSQL port knows of its session.
type Postgres struct {
	User  string
	Began time.Time // the start of the transaction, which NOW() gives
	// SearchesPublic means that a name without a schema can be a topic.
	SearchesPublic bool
	Parameters     []Parameter
	// HasValues is false if the statement is only described.
	HasValues bool
}

// Parameter is $1, $2 and so on. If the client has given it no type, the binder sets that of its context.
type Parameter struct {
	Type  value.Type
	Value value.Value
}
