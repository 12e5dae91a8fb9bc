package jdbc

import (
	"context"
	"database/sql"
	"strings"
)

// column is a column of a table.
type column struct {
	table, name string
	dataType    string // in lower case; for a PostgreSQL domain or array, the underlying type
	kind        kind
	digits      int    // the number of digits after the decimal point, or anyDigits
	precision   int    // the number of all digits of a decimal column of MySQL; otherwise 0
	required    bool   // the column is NOT NULL
	key         bool   // the column is part of the primary key
	generated   bool   // the database computes the column's values
	rounded     bool   // a value has lost digits
	loose       bool   // different texts can be equal, such as a and A
	counts      bool   // AUTO_INCREMENT of MySQL
	remedy      string // for values that lose digits, once sink.lossRemedy has found it
	length      int64  // the most characters in a text column of MySQL

	// Only PostgreSQL has these.
	identity  bool   // GENERATED ALWAYS AS IDENTITY
	delimiter string // between the elements of an array; "" for other columns
	modifier  int    // the type modifier, such as the length of a bit string
	noCopy    bool   // COPY cannot write to the table: it is a view, or has row-level security
	hasRules  bool   // the table has rules, which INSERT follows and COPY does not
	rowType   string // the table's type, with a schema if the name alone means another type
	equals    string // the operator, with a schema if that of an extension is not in search_path
}

// anyDigits is column.digits for a type that does not round.
const anyDigits = 1 << 20

// kind groups the column types whose values need the same conversion.
type kind int

const (
	otherKind   kind = iota
	textKind         // only where it matters: MySQL compares text with a number by converting the text
	decimalKind      // an exact number
	affineKind       // SQLite stores text that looks like a number as an integer or a floating-point number
	moneyKind
	integerKind
	singleKind // a 32-bit floating-point number
	doubleKind
	dateKind
	clockKind // a time of day
	localKind // a timestamp without a time zone
	zonedKind // a point in time
	intervalKind
	jsonKind
	hstoreKind
	bitsKind
	pointKind
	geometryKind
)

// listed is a table with its type, which is one of tableTypes.
type listed struct {
	table
	tableType string
}

// readColumns reads the columns of a table. The query returns the name, the type, the digits (NULL for any), and the
// fields required, key and generated. If more is not nil, it returns the destinations of the remaining result columns.
func readColumns(ctx context.Context, db querier, d dialect, t table, more func(*column) []any, query string, args ...any) ([]column, error) {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var columns []column
	for rows.Next() {
		c := column{table: t.String(), digits: anyDigits}
		var digits sql.NullInt32
		into := []any{&c.name, &c.dataType, &digits, &c.required, &c.key, &c.generated}
		if more != nil {
			into = append(into, more(&c)...)
		}
		if err := rows.Scan(into...); err != nil {
			return nil, err
		}
		c.dataType = strings.ToLower(c.dataType)
		if c.kind = d.kindOf(c.dataType); digits.Valid {
			c.digits = int(digits.Int32)
		}
		columns = append(columns, c)
	}
	return columns, rows.Err()
}

// readTables reads a list of tables. The first result column holds the type, and each other one a part of the qualified
// name.
func readTables(ctx context.Context, db querier, query string, args ...any) ([]listed, error) {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	names, err := rows.Columns()
	if err != nil {
		return nil, err
	}
	var tables []listed
	for rows.Next() {
		parts, into := make([]string, len(names)), make([]any, len(names))
		for i := range parts {
			into[i] = &parts[i]
		}
		if err := rows.Scan(into...); err != nil {
			return nil, err
		}
		tables = append(tables, listed{parts[1:], parts[0]})
	}
	return tables, rows.Err()
}
