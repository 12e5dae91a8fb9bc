package debezium

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/gregorhq/gregor/connect"
)

// ChunkSizeOption is the number of rows in a Chunk. Only connectors whose sources are a Database have it.
const ChunkSizeOption = "incremental.snapshot.chunk.size"

// Database is a source whose tables can be read while it follows the log. Its own methods may be called during Poll.
type Database interface {
	connect.Source
	connect.Reporter
	Horizon() *Horizon
	OpenChunks(ctx context.Context) (ChunkReader, error)
}

// ChunkReader reads tables in the order of an Index, on a connection of its own.
type ChunkReader interface {
	// Read returns up to limit rows after a cursor. They have every change that Poll has returned before the call. It begins
	// at the first row if the cursor is zero, or belongs to another key. After an error, the reader must be closed.
	// With the limit 0, it counts the table's rows instead.
	Read(ctx context.Context, table string, after Cursor, limit int) (*Chunk, error)
	// Keys calls visit with the record key of each row. It uses one query, with no cursor and no order.
	Keys(ctx context.Context, table string, visit func(key *connect.Struct) error) error
	// Tables returns the names of the tables that the connector follows, also those that it may not read.
	Tables(ctx context.Context) ([]string, error)
	// Omission returns a clause that says why the database does not send some changes that the connector wants, or "".
	Omission(ctx context.Context) (string, error)
	// Mark returns a place in the log after every change that has been committed.
	Mark(ctx context.Context) (Mark, error)
	Close()
}

// An Identifier is a ChunkReader that can tell a renamed table from another one.
type Identifier interface {
	// Identify returns the identities of tables, by their qualified names. positions is the argument of connect.Plugin.Source.
	Identify(ctx context.Context, tables []string, positions func(map[string]any) map[string]any) (map[string]Identity, error)
}

// Identity says which table has a name, or had it last.
type Identity struct {
	ID     uint32 // 0 if it is not known
	Exists bool   // a table has the name now
}

// IsRenamed reports whether two names can be those of one table. An unknown ID matches any other: MySQL has none, and versions
// before 0.9 forget a table's ID when its name goes.
func IsRenamed(a, b Identity) bool {
	return (!a.Exists || !b.Exists) && (a.ID == b.ID || a.ID == 0 || b.ID == 0)
}

// Cursor is a place in the order of an Index.
type Cursor struct {
	Key    string   `json:"key"` // describes the columns
	Values [][]byte `json:"values"`
}

// Chunk is some consecutive rows of a table, as records with the operation "r".
type Chunk struct {
	Records []connect.SourceRecord
	Next    Cursor
	// Mark is a place in the log after every change that the rows have.
	Mark     Mark
	Estimate int64 // of the table's rows; 0 if unknown
	Count    int64 // of the table's rows, by the database; only set for the limit 0
	Template *Template
	IsAhead  bool // the rows have a column that the stored description of the table lacks

	bytes int
}

// Add adds a row that was built from the given number of bytes.
func (c *Chunk) Add(bytes int, r connect.SourceRecord) {
	r.Source = nil // the row does not move the position in the log
	c.Records = append(c.Records, r)
	c.bytes += bytes
}

// Full reports whether the chunk is too large for more rows.
func (c *Chunk) Full() bool { return c.bytes >= largestBatch }

// Index is an index by which a table can be read in chunks: it is unique for all rows at all times, and has no nulls.
type Index struct {
	ID      string // "" for the primary key
	Columns []string
}

// ErrNoUniqueKey means that no Index has the columns of a table's key.
var ErrNoUniqueKey = errors.New("no key that is known to be unique")

// ChunkIndex returns the index whose columns are the key of a table's records. Unless that is the primary key, it calls others,
// which returns an id and a name for each column of each other Index, in order.
func ChunkIndex(table string, key, primary []string, others func() ([][]string, error)) (Index, error) {
	isKey := func(columns []string) bool {
		return len(key) > 0 && slices.Equal(slices.Sorted(slices.Values(key)), slices.Sorted(slices.Values(columns)))
	}
	if isKey(primary) {
		return Index{Columns: primary}, nil
	}
	rows, err := others()
	if err != nil {
		return Index{}, err
	}
	columns := map[string][]string{}
	for _, row := range rows {
		columns[row[0]] = append(columns[row[0]], row[1])
	}
	for _, id := range slices.Sorted(maps.Keys(columns)) {
		if isKey(columns[id]) {
			return Index{id, columns[id]}, nil
		}
	}
	return Index{}, fmt.Errorf("the records of %s have %w; use a primary key, or name the columns of "+
		"a unique index in message.key.columns: it must be valid, neither partial nor deferrable, and on plain NOT NULL columns",
		table, ErrNoUniqueKey)
}

// UnknownTableError is the error for a table that is not among those that a connector follows.
type UnknownTableError struct{ error }

// UnknownTable returns an UnknownTableError.
func UnknownTable(table string, followed []string) error {
	if len(followed) == 0 {
		return UnknownTableError{fmt.Errorf("the connector follows neither %s nor any other table; check table.include.list", table)}
	}
	return UnknownTableError{fmt.Errorf("the connector follows no table %s; add it to table.include.list, or use a name such as %s",
		table, strings.Join(followed[:min(len(followed), 3)], ", "))}
}

// Mark is a place in the log of one server.
type Mark struct{ File, Offset uint64 }

// Before reports whether m comes before other.
func (m Mark) Before(other Mark) bool {
	return cmp.Or(cmp.Compare(m.File, other.File), cmp.Compare(m.Offset, other.Offset)) < 0
}

// Horizon is how far a source has read the log. It is safe for concurrent use.
type Horizon struct {
	mu      sync.Mutex
	mark    Mark
	batches int64
}

// Get returns a mark, and how many batches with records Poll must have returned for all changes before it. The mark is zero
// until the source follows the log.
func (h *Horizon) Get() (mark Mark, batches int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mark, h.batches
}

// Reach says that all changes before a mark are in this batch or in earlier ones.
func (b *Batch) Reach(mark Mark) {
	h := &b.Horizon
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mark.Before(mark) {
		h.mark, h.batches = mark, b.taken+int64(min(len(b.Records), 1))
	}
}
