package jdbc

import (
	"context"
	"database/sql"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/sqlwatch"
)

// postgres is the dialect for PostgreSQL.
type postgres struct{}

func (*postgres) open(a *address, watch *sqlwatch.Watch) (*sql.DB, error) {
	config, err := a.postgresConfig()
	if err != nil {
		return nil, err
	}
	config.RuntimeParams["client_encoding"] = "UTF8"
	config.DefaultQueryExecMode = pgx.QueryExecModeDescribeExec // tables can change between two queries

	never := func(context.Context, stdlib.ShouldPingParams) bool { return false } // BEGIN tests the connection
	return sql.OpenDB(watch.Postgres(config, stdlib.OptionShouldPing(never))), nil
}

// keyword quotes a value in a connection string.
func keyword(s string) string {
	return "'" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(s) + "'"
}

func (*postgres) name() string             { return postgresName }
func (*postgres) quote(name string) string { return pgx.Identifier{name}.Sanitize() }
func (*postgres) placeholder(n int) string { return "$" + strconv.Itoa(n) }
func (*postgres) now() string              { return "CURRENT_TIMESTAMP" }

// postgresColumns follows each column's domains and arrays down to the underlying type.
const postgresColumns = `WITH RECURSIVE c AS (
		SELECT attnum, atttypid AS type, atttypmod AS modifier, '' AS delimiter, 0 AS depth FROM pg_attribute
		WHERE attrelid = to_regclass($1) AND attnum > 0 AND NOT attisdropped
	UNION ALL
		SELECT attnum, CASE typtype WHEN 'd' THEN typbasetype ELSE typelem END, CASE typtype WHEN 'd' THEN typtypmod ELSE modifier END,
			CASE typtype WHEN 'd' THEN delimiter ELSE typdelim::text END, depth + 1
		FROM c JOIN pg_type ON oid = type WHERE typtype = 'd' OR typcategory = 'A' AND typelem <> 0)
	SELECT DISTINCT ON (attnum) attname, CASE typtype WHEN 'b' THEN typname::text ELSE '' END, NULL::int, attnotnull,
		EXISTS (SELECT FROM pg_index WHERE indrelid = attrelid AND indisprimary AND attnum = ANY (indkey)),
		COALESCE(to_jsonb(a) ->> 'attgenerated', '') <> '', COALESCE(to_jsonb(a) ->> 'attidentity', '') = 'a',
		delimiter, modifier, relkind = 'v' OR row_security_active(attrelid), relhasrules, format_type(reltype, NULL),
		typname = 'citext' OR EXISTS (SELECT FROM pg_collation l WHERE l.oid = attcollation AND to_jsonb(l) ->> 'collisdeterministic' = 'false'),
		COALESCE((SELECT format('OPERATOR(%s.=)', oprnamespace::regnamespace) FROM pg_operator o
			WHERE (oprname, oprleft, oprright, oprnamespace) = ('=', t.oid, t.oid, typnamespace) AND delimiter = ''
			AND NOT pg_operator_is_visible(o.oid) AND has_schema_privilege(oprnamespace, 'USAGE')), '=')
	FROM c JOIN pg_attribute a USING (attnum) JOIN pg_type t ON t.oid = type JOIN pg_class r ON r.oid = attrelid
	WHERE attrelid = to_regclass($1) ORDER BY attnum, depth DESC`

func (d *postgres) columns(ctx context.Context, db querier, t table) ([]column, error) {
	more := func(c *column) []any {
		return []any{&c.identity, &c.delimiter, &c.modifier, &c.noCopy, &c.hasRules, &c.rowType, &c.loose, &c.equals}
	}
	columns, err := readColumns(ctx, db, d, t, more, postgresColumns, t.quoted(d))
	for i := range columns {
		switch c := &columns[i]; {
		case c.kind == decimalKind && c.modifier >= 0:
			c.digits = ((c.modifier-4)&0x7ff ^ 1024) - 1024 // the scale has 11 bits, with a sign
		case c.kind == moneyKind:
			c.digits = 2
		case c.kind == clockKind || c.kind == localKind || c.kind == zonedKind || c.kind == intervalKind || c.dataType == "timetz":
			c.digits = min(c.modifier&0xffff, 6)
		}
	}
	return columns, err
}

func (d *postgres) uniqueColumns(ctx context.Context, db querier, t table) ([]listed, error) {
	return readTables(ctx, db, `SELECT '', indexrelid::text, COALESCE(attname::text, '')
		FROM pg_index i CROSS JOIN unnest(indkey::int2[]) WITH ORDINALITY k (number, place)
		LEFT JOIN pg_attribute ON attrelid = indrelid AND attnum = number
		WHERE indrelid = to_regclass($1) AND indisunique AND indpred IS NULL
		AND place <= COALESCE((to_jsonb(i) ->> 'indnkeyatts')::int, indnatts)`, t.quoted(d))
}

func (*postgres) tables(ctx context.Context, db querier, schema string) ([]listed, error) {
	return readTables(ctx, db, `SELECT CASE relkind WHEN 'r' THEN 'TABLE' WHEN 'p' THEN 'PARTITIONED TABLE' WHEN 'v' THEN 'VIEW'
		WHEN 'm' THEN 'MATERIALIZED VIEW' ELSE 'FOREIGN TABLE' END, current_database(), nspname, relname
		FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind IN ('r', 'p', 'v', 'm', 'f')
		AND nspname = COALESCE(NULLIF($1, ''), current_schema()) AND has_any_column_privilege(c.oid, 'SELECT') ORDER BY relname`, schema)
}

var postgresKinds = map[string]kind{
	"numeric": decimalKind, "money": moneyKind, "float4": singleKind, "date": dateKind, "time": clockKind, "timestamp": localKind, "timestamptz": zonedKind,
	"interval": intervalKind, "json": jsonKind, "jsonb": jsonKind, "hstore": hstoreKind, "bit": bitsKind, "varbit": bitsKind,
	"int2": integerKind, "int4": integerKind, "int8": integerKind, "float8": doubleKind,
	"point": pointKind, "geometry": geometryKind, "geography": geometryKind,
}

func (*postgres) kindOf(dataType string) kind { return postgresKinds[dataType] }

// fold shortens a name as the database does. The limit is 63 bytes in the database's encoding.
func (*postgres) fold(ctx context.Context, db *database, name string) (string, error) {
	if len(name) < 64 {
		return name, nil
	}
	err := db.scan(ctx, &name, "SELECT $1::text::name", name)
	return name, err
}

func (d *postgres) typeOf(schema *connect.Schema, _ bool) (string, error) {
	switch debezium.Logical(schema) {
	case "decimal", "numeric":
		return "DECIMAL", nil
	case "date":
		return "DATE", nil
	case "time":
		return "TIME", nil
	case "timestamp":
		return "TIMESTAMP", nil
	case "zoned":
		return "TIMESTAMPTZ", nil
	case "zonedtime":
		return "TIMETZ", nil
	case "interval":
		return "INTERVAL", nil
	case "bits":
		return "VARBIT", nil
	case "point":
		return "POINT", nil
	case "json":
		return "JSONB", nil
	case "uuid":
		return "UUID", nil
	}
	switch schema.Type {
	case connect.TypeInt8, connect.TypeInt16:
		return "SMALLINT", nil
	case connect.TypeInt32:
		return "INT", nil
	case connect.TypeInt64:
		return "BIGINT", nil
	case connect.TypeFloat32:
		return "REAL", nil
	case connect.TypeFloat64:
		return "DOUBLE PRECISION", nil
	case connect.TypeBoolean:
		return "BOOLEAN", nil
	case connect.TypeString:
		return "TEXT", nil
	case connect.TypeBytes:
		return "BYTEA", nil
	case connect.TypeArray:
		if kind := debezium.Logical(schema.Items); kind == "numeric" || kind == "point" ||
			schema.Items != nil && schema.Items.Type != connect.TypeArray && schema.Items.Type != connect.TypeStruct && schema.Items.Type != connect.TypeMap {
			item, err := d.typeOf(schema.Items, false)
			return item + "[]", err
		}
	}
	return "JSONB", nil
}
