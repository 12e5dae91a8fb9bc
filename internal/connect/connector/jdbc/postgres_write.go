package jdbc

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/hex"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/stdlib"
)

// copyChunk is how many bytes of COPY data are sent at a time.
const copyChunk = 16 << 10

// copyMinimum is the number of rows from which COPY is worth interrupting a pipeline.
const copyMinimum = 500

// write inserts rows with COPY. For upserts, updates, deletes and a few inserts between other batches, it uses one statement that
// carries all rows as JSON. In both cases, the database converts the text to the column types.
func (d *postgres) write(ctx context.Context, conn *sql.Conn, batches ...*batch) ([]*batch, error) {
	var steps []step
	for _, b := range batches {
		canCopy := !b.upsert && !b.update && !b.deleted && !b.truncate && !b.columns[0].noCopy
		usesCopy := canCopy && (len(batches) == 1 || len(b.rows) >= copyMinimum || b.columns[0].hasRules)
		if !usesCopy {
			steps = append(steps, d.step(b))
			continue
		}
		if suspects, err := runPipeline(ctx, conn, steps); err != nil {
			return suspects, err
		}
		steps = nil
		if err := copyRows(ctx, conn, b.table.quoted(d), strings.Join(b.quotedColumns(d), ", "), b.rows); err != nil {
			return []*batch{b}, err
		}
	}
	return runPipeline(ctx, conn, steps)
}

// step returns the statement for a batch.
func (d *postgres) step(b *batch) step {
	if b.truncate {
		return truncationStep(b)
	}
	names := b.quotedColumns(d)
	list, target := strings.Join(names, ", "), b.table.quoted(d)
	rows, values, args := d.rowSet(b)
	if b.update || b.deleted {
		rows = withEstimate(rows, len(b.rows))
	}
	var equal, set, spelledAlike []string
	for i, name := range names {
		if b.findsNull(i) {
			equal = append(equal, "t."+name+" IS NULL")
		} else if i < b.keys {
			equal = append(equal, "t."+name+" "+b.columns[i].equals+" "+values[i])
		} else if b.upsert {
			set = append(set, name+" = EXCLUDED."+name)
		} else {
			set = append(set, name+" = "+values[i])
		}
	}
	for _, i := range b.spelled {
		switch {
		case b.deleted:
			equal = append(equal, "t."+names[i]+`::text COLLATE "C" = `+values[i]+"::text")
		case b.upsert:
			set = append(set, names[i]+" = EXCLUDED."+names[i])
			spelledAlike = append(spelledAlike, "t."+names[i]+`::text COLLATE "C" = EXCLUDED.`+names[i]+"::text")
		default:
			set = append(set, names[i]+" = "+values[i])
		}
	}
	statement := "INSERT INTO " + target + " AS t (" + list + ")"
	if slices.ContainsFunc(b.columns, func(c *column) bool { return c.identity || c.noCopy }) {
		statement += " OVERRIDING SYSTEM VALUE"
	}
	statement += " SELECT " + strings.Join(values, ", ") + " FROM " + rows
	switch {
	case b.deleted:
		statement = fmt.Sprintf("DELETE FROM %s t USING %s WHERE %s", b.ownRows, rows, strings.Join(equal, " AND "))
	case b.upsert && len(set) == 0:
		statement += fmt.Sprintf(" ON CONFLICT (%s) DO NOTHING", strings.Join(names[:b.keys], ", "))
	case b.upsert:
		statement += fmt.Sprintf(" ON CONFLICT (%s) DO UPDATE SET %s", strings.Join(names[:b.keys], ", "), strings.Join(set, ", "))
		if b.guardsSpelling() {
			statement += " WHERE " + strings.Join(spelledAlike, " AND ")
		}
	case b.update:
		// Keys with different text can be equal, such as 1.0 and 1.00. UPDATE would then take any one of the rows.
		rows = fmt.Sprintf("(SELECT DISTINCT ON (%s) * FROM %s ORDER BY %[1]s, %[3]s DESC) r", strings.Join(values[:b.keys], ", "), rows, d.quote(rowNumber))
		statement = fmt.Sprintf("UPDATE %s t SET %s FROM %s WHERE %s", b.ownRows, strings.Join(set, ", "), rows, strings.Join(equal, " AND "))
		if len(set) == 0 { // there is nothing to change
			statement = fmt.Sprintf("SELECT FROM %s t, %s WHERE %s", b.ownRows, rows, strings.Join(equal, " AND "))
		}
	}
	return step{b, statement, args, len(b.rows)}
}

// withEstimate tells the planner that a rowSet is small. It expects 100 rows from a function, and would scan a whole table to
// delete one. There are few limits, so that statements repeat.
func withEstimate(rows string, count int) string {
	for _, limit := range []int{1, 4, 16} {
		if count <= limit {
			return fmt.Sprintf("(SELECT * FROM %s LIMIT %d) r", rows, limit)
		}
	}
	return rows
}

// rowNumber is the column of a rowSet that numbers the rows of an update.
const rowNumber = "gregor row"

// rowSet returns a FROM item named r with the rows of a batch, an expression for each column, and the parameters.
//
// The values take their types from the table at the time of the statement. Documents for JSON columns travel apart, as
// text, because json_populate_recordset would turn the document null into NULL.
func (d *postgres) rowSet(b *batch) (from string, values []string, args []any) {
	typed, apart := make([]string, len(b.columns)), make([]string, len(b.columns))
	var definitions []string
	for i, c := range b.columns {
		if c.kind == jsonKind && c.delimiter == "" {
			apart[i] = "gregor " + strconv.Itoa(i)
			definitions, values = append(definitions, d.quote(apart[i])+" text"), append(values, "r."+d.quote(apart[i])+"::"+c.dataType)
		} else {
			typed[i], values = c.name, append(values, "r."+d.quote(c.name))
		}
	}
	// With NULL instead of a row of NULLs, the function would check the domains of the columns that the batch omits.
	from = fmt.Sprintf("json_populate_recordset(ROW((NULL::%s).*)::%[1]s, $1::text::json)", b.columns[0].rowType)
	args = []any{jsonRows(b.rows, typed, false)}
	if b.update {
		definitions = append(definitions, d.quote(rowNumber)+" int")
	}
	if len(definitions) > 0 {
		from = "ROWS FROM (" + from + ", json_to_recordset($2::text::json) AS (" + strings.Join(definitions, ", ") + "))"
		args = append(args, jsonRows(b.rows, apart, b.update))
	}
	return from + " r", values, args
}

// blame returns the first column whose type does not accept its value in a batch with one row, or nil. PostgreSQL's
// errors rarely name it.
func (d *postgres) blame(ctx context.Context, db *database, b *batch) *column {
	for i, c := range b.columns {
		rows, values, args := d.rowSet(&batch{columns: b.columns[i : i+1], rows: [][]any{b.rows[0][i : i+1]}})
		if err := db.exec(ctx, "SELECT "+values[0]+" FROM "+rows, args...); err != nil && d.classify(err) == badRecord {
			return c
		}
	}
	return nil
}

// omitted is a value that jsonRows leaves out. It becomes NULL without a check of the column's domain.
type omitted struct{}

// jsonRows returns rows as a JSON array of objects. It leaves out the values whose name is empty.
func jsonRows(rows [][]any, names []string, numbered bool) string {
	text := []byte{'['}
	for n, row := range rows {
		if n > 0 {
			text = append(text, ',')
		}
		text = append(text, '{')
		if numbered {
			text = strconv.AppendInt(append(text, `"`+rowNumber+`":`...), int64(n), 10)
		}
		for i, value := range row {
			if names[i] == "" || value == (omitted{}) {
				continue
			}
			if text[len(text)-1] != '{' {
				text = append(text, ',')
			}
			text = appendJSON(append(appendString(text, names[i]), ':'), value)
		}
		text = append(text, '}')
	}
	return string(append(text, ']'))
}

func appendJSON(text []byte, value any) []byte {
	switch v := value.(type) {
	case int64:
		return strconv.AppendInt(text, v, 10)
	case float64:
		return append(appendFloat(append(text, '"'), v), '"')
	case bool:
		return strconv.AppendBool(text, v)
	case []byte:
		return append(hex.AppendEncode(append(text, `"\\x`...), v), '"')
	case string:
		return appendString(text, v)
	}
	return append(text, "null"...)
}

// appendString appends a JSON string. Unlike package json, it keeps invalid UTF-8, so that the database rejects it.
func appendString(text []byte, s string) []byte {
	text = append(text, '"')
	from := 0
	for i := range len(s) {
		if c := s[i]; c == '"' || c == '\\' {
			text, from = append(append(text, s[from:i]...), '\\', c), i+1
		} else if c < ' ' {
			text, from = fmt.Appendf(append(text, s[from:i]...), `\u%04x`, c), i+1
		}
	}
	return append(append(text, s[from:]...), '"')
}

// appendFloat appends a number. It avoids exponents where it can, because integer columns do not accept them.
func appendFloat(text []byte, f float64) []byte {
	switch size := math.Abs(f); {
	case math.IsInf(f, 0):
		return append(text, map[bool]string{true: "Infinity", false: "-Infinity"}[f > 0]...)
	case size != 0 && size < 1e-6 || size >= 1e21:
		return strconv.AppendFloat(text, f, 'e', -1, 64)
	}
	return strconv.AppendFloat(text, f, 'f', -1, 64)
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
		b.Write(appendFloat(b.AvailableBuffer(), v))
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
