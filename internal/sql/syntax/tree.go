// Package syntax parses Gregor's SQL. It knows neither topics nor the types of columns. Each error has a position, and
// says what to write instead. What the dialect leaves out is rejected by its name.
package syntax

import (
	"time"

	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Span is a range of bytes in a script.
type Span struct{ Start, End int }

// At returns the span. It lets the nodes that embed one say where they are.
func (s Span) At() Span { return s }

// Name is the name of a topic, a column or an alias.
type Name struct {
	Span
	Text     string
	IsQuoted bool
	IsField  bool // it follows ->, so what precedes it is no table
	// These are for the PostgreSQL port. A name without quotes is in lower case there, and one in quotes must match exactly.
	IsPostgres, HasSchema bool
}

// Statement is a *Select, *Declaration, *View, *Set, *Show, *Describe, *Explain, *Create, *Control, *StatementSet or *Forget.
type Statement interface{ At() Span }

// Select is a query.
type Select struct {
	Span
	With       []*View
	IsDistinct bool
	DistinctOn []*Expr
	Items      []Item
	Sources    []Source // empty without FROM; all but the first are joined
	Where      *Expr
	GroupBy    []*Expr
	Sets       [][]int // of ROLLUP, CUBE and GROUPING SETS, as places in GroupBy; nil without them
	Having     *Expr
	Qualify    *Expr
	OrderBy    []Order
	Limit      int64 // NoLimit without LIMIT or OFFSET, and AllRows with only OFFSET
	Offset     int64
	Counts     *RowCounts // if it is not nil, the binder sets Limit and Offset
	Emit       *Emit
	Match      *Match // if it is not nil, there is one source, and no other clause
	Objections []Objection
	// Operator is Intersect or Except for a SELECT * whose one source has the two operands, and otherwise empty.
	Operator string
	IsValues bool // it is a row of VALUES
}

// View is CREATE TEMPORARY VIEW, or an entry of WITH.
type View struct {
	Span
	Name    Name
	Columns []Name // nil if they keep their names
	Select  *Select

	IfNotExists bool
}

// Objection is a mistake that earlier plan versions accept. The tree has their reading of it. So one parser serves all versions, and
// a script can be parsed before it is known which query it replaces.
type Objection struct {
	Since   planversion.Change
	Mistake *Error
	Fault   string // what earlier versions do
}

// NoLimit is the Limit of a query without one. AllRows is more than any topic has, and leaves room to add an Offset.
const NoLimit, AllRows = -1, 1 << 61

// Item is an entry of the list after SELECT.
type Item struct {
	Span
	Expr   *Expr  // nil for *
	Alias  Name   // for an expression without AS, it has its text and no position
	Of     []Name // what precedes .*
	Except []Name
}

// Source is a table after FROM or JOIN.
type Source struct {
	Span
	Table, Alias Name
	Queries      []*Select // instead of a table: a subquery, or the branches of UNION ALL
	Columns      []Name    // new names for their columns, or nil
	Window       *Window
	// Unnest is an array or a map, instead of a table.
	Unnest        *Expr
	HasOrdinality bool
	IsFunction    bool // Unnest is the call of a function that gives rows; see IsSetFunction
	// IsLeft and IsRight say which side keeps its rows without a match. A full join has both.
	IsLeft, IsRight bool
	// A source after a comma or CROSS JOIN has neither On nor Using.
	AsOf, On *Expr
	Using    []Name
}

// The window functions.
const (
	Tumble   = "TUMBLE"
	Hop      = "HOP"
	Session  = "SESSION"
	Cumulate = "CUMULATE"
)

// Window is the call of a window function.
type Window struct {
	Span
	Function    string
	Time        *Expr
	Size, Slide time.Duration // a session has its gap in both
	PartitionBy []*Expr
	// IsInGroupBy means that the query has the older form, GROUP BY TUMBLE(…), and so groups by the bounds.
	IsInGroupBy bool
}

// Order is an entry of ORDER BY.
type Order struct {
	Expr                     *Expr
	IsDescending, NullsFirst bool
}

// Emit is EMIT CHANGES, or EMIT FIRST PER … EVERY ….
type Emit struct {
	Span
	IsFirst bool
	Per     []*Expr
	Every   time.Duration
}

// Declaration is CREATE TEMPORARY TABLE, which overrides only what it names, or Flink's CREATE TABLE; see IsFlink.
type Declaration struct {
	Span
	IfNotExists bool
	Table       Name
	Columns     []Column
	Key         []Name
	Watermark   *Watermark
	Options     []Option
}

// Column has either a type or an expression.
type Column struct {
	Name     Name
	Type     value.Type
	Computed *Expr

	// Only Flink's tables need these.
	Spelling  Spelling
	Metadata  *Option // its Key is the name after METADATA FROM
	IsVirtual bool
}

// Spelling has what a type says beyond its value.Type. Flink's formats depend on it.
type Spelling struct {
	Name       string     // such as INT or FLOAT
	Digits     *int       // of a time
	IsRequired bool       // NOT NULL
	Parts      []Spelling // of its item, or of each field
}

// Watermark names a table's event time, and how late a record may be.
type Watermark struct {
	Column   *Expr
	Lateness time.Duration
}

// Option is a key and its value, after WITH or SET.
type Option struct {
	Span
	Key, Value string
}

// Set changes a setting for the rest of a script.
type Set struct{ Option }

// Show is SHOW TABLES or SHOW QUERIES.
type Show struct {
	Span
	IsQueries bool
}

// Describe asks for the columns of a table.
type Describe struct {
	Span
	Table Name
}

// Explain asks for the plan of a *Select or a *Create.
type Explain struct {
	Span
	Statement Statement
}

// Create is CREATE TABLE … AS SELECT, CREATE MATERIALIZED VIEW or INSERT INTO, which start a continuous query.
type Create struct {
	Span
	Output             Name
	IsInsert, Replaces bool
	Columns            []Name // after INSERT INTO a table of Flink's; may be nil
	Options            []Option
	Select             *Select
}

// StatementSet is Flink's way to start several queries together.
type StatementSet struct {
	Span
	Inserts []*Create
}

// Forget is DROP TABLE or DROP VIEW in a script of Flink's. It deletes no records.
type Forget struct {
	Span
	Name             Name
	IsView, IfExists bool
}

// Control is DESCRIBE, PAUSE, RESUME, RESET or DROP QUERY.
type Control struct {
	Span
	Verb     string
	Query    Name
	IfExists bool
}

// ExprKind says which fields of an Expr are set.
type ExprKind int

// The kinds of expressions.
const (
	Literal   ExprKind = iota // Value
	Interval                  // Months and Duration
	Path                      // Names, such as those of o.address.city
	Member                    // Args[0] and Names[0], for a field of what is no path
	Cast                      // Name, Args[0] and Type; also a literal such as DATE '2027-01-31'
	Call                      // Name and Args; also an operator
	Subquery                  // Query, as a value; with Args[0], what precedes IN; after EXISTS, that is its Name
	Parameter                 // Value is its number, from 1
)

// Expr is an expression.
//
// An operator is a Call with its symbol or its words as the Name: "<=", "IS NULL", "[]". Negations such as NOT IN are a NOT
// around the operator. The Args of CASE are its conditions and results in turn, and then the result after ELSE.
type Expr struct {
	Span
	Kind     ExprKind
	Name     string // in upper case
	Args     []*Expr
	Value    value.Value
	Months   int
	Duration time.Duration
	Names    []Name
	Type     value.Type
	// Digits is the precision of a cast to a time, or nil.
	Digits   *int
	Spelling Spelling // of the type of CAST

	Word       string // the unit of EXTRACT, FLOOR or TIMESTAMPDIFF, or the side of TRIM
	IsDistinct bool
	IsStar     bool // COUNT(*); COUNT(A.*) also has Names
	Filter     *Expr
	Over       *Over
	// OrderBy is the order of an aggregate's values. It follows the arguments, or WITHIN GROUP.
	OrderBy       []Order
	IsWithinGroup bool
	Query         *Select

	height int
}
