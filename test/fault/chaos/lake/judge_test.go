//go:build integration

package lake

import (
	"database/sql"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/connect/testkit/icebergtest"
	"github.com/gregorhq/gregor/internal/connect/testkit/tables"
)

// unjudged are the families of types that a database cannot easily print in the form of their columns.
var unjudged = []string{"timetz", "tstzrange", "hstore", "bit", "varbit", "point", "geometry", "linestring", "polygon", "multipoint",
	"multilinestring", "multipolygon", "geometrycollection"}

// forms make the databases print a value in the unit of its column. They go by family.
var forms = map[tables.Database]map[string]string{
	tables.PostgreSQL: {
		"boolean": "%s::text", "real": "%s::float8", "money": "%s::numeric", "bytea": "encode(%s, 'hex')", "date": "%s - '1970-01-01'",
		"timestamp": postgresMicros, "timestamptz": postgresMicros, "interval": postgresMicros,
	},
	tables.MariaDB: {
		"int": "%s + 0", "decimal": "%s + 0", "float": "CAST(%s AS DOUBLE)", "date": "DATEDIFF(%s, '1970-01-01')",
		"datetime": mariadbMicros, "timestamp": mariadbMicros,
	},
}

const postgresMicros, mariadbMicros = "(extract(epoch FROM %s) * 1000000)::bigint", "TIMESTAMPDIFF(MICROSECOND, '1970-01-01', %s)"

// printed returns an expression for the text of a column. An array is a JSON array of texts.
func (o *original) printed(c tables.Column) string {
	if c.Array {
		element := o.printed(tables.Column{Name: "e", Type: tables.Type{Family: c.Family}})
		return fmt.Sprintf("CASE WHEN %s IS NOT NULL THEN to_json(ARRAY(SELECT %s FROM (SELECT unnest(%[1]s) e) u)) END", c.Name, element)
	}
	value := c.Name
	hasFixedDigits := strings.HasPrefix(c.SQL, "float(") // its column is a double with those digits
	if form := forms[o.dialect][c.Family]; form != "" && !hasFixedDigits {
		value = fmt.Sprintf(form, value)
	}
	switch {
	case o.dialect == tables.PostgreSQL:
		return fmt.Sprintf("CASE WHEN num_nulls(%s) = 0 THEN concat(%s) END", c.Name, value)
	case strings.HasSuffix(c.Family, "binary") || strings.HasSuffix(c.Family, "blob"):
		return "lower(hex(" + value + "))"
	}
	return "concat(" + value + ")"
}

// read returns the texts of all rows, by key.
func (o *original) read() (map[int64][]sql.NullString, error) {
	query := "SELECT n"
	for _, c := range o.columns {
		query += ", " + o.printed(c)
	}
	rows, err := o.Query(query + " FROM t")
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	all := map[int64][]sql.NullString{}
	for rows.Next() {
		var n int64
		texts, targets := make([]sql.NullString, len(o.columns)), []any{&n}
		for i := range texts {
			targets = append(targets, &texts[i])
		}
		if err := rows.Scan(targets...); err != nil {
			return nil, err
		}
		all[n] = texts
	}
	return all, rows.Err()
}

// compare returns one difference for each column that has any.
func (o *original) compare(copied []icebergtest.Row) error {
	want, err := o.read()
	if err != nil || len(want) != len(copied) {
		return errors.Join(err, fmt.Errorf("the copy has %d rows of %d", len(copied), len(want)))
	}
	differences := map[string]error{}
	for _, row := range copied {
		n := row["n"].(int64)
		if want[n] == nil {
			return fmt.Errorf("the row %d is extra", n)
		}
		for i, c := range o.columns {
			got, text := row[c.Name], want[n][i]
			if text.Valid != (got != nil) || text.Valid && !matches(c.Family, got, text.String) {
				differences[c.Name] = fmt.Errorf("row %d, %s %s: got %.200q, want %.200q", n, c.Name, c.SQL, fmt.Sprint(got), text.String)
			}
		}
		delete(want, n)
	}
	return errors.Join(slices.Collect(maps.Values(differences))...)
}

func matches(family string, value any, text string) bool {
	switch v := value.(type) {
	case []any:
		var texts []*string
		return json.Unmarshal([]byte(text), &texts) == nil && slices.EqualFunc(v, texts, func(item any, text *string) bool {
			return item == nil && text == nil || item != nil && text != nil && matches(family, item, *text)
		})
	case []byte:
		return hex.EncodeToString(v) == strings.ReplaceAll(text, "-", "") // a UUID has dashes
	case float64:
		want, err := strconv.ParseFloat(text, 64)
		return err == nil && (v == want || math.IsNaN(v) && math.IsNaN(want))
	}
	if family == "inet6" { // an address has several spellings
		return net.ParseIP(text).Equal(net.ParseIP(fmt.Sprint(value)))
	}
	if family == "time" || family == "numeric" || family == "decimal" {
		return withoutZeros(fmt.Sprint(value)) == withoutZeros(text)
	}
	return fmt.Sprint(value) == text
}

// withoutZeros shortens a fraction.
func withoutZeros(text string) string {
	whole, fraction, _ := strings.Cut(text, ".")
	return whole + "." + strings.TrimRight(fraction, "0")
}
