package debezium

import (
	"context"
	"errors"

	"github.com/gregorhq/gregor/connect"
)

// Target is a sink that keeps a row for each key in a table, and that can read these rows.
type Target interface {
	connect.Sink
	// TableOf returns the name of the table for a record.
	TableOf(r *connect.Record) string
	// Locate returns a text that is the same for a table, whichever address and name a sink uses for it. If one table stores
	// rows in another, such as a partition, its text is a prefix of the other's.
	Locate(ctx context.Context, table string) (string, error)
	// OpenTable opens the table for a record that is no deletion. The table need not exist. Nothing changes it.
	OpenTable(ctx context.Context, sample *connect.Record) (TargetTable, error)
}

// TargetTable is a table of a Target. One goroutine at a time may call Render, and another one Scan.
type TargetTable interface {
	// Fields returns the names of the sample's fields that the sink writes, and how many of the first ones are the key.
	Fields() (names []string, keys int)
	// Render returns the rows that Scan would find if the sink had written records.
	Render(ctx context.Context, records []*connect.Record) ([]StoredRow, error)
	// Scan reads all rows. It returns ErrAltered if the table has other columns than when it was opened.
	Scan(ctx context.Context, visit func(StoredRow) error) error
	// ScanWhole is like Scan, but it also passes all columns of the row. The StoredRow has only the key.
	ScanWhole(ctx context.Context, visit func(key StoredRow, columns []string, values []StoredValue) error) error
	Close()
}

// ErrAltered means that a table has changed while it was read.
var ErrAltered = errors.New("the table was altered meanwhile")

// StoredRow has a value for each field of a TargetTable. For a deletion, it has only the key. It has no values for a record
// that the sink refuses as a whole.
type StoredRow struct {
	Values  []StoredValue
	Deleted bool
}

// StoredValue is a value in the database's own spelling.
type StoredValue struct {
	Text                     string
	Null, Unsent, Unwritable bool
}
