package postgres

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// catalog reads the definitions of tables and types.
type catalog struct {
	conn  *pgconn.PgConn
	types map[uint32]pgType
	modes
	unchecked bool // the database has no encoding, so text may not be UTF-8

	identityKeys bool // see identityKeyOption
}

// query runs a query and returns its rows as strings. Numbers and booleans are never NULL in this package's queries; in
// other columns, NULL becomes the empty string.
func query(ctx context.Context, conn *pgconn.PgConn, sql string) ([][]string, error) {
	results, err := conn.Exec(ctx, sql).ReadAll()
	if err != nil {
		return nil, err
	}
	var rows [][]string
	for _, result := range results {
		for _, values := range result.Rows {
			row := make([]string, len(values))
			for i, v := range values {
				row[i] = string(v)
			}
			rows = append(rows, row)
		}
	}
	return rows, nil
}

// literal quotes a string for SQL.
func literal(s string) string {
	return "E'" + strings.NewReplacer(`\`, `\\`, "'", `\'`).Replace(s) + "'"
}

// identifier quotes the name of a table or column.
func identifier(s string) string { return `"` + strings.ReplaceAll(s, `"`, `""`) + `"` }

func number(s string) int64 { n, _ := strconv.ParseInt(s, 10, 64); return n }

// major returns the server's major version.
func (c *catalog) major() int64 {
	return number(numbers(c.conn.ParameterStatus("server_version") + " 0")[0])
}

func (c *catalog) typeByID(ctx context.Context, id uint32, modifier int32) (dataType, error) {
	t, ok := c.types[id]
	if !ok {
		rows, err := query(ctx, c.conn, fmt.Sprintf(`SELECT typname, typtype, typbasetype, typtypmod, typelem, typcategory,
			(SELECT string_agg(enumlabel, ',' ORDER BY enumsortorder) FROM pg_enum WHERE enumtypid = t.oid), typdelim FROM pg_type t WHERE oid = %d`, id))
		if err != nil {
			return dataType{}, err
		}
		if len(rows) > 0 { // the type may have since been dropped
			r := rows[0]
			t = pgType{name: r[0], kind: r[1][0], base: uint32(number(r[2])), modifier: int32(number(r[3])), element: uint32(number(r[4])), labels: r[6], delimiter: r[7][0]}
			t.isArray = r[5] == "A" && t.name != "int2vector" && t.name != "oidvector" // these have their own text form
		}
		c.types[id] = t
	}
	switch {
	case t.kind == 'd':
		return c.typeByID(ctx, t.base, t.modifier)
	case t.isArray && t.element != 0:
		element, err := c.typeByID(ctx, t.element, modifier)
		if err != nil {
			return dataType{}, err
		}
		return arrayOf(element, t.delimiter), nil
	}
	return typeOf(t, modifier, c.modes), nil
}

// definition is a column as the catalog describes it.
type definition struct {
	name      string
	typeID    uint32
	modifier  int32
	notNull   bool
	ifUnset   string // the expression for the default
	generated bool
}

// isNotNull says whether a column in pg_attribute has no NULL. Since PostgreSQL 18, old rows can break a constraint that is NOT VALID.
const isNotNull = `attnotnull AND NOT EXISTS (SELECT FROM pg_constraint
	WHERE conrelid = attrelid AND contype = 'n' AND conkey[1] = attnum AND NOT convalidated)`

// columns returns the current columns of a table, and the names of its primary key columns.
func (c *catalog) columns(ctx context.Context, table uint32) (all []definition, key []string, err error) {
	rows, err := query(ctx, c.conn, fmt.Sprintf(`SELECT attname, atttypid, atttypmod, `+isNotNull+`, pg_get_expr(adbin, adrelid), to_jsonb(a) ->> 'attgenerated' FROM pg_attribute a
		LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum WHERE attrelid = %d AND attnum > 0 AND NOT attisdropped ORDER BY attnum`, table))
	if err != nil {
		return nil, nil, err
	}
	for _, r := range rows {
		all = append(all, definition{r[0], uint32(number(r[1])), int32(number(r[2])), r[3] == "t", r[4], r[5] != ""})
	}
	rows, err = query(ctx, c.conn, fmt.Sprintf(`SELECT attname FROM pg_index, unnest(indkey) WITH ORDINALITY AS k(attnum, position)
		JOIN pg_attribute a USING (attnum) WHERE indrelid = %d AND %s AND a.attrelid = indrelid
		AND position <= indnkeyatts ORDER BY position`, table, c.isKeyIndex()))
	for _, r := range rows {
		key = append(key, r[0])
	}
	return all, key, err
}

// hasDeferrableKey reports whether a table's primary key is DEFERRABLE.
func (c *catalog) hasDeferrableKey(ctx context.Context, table uint32) (bool, error) {
	rows, err := query(ctx, c.conn, fmt.Sprintf("SELECT FROM pg_index WHERE indrelid = %d AND indisprimary AND NOT indimmediate", table))
	return len(rows) > 0, err
}

// ancestors returns the qualified names of the tables that a table is a partition or a child of, at any distance.
func (c *catalog) ancestors(ctx context.Context, table uint32) (names []string, err error) {
	rows, err := query(ctx, c.conn, fmt.Sprintf(`WITH RECURSIVE above AS (SELECT inhparent FROM pg_inherits WHERE inhrelid = %d
		UNION SELECT i.inhparent FROM pg_inherits i JOIN above ON inhrelid = above.inhparent)
		SELECT nspname || '.' || relname FROM above JOIN pg_class c ON c.oid = inhparent JOIN pg_namespace n ON n.oid = relnamespace`, table))
	for _, r := range rows {
		names = append(names, r[0])
	}
	return names, err
}

// possibleAncestors stands in for ancestors if a table has been dropped, since the catalog no longer says whose masks
// apply to it. It returns the partitioned and parent tables that have all of the given columns, or no others.
func (c *catalog) possibleAncestors(ctx context.Context, columns []definition) (names []string, err error) {
	own := make([]string, len(columns))
	for i, d := range columns {
		own[i] = literal(fmt.Sprint(d.typeID, " ", d.name))
	}
	rows, err := query(ctx, c.conn, fmt.Sprintf(`SELECT nspname || '.' || relname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace,
		LATERAL (SELECT array_agg(atttypid || ' ' || attname) FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped) a (theirs),
		(SELECT ARRAY[%s]::text[]) b (own) WHERE (relkind = 'p' OR relkind = 'r' AND relhassubclass) AND (theirs @> own OR theirs <@ own)`, strings.Join(own, ", ")))
	for _, r := range rows {
		names = append(names, r[0])
	}
	return names, err
}

// relation names a table.
type relation struct {
	id           uint32
	schema, name string
	ancestors    []string
}

func (r relation) String() string { return r.schema + "." + r.name }
func (r relation) quoted() string { return identifier(r.schema) + "." + identifier(r.name) }

// table converts the rows of a table.
type table struct {
	*debezium.Table
	relation
	columns []column // the columns that records contain

	definitions []definition // of all columns
	key         []string
	isAhead     bool // see debezium.Chunk
	inStream
}

// inStream is what only the stream knows of a table.
type inStream struct {
	identity   []string // the columns of the replica identity
	deferrable bool     // the key is, and the database sends whole old rows
	isCurrent  bool     // the ledger was at least as new as this definition
	hasRecord  bool
	hasRow     bool     // such a record was no deletion
	narrow     []string // the partitions that lack REPLICA IDENTITY FULL
	from       *listed  // for queries; nil until one is needed
	withheld   []int    // the indexes of the columns that the database sends, and that the definition lacks
}

type column struct {
	dataType
	name  string
	index int // the column's index in a row
}

// newTable returns a table containing the given columns, minus any that the filter excludes. The table has no key if a
// column of the primary key is missing, because the database does not send it.
func (s *source) newTable(ctx context.Context, r relation, definitions []definition, key []string) (t *table, err error) {
	t = &table{relation: r, definitions: definitions}
	if t.key, err = s.keyOf(r, definitions, key); err != nil {
		return nil, err
	}
	if err := s.changes.CheckHidden(r.schema, r.name, namesOf(definitions), r.ancestors); err != nil {
		return nil, err
	}
	described := debezium.Definition{Container: r.schema, Name: r.name, Ancestors: r.ancestors, Key: t.key}
	known := s.described(r)
	for i, d := range definitions {
		if !s.filter.Column(r.schema, r.name, d.name, r.ancestors...) {
			continue
		}
		past, isKnown := known.pastOf(d.name)
		t.isAhead = t.isAhead || !isKnown
		if slices.Contains(t.key, d.name) {
			past = debezium.Past{}
		}
		converted, filling, err := s.fieldType(ctx, r, d, past)
		if err != nil {
			return nil, err
		}
		t.columns = append(t.columns, column{converted, d.name, i})
		described.Columns = append(described.Columns, connect.Field{Name: d.name, Schema: converted.schema})
		described.Lengths = append(described.Lengths, converted.length)
		described.Fillings = append(described.Fillings, filling)
	}
	t.Table, err = s.changes.Define(described)
	return t, err
}

// columnType returns the type of a column, with a schema of its own.
func (s *source) columnType(ctx context.Context, r relation, d definition) (converted dataType, err error) {
	converted = simple(connect.TypeString, asText)
	if !s.filter.AsText(r.schema, r.name, d.name, r.ancestors...) {
		if converted, err = s.catalog.typeByID(ctx, d.typeID, d.modifier); err != nil {
			return converted, err
		}
	}
	if s.catalog.unchecked {
		converted.decode = onlyUTF8(converted.decode)
	}
	own := *converted.schema
	own.Optional = !d.notNull
	if t := s.catalog.types[d.typeID]; t.kind == 'e' || slices.Contains(typesWithDefaults, t.name) && own.Type != connect.TypeStruct {
		own.Default = defaultOf(d, converted)
	}
	converted.schema = &own
	return converted, nil
}

func namesOf(definitions []definition) []string {
	names := make([]string, len(definitions))
	for i, d := range definitions {
		names[i] = d.name
	}
	return names
}

// keyOf returns the columns that form the key of a table's records.
func (s *source) keyOf(r relation, definitions []definition, primary []string) ([]string, error) {
	names := namesOf(definitions)
	if slices.ContainsFunc(primary, func(name string) bool { return !slices.Contains(names, name) }) {
		primary = nil
	}
	return s.filter.Key(r.schema, r.name, names, primary)
}

// unidentified returns an error if the database does not send the whole key of a row that is updated or deleted.
func (t *table) unidentified() error {
	for _, name := range t.key {
		if !slices.Contains(t.identity, name) {
			remedy := "run ALTER TABLE " + t.quoted() + " REPLICA IDENTITY FULL"
			if len(t.narrow) > 0 {
				remedy += " and the same for its partitions " + some(t.narrow)
			}
			return fmt.Errorf("the replica identity of %s lacks the key column %s, so the database does not say which key a change removes; "+
				"%s, or set message.key.columns=%[1]s:%[4]s", t.relation, name, remedy, strings.Join(t.identity, ","))
		}
	}
	return nil
}

// typesWithDefaults lists the types whose defaults Debezium puts into schemas. A default on any other type would make
// converters replace NULL where Debezium's users expect to see it.
var typesWithDefaults = []string{
	"bool", "bit", "varbit", "bpchar", "varchar", "text", "numeric", "float4", "float8", "int2", "int4", "int8",
	"json", "jsonb", "xml", "uuid", "date", "time", "timestamp", "timestamptz", "interval",
}

// constant matches a default that is the same for all rows: a number or a quoted string, with an optional cast.
var constant = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^\(?(?:'((?:[^']|'')*)'|(-?[0-9.]+)|(true|false))\)?(?:::[\w .()",\[\]]+)?$`)
})

// constantDefault returns the text of a column's default, if that is a constant.
func constantDefault(d definition) (text string, isConstant bool) {
	parts := constant().FindStringSubmatch(d.ifUnset)
	switch {
	case parts == nil:
		return "", false
	case parts[3] != "":
		return parts[3][:1], true
	}
	return strings.ReplaceAll(parts[1], "''", "'") + parts[2], true
}

// defaultOf returns a column's default if it is a constant. For any other expression, it returns a zero value if the
// column is NOT NULL, as Debezium does, and nil otherwise.
func defaultOf(d definition, t dataType) any {
	if d.ifUnset == "" || d.generated || strings.HasPrefix(d.ifUnset, "NULL") {
		return nil
	}
	if text, isConstant := constantDefault(d); isConstant {
		if value, err := t.decode(text); err == nil {
			return value
		}
	}
	if d.notNull {
		return debezium.Zero(t.schema)
	}
	return nil
}

// row converts a row. It calls value(index) to get each column as text. If the database did not send a column (set is
// false), row uses the result of missing instead, whose argument is an index in t.columns. If some values cannot be
// converted, row returns the others, and the first error.
func (t *table) row(value func(index int) (text []byte, set bool), missing func(column int) any) (s *connect.Struct, fault *debezium.ColumnError) {
	s = connect.NewStruct(t.Row)
	for i, c := range t.columns {
		text, set := value(c.index)
		switch {
		case !set:
			s.Values[i] = missing(i)
		case text != nil:
			if v, err := c.decode(string(text)); err == nil {
				s.Values[i] = v
			} else if fault == nil {
				fault = &debezium.ColumnError{Column: i, Err: err}
			}
		}
	}
	return s, fault
}
