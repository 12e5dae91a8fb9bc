package jdbc

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// With auto.create and auto.evolve, a copy follows its source's migrations: a column of numbers gets a wider type, and a
// NOT NULL column becomes nullable. Neither changes a stored value.
//
// The table may be the user's own work all the same, and ALTER TABLE can take long. So the sink waits for a value that the
// column cannot take, and widens only the types that it would have chosen itself. SQLite cannot alter a column, but its
// types limit no value either.

// errAltered means that the sink has to convert its records again, because it has altered a column or tried to.
var errAltered = errors.New("a column has been altered")

// mysqlPrecision is that of the decimal columns that the sink creates. mysqlScale is the largest that all servers allow.
const mysqlPrecision, mysqlScale = 65, 30

var integerBits = map[string]int{"tinyint": 8, "smallint": 16, "int2": 16, "int": 32, "int4": 32, "bigint": 64, "int8": 64}

func (s *sink) mayAlter(p *policy) bool { return p.follows() && s.db.name() != sqliteName }

// decimalOf returns the value of a field that holds an exact number with a scale.
func decimalOf(f cell) (connect.Decimal, bool) {
	if debezium.Logical(f.schema) == "numeric" {
		return debezium.Number(f.value)
	}
	d, ok := f.value.(connect.Decimal)
	return d, ok
}

// outgrows reports whether a value does not fit into its column, whose values all fit into the field's type.
func outgrows(f cell, c *column) bool {
	if f.schema == nil || f.value == nil || c.delimiter != "" {
		return false
	}
	switch c.kind {
	case integerKind:
		bits := integerBits[c.dataType]
		return bits > 0 && outgrowsInteger(f, bits)
	case singleKind:
		x, isDouble := f.value.(float64)
		return isDouble && !sameFloat(float64(float32(x)), x)
	case decimalKind:
		d, ok := decimalOf(f)
		return ok && c.precision == mysqlPrecision && int(d.Scale) > c.digits && fractionDigits(decimalText(d)) > c.digits
	}
	return false
}

func decimalText(d connect.Decimal) string {
	text, _ := debezium.Text(anyDecimal, d)
	return text
}

func outgrowsInteger(f cell, bits int) bool {
	if d, ok := decimalOf(f); ok {
		_, err := strconv.ParseInt(decimalText(d), 10, bits)
		return err != nil
	}
	if f.schema.Name != "" { // such as a timestamp, whose type holds no integers
		return false
	}
	var n int64
	switch x := f.value.(type) {
	case int16:
		n = int64(x)
	case int32:
		n = int64(x)
	case int64:
		n = x
	case float64:
		return bits <= 32 && (x != math.Trunc(x) || math.Abs(x) >= math.Ldexp(1, bits-1))
	}
	sign := n >> (bits - 1)
	return sign != 0 && sign != -1
}

// widen widens the first column that a row outgrows, and then returns errAltered.
func (s *sink) widen(ctx context.Context, b *batch, r *row) error {
	if !s.mayAlter(r.policy) {
		return nil
	}
	for i, c := range b.columns {
		f := r.columns[b.cells[i]]
		if !outgrows(f, c) {
			continue
		}
		dataType, err := s.db.typeOf(f.schema, false)
		if err != nil {
			return err
		}
		a, fitsNow := alteration{b.table.String(), c.name, dataType}, false
		err = s.alterOnce(ctx, a, func(now *column) bool {
			fitsNow = !outgrows(f, now)
			return !fitsNow && !hasNoMoreDigits(dataType, now)
		})
		if fitsNow { // another task has widened the column, but perhaps not enough for later values
			delete(s.altered, a)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// hasNoMoreDigits reports whether a result of typeOf is a decimal type that keeps no more than a decimal column does.
func hasNoMoreDigits(dataType string, c *column) bool {
	var precision, scale int
	_, err := fmt.Sscanf(dataType, "DECIMAL(%d,%d)", &precision, &scale)
	return err == nil && c.kind == decimalKind && scale <= c.digits
}

// allowNull makes a column nullable if a write has failed for want of its value, and then returns errAltered.
func (s *sink) allowNull(ctx context.Context, failed *writeError) error {
	b, name := failed.batch, refusedNull(failed)
	isKey := slices.ContainsFunc(b.columns[:b.keys], func(c *column) bool { return c.name == name })
	if name == "" || isKey || b.deleted || !s.mayAlter(b.policy) {
		return nil
	}
	return s.alterOnce(ctx, alteration{table: b.table.String(), column: name}, func(c *column) bool { return c.required && !c.key })
}

// refusedNull returns the column whose NOT NULL has caused an error, or "".
func refusedNull(err error) string {
	if refused, ok := errors.AsType[*pgconn.PgError](err); ok && refused.Code == "23502" {
		return refused.ColumnName
	}
	if refused, ok := errors.AsType[*mysql.MySQLError](err); ok && (refused.Number == 1048 || refused.Number == 1364) {
		_, rest, _ := strings.Cut(refused.Message, "'")
		name, _, _ := strings.Cut(rest, "' ")
		return name
	}
	return ""
}

// alterOnce returns errAltered, or nil if the task has tried the alteration before. If the database refuses it, the record
// fares as it does without auto.evolve.
func (s *sink) alterOnce(ctx context.Context, a alteration, isNeeded func(*column) bool) error {
	if s.altered[a] {
		return nil
	}
	err := s.attempt(fmt.Sprint(a), func() error {
		return s.db.redefine(ctx, func(tx *session) error { return s.db.alter(ctx, tx, a, isNeeded) })
	})
	if err != nil {
		if _, isTemporary := errors.AsType[*connect.RetryError](err); isTemporary || ctx.Err() != nil {
			return &connect.RetryError{Err: fmt.Errorf("alter the column %s of the table %s: %w", a.column, a.table, err)}
		}
		s.db.warn("cannot alter a column", "table", a.table, "column", a.column, "error", err.Error())
	}
	s.altered[a] = true
	delete(s.known, a.table)
	return errAltered
}
