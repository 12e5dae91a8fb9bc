package postgres

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// catalog reads the definitions of tables and types.
type catalog struct {
	conn     *pgconn.PgConn
	types    map[uint32]pgType
	decimals string // decimal.handling.mode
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

func (c *catalog) typeByID(ctx context.Context, id uint32, modifier int32) (dataType, error) {
	t, ok := c.types[id]
	if !ok {
		rows, err := query(ctx, c.conn, fmt.Sprintf(`SELECT typname, typtype, typbasetype, typtypmod, typelem, typcategory,
			(SELECT string_agg(enumlabel, ',' ORDER BY enumsortorder) FROM pg_enum WHERE enumtypid = t.oid) FROM pg_type t WHERE oid = %d`, id))
		if err != nil {
			return dataType{}, err
		}
		if len(rows) > 0 { // the type may have since been dropped
			r := rows[0]
			t = pgType{name: r[0], kind: r[1][0], base: uint32(number(r[2])), modifier: int32(number(r[3])), element: uint32(number(r[4])), isArray: r[5] == "A", labels: r[6]}
		}
		c.types[id] = t
	}
	switch {
	case t.kind == 'd':
		return c.typeByID(ctx, t.base, t.modifier)
	case t.isArray && t.element != 0:
		element, err := c.typeByID(ctx, t.element, modifier)
		return arrayOf(element), err
	}
	return typeOf(t, modifier, c.decimals), nil
}

// definition is a column as the catalog describes it.
type definition struct {
	name     string
	typeID   uint32
	modifier int32
	notNull  bool
	ifUnset  string // the expression for the default
}

// columns returns the current columns of a table, and the names of its primary key columns.
func (c *catalog) columns(ctx context.Context, table uint32) (all []definition, key []string, err error) {
	rows, err := query(ctx, c.conn, fmt.Sprintf(`SELECT attname, atttypid, atttypmod, attnotnull, pg_get_expr(adbin, adrelid) FROM pg_attribute
		LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum WHERE attrelid = %d AND attnum > 0 AND NOT attisdropped ORDER BY attnum`, table))
	if err != nil {
		return nil, nil, err
	}
	for _, r := range rows {
		all = append(all, definition{r[0], uint32(number(r[1])), int32(number(r[2])), r[3] == "t", r[4]})
	}
	rows, err = query(ctx, c.conn, fmt.Sprintf(`SELECT attname FROM pg_index, unnest(indkey) WITH ORDINALITY AS k(attnum, position)
		JOIN pg_attribute a USING (attnum) WHERE indrelid = %d AND indisprimary AND a.attrelid = indrelid
		AND position <= indnkeyatts ORDER BY position`, table))
	for _, r := range rows {
		key = append(key, r[0])
	}
	return all, key, err
}

// table converts the rows of a table.
type table struct {
	*debezium.Table
	schema, name string
	columns      []column // the columns that records contain

	definitions []definition // of all columns
	primaryKey  []string
}

type column struct {
	dataType
	name  string
	index int // the column's index in a row
}

// newTable returns a table containing the given columns, minus any that the filter excludes.
func (s *source) newTable(ctx context.Context, schema, name string, definitions []definition, key []string) (*table, error) {
	t := &table{schema: schema, name: name, definitions: definitions, primaryKey: key}
	var fields []connect.Field
	for i, d := range definitions {
		if !s.filter.Column(schema, name, d.name) {
			continue
		}
		converted, err := s.catalog.typeByID(ctx, d.typeID, d.modifier)
		if err != nil {
			return nil, err
		}
		own := *converted.schema
		own.Optional = !d.notNull
		own.Default = defaultOf(d, converted)
		converted.schema = &own
		t.columns = append(t.columns, column{converted, d.name, i})
		fields = append(fields, connect.Field{Name: d.name, Schema: &own})
	}
	var err error
	t.Table, err = s.changes.NewTable(schema, name, fields, key)
	return t, err
}

// constant matches a default that is the same for all rows: a number or a quoted string, with an optional cast.
var constant = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^\(?(?:'((?:[^']|'')*)'|(-?[0-9.]+)|(true|false))\)?(?:::[a-z0-9 ()",\[\]]+)?$`)
})

// defaultOf returns a column's default if it is a constant. For any other expression, it returns a zero value if the
// column is NOT NULL, as Debezium does, and nil otherwise.
func defaultOf(d definition, t dataType) any {
	parts := constant().FindStringSubmatch(d.ifUnset)
	switch {
	case d.ifUnset == "" || strings.HasPrefix(d.ifUnset, "NULL"):
		return nil
	case parts != nil:
		text := strings.ReplaceAll(parts[1], "''", "'") + parts[2] + parts[3]
		if parts[3] != "" {
			text = text[:1]
		}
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
// false), row uses the result of missing(c) instead.
func (t *table) row(value func(index int) (text []byte, set bool), missing func(c column) any) (*connect.Struct, error) {
	s := connect.NewStruct(t.Row)
	for i, c := range t.columns {
		text, set := value(c.index)
		switch {
		case !set:
			s.Values[i] = missing(c)
		case text != nil:
			v, err := c.decode(string(text))
			if err != nil {
				return nil, fmt.Errorf("column %s of %s.%s: %w", c.name, t.schema, t.name, err)
			}
			s.Values[i] = v
		}
	}
	return s, nil
}
