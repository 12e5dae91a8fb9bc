package catalog

// This file loads the embedded descriptions of PostgreSQL's types, tables and keywords.

import (
	_ "embed"
	"strconv"
	"strings"
	"sync"

	"github.com/gregorhq/gregor/internal/base/must"
	"github.com/gregorhq/gregor/internal/sql/pglex"
	"github.com/gregorhq/gregor/internal/sql/pgvalue"
)

var (
	//go:embed types.txt
	typesText string
	//go:embed tables.txt
	tablesText string
	//go:embed keywords.txt
	keywordsText string
	//go:embed views.sql
	viewsText string
)

// schema is the part of the catalog that is the same for all users. It never changes.
type schema struct {
	types      []*dataType
	typeByName map[kind]*dataType
	typeByOID  map[int64]*dataType
	typeBySQL  map[string]kind // by names such as "double precision"
	tables     []*table
	tableNamed map[[2]string]*table // by schema and name
	keywords   map[string]string    // the catcode of each
	functions  map[string]*function
}

var (
	loadOnce sync.Once
	loaded   *schema
)

// builtin loads the schema at its first use, since most runs of the binary never need it.
func builtin() *schema {
	loadOnce.Do(func() {
		loaded = &schema{functions: allFunctions()}
		loaded.loadTypes()
		loaded.loadTables()
		loaded.loadKeywords()
	})
	return loaded
}

// dataType is a row of pg_type.
type dataType struct {
	name                                     kind
	oid, array, item, length, collation      int64
	class, category, align, storage, routine string // routine is typinput without its "in"
	sqlName                                  string
}

// table is a relation: one of the catalog's own, or a topic.
type table struct {
	schema, name, relkind string
	oid                   int64
	columns               []column      // nil for a topic
	view                  []pglex.Token // its query, if views.sql has one
	rows                  func(*run) []row
}

type column struct {
	name     string
	kind     kind
	modifier int32
}

// entries returns the words of each line that is no comment, with those of the indented lines after it.
func entries(text string) (all [][]string) {
	for line := range strings.Lines(strings.ReplaceAll(text, "\n\t", " ")) {
		if line[0] != '#' {
			all = append(all, strings.Fields(line))
		}
	}
	return all
}

func number(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	must.Be(err == nil, "the embedded catalog has a malformed number")
	return n
}

func (s *schema) loadTypes() {
	s.typeByName, s.typeByOID = map[kind]*dataType{}, map[int64]*dataType{}
	s.typeBySQL = map[string]kind{"int": "int4", "decimal": "numeric", "float": "float8", "char": "bpchar", "char varying": "varchar"}
	for _, f := range entries(typesText) {
		t := &dataType{oid: number(f[0]), name: kind(f[1]), array: number(f[2]), length: number(f[3]), class: f[4], category: f[5],
			align: f[6], storage: f[7], collation: number(f[8]), routine: strings.TrimSuffix(f[9], "in"),
			sqlName: strings.Join(f[10:], " ")}
		s.types = append(s.types, t)
		s.typeBySQL[t.sqlName] = t.name
		align := "i"
		if t.align == "d" {
			align = "d"
		}
		if t.array != 0 {
			s.types = append(s.types, &dataType{oid: t.array, name: "_" + t.name, item: t.oid, length: -1, class: t.class, category: "A",
				align: align, storage: "x", collation: t.collation, routine: "array_", sqlName: t.sqlName + "[]"})
		}
	}
	for _, t := range s.types {
		s.typeByName[t.name], s.typeByOID[t.oid] = t, t
	}
}

func (s *schema) loadTables() {
	s.tableNamed = map[[2]string]*table{}
	sources := rowSources()
	for _, f := range entries(tablesText) {
		t := &table{oid: number(f[1]), relkind: f[2]}
		t.schema, t.name, _ = strings.Cut(f[0], ".")
		t.rows = sources[t.name]
		for _, field := range f[3:] {
			name, typeName, _ := strings.Cut(field, ":")
			t.columns = append(t.columns, column{name, kind(typeName), -1})
		}
		s.tables = append(s.tables, t)
		s.tableNamed[[2]string{t.schema, t.name}] = t
	}
	// This function reads like a table, but pg_class does not list it.
	s.tableNamed[[2]string{"", keywordsFunction}] = &table{name: keywordsFunction, rows: keywordRows,
		columns: []column{{"word", "text", -1}, {"catcode", "char", -1}}}
	tokens, err := pglex.All(viewsText)
	must.Be(err == nil, "the embedded views are malformed")
	for _, view := range pglex.Split(tokens) {
		s.tableNamed[[2]string{view[0].Text, view[2].Text}].view = view[4:]
	}
}

func (s *schema) loadKeywords() {
	s.keywords = map[string]string{}
	for _, f := range entries(keywordsText) {
		for _, word := range f[1:] {
			s.keywords[word] = f[0]
		}
	}
}

// systemTable returns nil if there is none. The schema pg_catalog comes first in each search path.
func systemTable(schema, name string) *table {
	if schema == "" {
		schema = "pg_catalog"
	}
	return builtin().tableNamed[[2]string{schema, name}]
}

func isSystemSchema(name string) bool { return name == "pg_catalog" || name == "information_schema" }

// kind is the typname of a type, which starts with "_" for an array.
type kind string

const (
	// anything is the kind of NULL, and of an expression that fails when it runs.
	anything kind = ""
	// unknown is the kind of a quoted literal or an open parameter, until its context gives it one.
	unknown kind = "unknown"
)

func (k kind) isOpen() bool { return k == anything || k == unknown }

func (k kind) isArray() bool { return strings.HasPrefix(string(k), "_") }

func (k kind) isInteger() bool { return k == "int2" || k == "int4" || k == "int8" }

// isAlias reports whether the kind is an OID that prints as a name.
func (k kind) isAlias() bool {
	return k == "regclass" || k == "regtype" || k == "regnamespace" || k == "regrole"
}

// orText returns the kind that an expression has when nothing gives it one.
func (k kind) orText() kind {
	if k.isOpen() {
		return "text"
	}
	return k
}

func (k kind) item() kind {
	if k.isArray() {
		return k[1:]
	}
	return anything
}

// family is equal for kinds whose values SQLite can compare.
func (k kind) family() kind {
	switch {
	case k.isArray():
		return "_" + k.item().family()
	case k.isInteger(), k.isAlias(), k == "oid", k == "numeric", k == "float4", k == "float8":
		return "numeric"
	case k == "name", k == "varchar", k == "bpchar", k == "char", k == "regproc", k == "pg_node_tree":
		return "text"
	}
	return k
}

// oid returns the type that a client sees, which is text if the port has no format for the kind.
func (k kind) oid() pgvalue.OID {
	if t := builtin().typeByName[k]; t != nil {
		if _, isKnown := pgvalue.TypeOf(pgvalue.OID(t.oid)); isKnown {
			return pgvalue.OID(t.oid)
		}
	}
	if k.isArray() {
		return kind("_text").oid()
	}
	return kind("text").oid()
}

// kindOf returns anything for a type that the catalog lacks.
func kindOf(oid pgvalue.OID) kind {
	if t := builtin().typeByOID[int64(oid)]; t != nil {
		return t.name
	}
	return anything
}
