package jdbc

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// copyChunk is how many bytes of COPY data are sent at a time.
const copyChunk = 16 << 10

// postgres is the dialect for PostgreSQL. It inserts rows with COPY. For upserts, updates and deletes, it uses one
// statement that carries all rows as JSON. In both cases, the database converts the text to the column types.
type postgres struct{}

func (*postgres) open(a *address) (*sql.DB, error) {
	config, err := pgx.ParseConfig("postgres://" + a.host)
	if err != nil {
		return nil, err
	}
	settings := []string{"host=" + keyword(config.Host), "port=" + strconv.Itoa(int(config.Port)), "dbname=" + keyword(a.database), "connect_timeout=10"}
	if a.user != "" {
		settings = append(settings, "user="+keyword(a.user), "password="+keyword(a.password))
	}
	if a.options.Get("ssl") == "true" && !a.options.Has("sslmode") {
		settings = append(settings, "sslmode=verify-full")
	}
	for _, name := range []string{"sslmode", "sslrootcert"} {
		if a.options.Has(name) {
			settings = append(settings, name+"="+keyword(a.options.Get(name)))
		}
	}
	if config, err = pgx.ParseConfig(strings.Join(settings, " ")); err != nil {
		return nil, err
	}
	config.RuntimeParams["TimeZone"] = a.zone.String()
	config.RuntimeParams["application_name"] = "gregor-connect"
	if schema := a.options.Get("currentSchema"); schema != "" {
		config.RuntimeParams["search_path"] = schema
	}
	config.DefaultQueryExecMode = pgx.QueryExecModeDescribeExec // tables can change between two queries
	return stdlib.OpenDB(*config, stdlib.OptionAfterConnect(func(_ context.Context, c *pgx.Conn) error {
		// By default, the driver interprets timestamps that have no time zone as UTC.
		c.TypeMap().RegisterType(&pgtype.Type{Name: "timestamp", OID: pgtype.TimestampOID, Codec: &pgtype.TimestampCodec{ScanLocation: a.zone}})
		return nil
	})), nil
}

// keyword quotes a value in a connection string.
func keyword(s string) string {
	return "'" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(s) + "'"
}

func (*postgres) quote(name string) string { return pgx.Identifier{name}.Sanitize() }
func (*postgres) placeholder(n int) string { return "$" + strconv.Itoa(n) }
func (*postgres) now() string              { return "CURRENT_TIMESTAMP" }
func (*postgres) atomic() bool             { return true }

func (d *postgres) columns(ctx context.Context, db querier, t table) ([]column, error) {
	return readColumns(ctx, db, `SELECT attname, format_type(atttypid, NULL), attnotnull FROM pg_attribute
		WHERE attrelid = to_regclass($1) AND attnum > 0 AND NOT attisdropped ORDER BY attnum`, t.quoted(d))
}

func (*postgres) tables(ctx context.Context, db querier, schema string) ([]table, error) {
	return readTables(ctx, db, `SELECT current_database(), table_schema, table_name FROM information_schema.tables
		WHERE table_type = 'BASE TABLE' AND table_schema = COALESCE(NULLIF($1, ''), current_schema()) ORDER BY 3`, schema)
}

func (d *postgres) typeOf(schema *connect.Schema, _ bool) (string, error) {
	switch debezium.Logical(schema) {
	case "decimal":
		return "DECIMAL", nil
	case "date":
		return "DATE", nil
	case "time":
		return "TIME", nil
	case "timestamp":
		return "TIMESTAMP", nil
	case "zoned":
		return "TIMESTAMPTZ", nil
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
		if schema.Items != nil && schema.Items.Type != connect.TypeArray && schema.Items.Type != connect.TypeStruct && schema.Items.Type != connect.TypeMap {
			item, err := d.typeOf(schema.Items, false)
			return item + "[]", err
		}
	}
	return "JSONB", nil
}

func (d *postgres) write(ctx context.Context, conn *sql.Conn, b *batch) error {
	names := make([]string, len(b.names))
	for i, name := range b.names {
		names[i] = d.quote(name)
	}
	list, target := strings.Join(names, ", "), b.table.quoted(d)
	if !b.upsert && !b.update && !b.deleted {
		return copyRows(ctx, conn, target, list, b.rows)
	}
	var equal, set []string
	for i, name := range names {
		if i < b.keys {
			equal = append(equal, "t."+name+" = r."+name)
		} else if b.upsert {
			set = append(set, name+" = EXCLUDED."+name)
		} else {
			set = append(set, name+" = r."+name)
		}
	}
	rows := "json_populate_recordset(NULL::" + target + ", $1::text::json) r"
	var statement string
	switch {
	case b.deleted:
		statement = fmt.Sprintf("DELETE FROM %s t USING %s WHERE %s", target, rows, strings.Join(equal, " AND "))
	case b.upsert:
		action := "NOTHING"
		if len(set) > 0 {
			action = "UPDATE SET " + strings.Join(set, ", ")
		}
		statement = fmt.Sprintf("INSERT INTO %s (%s) SELECT %s FROM %s ON CONFLICT (%s) DO %s", target, list, list, rows, strings.Join(names[:b.keys], ", "), action)
	case len(set) > 0:
		statement = fmt.Sprintf("UPDATE %s t SET %s FROM %s WHERE %s", target, strings.Join(set, ", "), rows, strings.Join(equal, " AND "))
	default: // there is nothing to change
		return nil
	}
	text, err := jsonRows(b)
	if err == nil {
		_, err = conn.ExecContext(ctx, statement, text)
	}
	return err
}

// jsonRows returns the rows of a batch as a JSON array of objects.
func jsonRows(b *batch) (string, error) {
	names := make([][]byte, len(b.names))
	for i, name := range b.names {
		names[i], _ = json.Marshal(name)
	}
	text := []byte{'['}
	for n, row := range b.rows {
		if n > 0 {
			text = append(text, ',')
		}
		for i, value := range row {
			text = append(append(append(text, "{,"[min(i, 1)]), names[i]...), ':')
			switch v := value.(type) {
			case string:
				if isJSON(b.types[i]) { // values.convert has validated the JSON
					value = json.RawMessage(v)
				}
			case []byte:
				value = `\x` + hex.EncodeToString(v)
			case float64:
				if math.IsInf(v, 0) || math.IsNaN(v) {
					value = fmt.Sprint(v)
				}
			}
			encoded, err := json.Marshal(value)
			if err != nil {
				return "", err
			}
			text = append(text, encoded...)
		}
		text = append(text, '}')
	}
	return string(append(text, ']')), nil
}

// copyRows adds rows to a table.
func copyRows(ctx context.Context, conn *sql.Conn, target, columns string, rows [][]any) error {
	return conn.Raw(func(driver any) error {
		_, err := driver.(*stdlib.Conn).Conn().PgConn().CopyFrom(ctx, &copyReader{rows: rows}, "COPY "+target+" ("+columns+") FROM STDIN")
		return err
	})
}

// copyReader encodes rows while the database works on earlier ones.
type copyReader struct {
	rows   [][]any
	buffer bytes.Buffer
}

func (r *copyReader) Read(to []byte) (int, error) {
	for r.buffer.Len() < copyChunk && len(r.rows) > 0 {
		for i, value := range r.rows[0] {
			if i > 0 {
				r.buffer.WriteByte('\t')
			}
			appendCopied(&r.buffer, value)
		}
		r.buffer.WriteByte('\n')
		r.rows = r.rows[1:]
	}
	return r.buffer.Read(to)
}

// appendCopied appends a value in COPY's text format.
func appendCopied(b *bytes.Buffer, value any) {
	switch v := value.(type) {
	case nil:
		b.WriteString(`\N`)
	case int64:
		b.Write(strconv.AppendInt(b.AvailableBuffer(), v, 10))
	case float64:
		if math.IsInf(v, 0) {
			fmt.Fprint(b, v)
		} else {
			b.Write(strconv.AppendFloat(b.AvailableBuffer(), v, 'g', -1, 64))
		}
	case bool:
		b.Write(strconv.AppendBool(b.AvailableBuffer(), v))
	case []byte:
		b.WriteString(`\\x`)
		b.Write(hex.AppendEncode(b.AvailableBuffer(), v))
	case string:
		// Four single-byte searches are much faster than one call to strings.ContainsAny.
		if strings.Contains(v, `\`) || strings.Contains(v, "\t") || strings.Contains(v, "\n") || strings.Contains(v, "\r") {
			_, _ = copyEscapes.WriteString(b, v) // writing to a bytes.Buffer cannot fail
		} else {
			b.WriteString(v)
		}
	}
}

var copyEscapes = strings.NewReplacer(`\`, `\\`, "\t", `\t`, "\n", `\n`, "\r", `\r`)

func (*postgres) classify(err error) problem {
	var refused *pgconn.PgError
	if !errors.As(err, &refused) {
		if pgconn.SafeToRetry(err) {
			return temporary
		}
		return classifyConnection(err)
	}
	switch refused.Code[:2] {
	case "22", "23": // invalid values, violated constraints
		return badRecord
	case "08", "40", "53", "55", "57": // connections, deadlocks, resources, locks, server shutdown
		return temporary
	}
	return permanent
}
