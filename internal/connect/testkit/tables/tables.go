// Package tables generates random database tables for connector tests: columns of every type, edge values, and later
// changes. It yields SQL text, and needs no database. The same options always yield the same tables.
package tables

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// Database is a dialect of SQL.
type Database string

const (
	PostgreSQL Database = "postgresql"
	MariaDB    Database = "mariadb"
	MySQL      Database = "mysql"
)

// Quote quotes the name of a table or column.
func (d Database) Quote(name string) string {
	quote := `"`
	if d != PostgreSQL {
		quote = "`"
	}
	return quote + strings.ReplaceAll(name, quote, quote+quote) + quote
}

// Session returns the statements that a connection must run before any other generated statement.
func (d Database) Session() []string {
	if d != PostgreSQL {
		return []string{"SET NAMES utf8mb4", "SET time_zone = '+00:00'", "SET sql_mode = 'STRICT_ALL_TABLES'"}
	}
	return []string{"SET client_encoding = 'UTF8'", "SET standard_conforming_strings = on", "SET DateStyle = 'ISO, YMD'", "SET IntervalStyle = postgres", "SET lc_monetary = 'C'"}
}

// Setup returns the statements that create the types that columns use. Each database needs them once.
func (d Database) Setup() []string {
	if d != PostgreSQL {
		return nil
	}
	return slices.Clone(postgresSetup)
}

// Trait is a property of a value or table that some connectors or formats cannot carry.
type Trait string

const (
	NotANumber       Trait = "not a number"      // NaN or an infinity in a decimal column
	NonFinite        Trait = "non-finite"        // NaN or an infinity in a floating-point column
	Infinity         Trait = "infinity"          // an infinite date or timestamp
	FarDate          Trait = "far date"          // a year before 1 or after 9999
	LastDate         Trait = "last date"         // a timestamp whose microseconds since 1970 do not fit in 64 bits
	EndOfDay         Trait = "end of day"        // the time 24:00
	TimeOffset       Trait = "time offset"       // a time of day in another zone than UTC
	Months           Trait = "months"            // an interval with months or years
	Multidimensional Trait = "multidimensional"  // an array of arrays
	LowerBound       Trait = "lower bound"       // an array whose first index is not 1
	ZeroDate         Trait = "zero date"         // 0000-00-00
	ZeroYear         Trait = "zero year"         // the YEAR 0000
	PartialDate      Trait = "partial date"      // a date whose month or day is 0
	HugeUnsigned     Trait = "huge unsigned"     // a BIGINT UNSIGNED of 2^63 or more
	VaryingBits      Trait = "varying bits"      // a bit string whose length neither its column nor its bytes tell
	Large            Trait = "large"             // a value that PostgreSQL stores out of line, and omits from updates
	Unicode          Trait = "unicode"           // a character that Latin-1 lacks
	OddName          Trait = "odd name"          // a column name that is not an Avro name
	NoKey            Trait = "no key"            // a table without a primary key
	NullWithDefault  Trait = "null with default" // NULL in a column that has a default
	KeyChange        Trait = "key change"        // an update of the primary key
)

// rare lists the traits that often get a whole table refused. Only one table in five has them, so that the other
// tables test the remaining values.
var rare = []Trait{NotANumber, NonFinite, Infinity, FarDate, LastDate, EndOfDay, Months, Multidimensional, LowerBound, ZeroDate, PartialDate, HugeUnsigned, VaryingBits, OddName}

// Kind is a kind of table.
type Kind string

const (
	Plain       Kind = "plain"
	Partitioned Kind = "partitioned"
	Inherited   Kind = "inherited" // only in PostgreSQL: a parent and a child, which both have rows
	Generated   Kind = "generated" // has generated columns
	Versioned   Kind = "versioned" // only in MariaDB: WITH SYSTEM VERSIONING
)

// Options selects tables.
type Options struct {
	Database Database
	Seed     uint64
	First    int // the number of the first table; a table does not depend on First or Count
	Count    int
	Kinds    []Kind          // nil for all kinds that the database has
	Without  []Trait         // traits that no table may have
	Types    func(Type) bool // reports whether columns may have a type; nil allows all types
}

// Type is a column type.
type Type struct {
	SQL    string // as in CREATE TABLE, such as "numeric(10,2)[]"
	Family string // the name without parameters, such as "numeric"; for an array or a domain, that of the underlying type
	Array  bool
	Values []Value
	key    bool // a primary key can contain the type
}

// Value is a value of a Type.
type Value struct {
	SQL    string // an expression
	Traits []Trait
}

// Column is a column of a table.
type Column struct {
	Name string
	Type
	NotNull   bool
	Default   string // an expression, or ""
	Generated string // the clause that makes it a generated column, or ""
}

// Table is a table with its rows and changes. Its first column is "n", an integer that is different in each row. Each
// statement is a single line without a final semicolon.
type Table struct {
	Database Database
	Name     string // "t" and the table's number; needs no quotes
	Kind     Kind
	Columns  []Column
	Key      []string // the names of the primary key columns
	// Parts are the tables that store the rows, and under whose names the database reports changes by default. They are
	// the partitions or the parent and its child in PostgreSQL, and otherwise only Name. Each begins with Name.
	Parts  []string
	Traits []Trait // those that occur in the table, in sorted order

	Create  []string // creates the table
	Rows    []string // inserts the initial rows
	Changes []string // inserts, updates and deletes; each changes one row, and the last one inserts the row n = Last
}

// Last is the value of "n" in the row that the last of a table's changes inserts.
const Last = 9999

// Has reports whether the table has any of the traits.
func (t *Table) Has(traits ...Trait) bool { return overlap(t.Traits, traits) }

func overlap(a, b []Trait) bool {
	return slices.ContainsFunc(a, func(t Trait) bool { return slices.Contains(b, t) })
}

// Target returns a statement that creates a plain table with the same types and primary key, but with no defaults and
// no generated columns. The name is not quoted.
func (t *Table) Target(name string) string {
	columns := slices.Clone(t.Columns)
	for i := range columns {
		columns[i].Default, columns[i].Generated = "", ""
	}
	return "CREATE TABLE " + name + " (" + t.definition(columns) + ")"
}

func (t *Table) definition(columns []Column) string {
	var parts []string
	for _, c := range columns {
		part := t.Database.Quote(c.Name) + " " + c.SQL
		switch {
		case c.Generated != "":
			part += " " + c.Generated
		case c.NotNull:
			part += " NOT NULL"
		default:
			part += " NULL"
		}
		if c.Default != "" {
			part += " DEFAULT " + c.Default
		}
		parts = append(parts, part)
	}
	if len(t.Key) > 0 {
		parts = append(parts, t.primaryKey())
	}
	return strings.Join(parts, ", ")
}

func (t *Table) primaryKey() string {
	names := make([]string, len(t.Key))
	for i, name := range t.Key {
		names[i] = t.Database.Quote(name)
	}
	return "PRIMARY KEY (" + strings.Join(names, ", ") + ")"
}

// Types returns all column types of a database.
func Types(d Database) []Type {
	switch d {
	case MariaDB:
		return mariadbTypes()
	case MySQL:
		return mysqlTypes()
	}
	return postgresTypes()
}

// Generate returns random tables. Consecutive tables take turns with the types, so that every type occurs in any 50
// tables.
func Generate(o Options) []*Table {
	types := slices.DeleteFunc(Types(o.Database), func(t Type) bool { return o.Types != nil && !o.Types(t) })
	rand.New(rand.NewPCG(o.Seed, 0)).Shuffle(len(types), func(i, j int) { types[i], types[j] = types[j], types[i] })
	kinds := o.Kinds
	if kinds == nil {
		kinds = []Kind{Plain, Plain, Plain, Partitioned, Generated, map[Database]Kind{PostgreSQL: Inherited, MariaDB: Versioned, MySQL: Plain}[o.Database]}
	}
	all := make([]*Table, o.Count)
	for i := range all {
		number := o.First + i
		g := &generator{
			Table: &Table{Database: o.Database, Name: fmt.Sprintf("t%05d", number), Kind: kinds[number%len(kinds)]},
			rand:  rand.New(rand.NewPCG(o.Seed, uint64(number)+1)), without: slices.Clone(o.Without),
		}
		if number%5 != 4 {
			g.without = append(g.without, rare...)
		}
		g.chooseColumns(types, number)
		g.create()
		g.fill()
		slices.Sort(g.Traits)
		g.Traits = slices.Compact(g.Traits)
		all[i] = g.Table
	}
	return all
}

// values returns values that are string literals with the given traits.
func values(traits []Trait, texts ...string) (all []Value) {
	for _, text := range texts {
		own := slices.Clone(traits)
		if strings.ContainsFunc(text, func(r rune) bool { return r > 0xff }) {
			own = append(own, Unicode)
		}
		all = append(all, Value{"'" + strings.ReplaceAll(text, "'", "''") + "'", own})
	}
	return all
}

func literals(texts ...string) []Value          { return values(nil, texts...) }
func with(trait Trait, texts ...string) []Value { return values([]Trait{trait}, texts...) }
func large(expression string) []Value           { return []Value{{expression, []Trait{Large}}} }

func expressions(all ...string) (result []Value) {
	for _, e := range all {
		result = append(result, Value{SQL: e})
	}
	return result
}

func integers(all ...int64) (result []Value) {
	for _, n := range all {
		result = append(result, Value{SQL: strconv.FormatInt(n, 10)})
	}
	return result
}

// newType returns a type that a primary key cannot contain.
func newType(sql string, all ...[]Value) Type {
	family, _, _ := strings.Cut(strings.ReplaceAll(sql, "(", " "), " ")
	return Type{SQL: sql, Family: family, Values: slices.Concat(all...)}
}

// keyType returns a type that a primary key can contain.
func keyType(sql string, all ...[]Value) Type {
	t := newType(sql, all...)
	t.key = true
	return t
}
