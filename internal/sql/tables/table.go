// Package tables presents topics as tables. It owns what a table's columns are, whether they come from registered schemas, from a
// sample or from a declaration, and how a record's bytes become the values of those columns.
//
// A record that does not fit is an error, and never a NULL. No error quotes a value.
package tables

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/flink"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// The columns that every table has beside the fields of its values. SELECT * leaves them out.
const (
	TimestampColumn = "_timestamp"
	KeyColumn       = "_key"
	PartitionColumn = "_partition"
	OffsetColumn    = "_offset"
	HeadersColumn   = "_headers"
	ValueColumn     = "_value" // the whole value; the only column of a topic whose values have no fields
	OpColumn        = "_op"    // only with Changes

	// ExportedPartitionColumn is the name that PartitionColumn has in exports.
	ExportedPartitionColumn = "_kafka_partition"
)

// Reading says which rows a topic's records give. The values are those of the option 'read'.
type Reading string

// The ways to read a topic.
const (
	Stream      Reading = "stream"  // a row for each record that is no tombstone
	CurrentRows Reading = "table"   // the latest row of each key
	Changes     Reading = "changes" // a row for each change, also for a deletion
	Inserts     Reading = "inserts" // a row for each creation, and for each row that only a snapshot has
)

// Catalog finds tables.
type Catalog interface {
	// Table returns a table that the caller may change. If there is no such topic, the error is a *syntax.Error.
	Table(ctx context.Context, name syntax.Name) (*Table, error)
}

// Table describes a topic.
type Table struct {
	Name    string
	TopicID string   // of the topic that was sampled; may be empty
	Columns []Column // the fields, the computed columns, and then the extra ones
	Read    Reading
	Version planversion.Version // of the plan that reads it
	Flink   *flink.Table        // nil unless a script has declared it so
	// Index is nil unless the topic has a key index, and the sample has shown how its keys are encoded.
	Index *KeyIndex

	IsEnvelope bool // the values are Debezium's change events
	HasPayload bool // keys or values are wrapped in JsonConverter's schema and payload
	// SchemaFormat is that of the values' registered schemas. It is empty if they have none.
	SchemaFormat schema.Format
	// Versions returns all schemas of the values' subject. It is nil unless the table is that of a running query.
	Versions func(context.Context) ([]*schema.Schema, error)

	PrimaryKey []string // empty if the record's key identifies a row
	// IsKeyless means that only its PrimaryKey makes the topic a table, so the keys of its records may mean anything.
	IsKeyless bool
	// These are for Flink's tables; see flink_keys.go. IgnoresKeys means that columns identify the rows, also in a deletion. UsesBefore
	// means that all of them do, for change events. DoubtsKeys means that only the sample has said that the keys of such events do.
	IgnoresKeys, UsesBefore, DoubtsKeys bool
	// KeyCopies has the paths of the fields that have repeated the key, or its field with their name, in all of the sample. It is nil if that is unknown.
	KeyCopies []string
	Watermark *syntax.Watermark
	// IsPolicyUnknown means that the user may not see whether the topic is compacted, and has not said how to read it.
	IsPolicyUnknown bool
	IsReadDeclared  bool
	// IsSealed means that the topic has a mask for some users, so * stands only for its columns. A copy passes its masks on instead.
	IsSealed bool
	// MayLackStart allows current rows although the topic's oldest records are gone.
	MayLackStart bool

	Offsets int64    // that the topic had when it was sampled
	Sampled int      // the number of records from which the columns come
	Caveats []string // warnings for every query of the table
	notes   map[string]Note
	masks   [][]string
	history history

	excepted []string // see Except

	refusesRenames bool        // see RenamesOption
	unreadKeys     *unreadKeys // nil for most tables
	uniqueKeys     string      // the value of uniqueKeysOption, if it is declared
	sharesKeys     func() bool // see sampleSharesKeys; may be nil

	// IsContinuous must be set before Declare, if a continuous query reads the table.
	IsContinuous bool
	// MeetsState means that the statement groups, joins or ranks rows. It must be set before a decoder is made; see precision.go.
	MeetsState bool
	// IsFormatOpen means that neither a sample nor the declaration says whether the values are change events.
	IsFormatOpen bool
	// NeedsCommits means that the plan would use the times of the commits, if they were.
	NeedsCommits    bool
	isTableByEvents bool // its topic is not compacted

	hasTypes  bool            // see typed.go
	keySchema *connect.Schema // nil unless the table hasTypes, and its keys have logical ones

	keyFormat, valueFormat numberFormat
	unreadValues           error             // see CheckSample
	sampledNames           map[string]string // of the columns and fields that have the declaration's spelling instead, by pathKey
	seen                   *seen             // nil until Finish
}

// Column is a column of a table.
type Column struct {
	Name     string
	Type     value.Type   // not set for a computed column
	Computed *syntax.Expr // nil for others
	IsExtra  bool
	// IsDeclared means that the user has chosen the type. Values then convert to it if that loses nothing, as "7" does to 7.
	IsDeclared bool
	// IsAlias means that it is computed only as another name for a column, which can then serve as a key.
	IsAlias bool
	// IsBorrowed means that only another part of a union has shown the field; see Table.Borrow.
	IsBorrowed bool

	isMixed bool // it has a guessed type, to which values convert as to a declared one
}

// Note is what a sample says about a column or a field, beyond its type.
type Note struct {
	Untyped, Likely string // why its type is JSON, and which type would suit it
	IsNumerals      bool
	IsBase64        bool // it is text, and looks like short binary data
	HasTimes        bool // it is text, but most of its values are timestamps

	guess      value.Kind // see Table.Guess
	hasNoValue bool

	bytes binaryPart // only for KeyColumn and ValueColumn
	types string     // only for TypeColumn
}

// Finish must be called after any declaration.
func (t *Table) Finish() error {
	t.addTypeColumn()
	t.seen = &seen{}
	return t.CheckSample()
}

// CheckSample returns the error of a registry that has not answered for sampled values which may be numbers. A declaration of their format
// removes it.
func (t *Table) CheckSample() error { return t.unreadValues }

// Masks returns what Hide has set.
func (t *Table) Masks() [][]string { return t.masks }

// Note returns the note for a column, or for a field below it.
func (t *Table) Note(path []string) Note {
	if c := t.Column(path[0]); c == nil || c.IsDeclared {
		return Note{}
	}
	return t.notes[pathKey(path)]
}

func pathKey(path []string) string { return strings.Join(path, "\x00") }

// newTable adds the extra columns to the fields. A field with the name of an extra column hides that.
func newTable(name string, fields []value.Field, key, whole value.Type) *Table {
	t := &Table{Name: name, Read: Stream}
	for _, f := range fields {
		t.Columns = append(t.Columns, Column{Name: f.Name, Type: f.Type})
	}
	text := value.Of(value.String)
	for _, extra := range []value.Field{
		{Name: TimestampColumn, Type: value.Of(value.TimestampLTZ)},
		{Name: KeyColumn, Type: key},
		{Name: PartitionColumn, Type: value.Of(value.Bigint)},
		{Name: OffsetColumn, Type: value.Of(value.Bigint)},
		{Name: HeadersColumn, Type: value.Type{Kind: value.Map, Item: &text}},
		{Name: ValueColumn, Type: whole},
	} {
		if t.Column(extra.Name) == nil {
			t.Columns = append(t.Columns, Column{Name: extra.Name, Type: extra.Type, IsExtra: true})
		}
	}
	return t
}

// Column returns the column with exactly that name, or nil.
func (t *Table) Column(name string) *Column {
	if i := slices.IndexFunc(t.Columns, func(c Column) bool { return c.Name == name }); i >= 0 {
		return &t.Columns[i]
	}
	return nil
}

// Find returns the column that a statement's name stands for, or nil.
func (t *Table) Find(name syntax.Name) *Column {
	if i := name.Find(t.Names()); i >= 0 {
		return &t.Columns[i]
	}
	if strings.EqualFold(name.Text, ExportedPartitionColumn) {
		return t.Column(PartitionColumn)
	}
	return nil
}

// Names returns the names of all columns.
func (t *Table) Names() []string {
	names := make([]string, len(t.Columns))
	for i, c := range t.Columns {
		names[i] = c.Name
	}
	return names
}

// Star returns the columns of SELECT *.
func (t *Table) Star() (columns []Column) {
	hasFields := slices.ContainsFunc(t.Columns, Column.isField)
	for _, c := range t.Columns {
		if !c.IsExtra && !c.IsBorrowed || c.Name == ValueColumn && !hasFields && t.Flink == nil || c.Name == OpColumn {
			columns = append(columns, c)
		}
	}
	return columns
}

func (c Column) isField() bool { return !c.IsExtra && c.Computed == nil }

// Retype returns a format for the declaration that gives a column, or a field below it, a type.
func (t *Table) Retype(path []string) string {
	var b strings.Builder
	b.WriteString("CREATE TEMPORARY TABLE " + QuoteTopic(t.Name) + " (")
	for i, name := range path {
		if i > 0 {
			b.WriteString("ROW<")
		}
		b.WriteString(strings.ReplaceAll(value.QuoteName(name), "%", "%%") + " ")
	}
	return b.String() + "%s" + strings.Repeat(">", len(path)-1) + ");"
}

// TieWarning says that some versions of the table's rows have no order.
func (t *Table) TieWarning(count int64) string {
	return fmt.Sprintf("%d of the rows of %s have records with the same timestamp in several partitions, so it is unknown which is the latest; "+
		"write them with the row's key as their key, which keeps them in one partition", count, t.Name)
}

// QuoteTopic returns a topic's name as a statement has it.
func QuoteTopic(name string) string {
	if value.IsReserved(name) || strings.Contains(name, "--") {
		return value.QuoteName(name)
	}
	return name
}
