package jdbc

// A source can also give a column a type of another family, such as text for a number. The sink cannot see that, because a user's
// table may well have a number column for a text field. So it waits until the column refuses a value, or would change it. If the
// column has a type that the sink would have chosen for some field, it then gets one that holds both its values and the field's.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// fieldError is about one value of a row.
type fieldError struct {
	name   string
	schema *connect.Schema // nil if it is not known
	column *column
	err    error
}

func (e *fieldError) Error() string { return fmt.Sprintf("field %s: %v", e.name, e.err) }
func (e *fieldError) Unwrap() error { return e.err }

// retype gives the column of a refused value a wider type if there is one, and then returns errAltered.
func (s *sink) retype(ctx context.Context, p *policy, refused *fieldError) error {
	c := refused.column
	dataType := s.widerType(refused.schema, c)
	if !s.mayAlter(p) || dataType == "" {
		return nil
	}
	return s.alterOnce(ctx, alteration{c.table, c.name, dataType}, func(now *column) bool {
		return s.widerType(refused.schema, now) == dataType
	})
}

// widerType returns the type for retype, or "".
func (s *sink) widerType(field *connect.Schema, c *column) string {
	if field == nil || c.key || !s.hasOwnType(c) {
		return ""
	}
	logical := debezium.Logical(field)
	isText := field.Type == connect.TypeString && logical == ""
	isNumber := logical == "decimal" || logical == "numeric" || field.Name == "" && field.Type <= connect.TypeFloat64
	switch {
	case isText, c.kind == dateKind && (logical == "timestamp" || logical == "zoned"):
		dataType, _ := s.db.typeOf(field, false) // these have no errors
		return dataType
	case !isNumber || !c.holdsNumbers() || c.digits >= mysqlScale && c.kind == decimalKind:
		return ""
	case s.db.name() == postgresName:
		return "DECIMAL"
	}
	return fmt.Sprintf("DECIMAL(%d,%d)", mysqlPrecision, mysqlScale)
}

// hasOwnType reports whether dialect.typeOf can have chosen a column's type, and that is not text.
func (s *sink) hasOwnType(c *column) bool {
	const mostTimeDigits, uuidLength = 6, 36
	switch {
	case c.delimiter != "":
		return false
	case c.kind == decimalKind:
		return c.digits == anyDigits || c.precision == mysqlPrecision
	case c.kind == clockKind || c.kind == localKind || c.kind == zonedKind:
		return c.digits == mostTimeDigits
	}
	isUUID := c.dataType == "uuid" || c.dataType == "char" && c.length == uuidLength
	return integerBits[c.dataType] > 0 || c.floatBits() > 0 || isUUID || slices.Contains([]string{"date", "bool", "jsonb"}, c.dataType)
}

// blame returns the field whose value the database has refused in a batch with one row, or nil.
func (s *sink) blame(ctx context.Context, failed *writeError) *fieldError {
	b, index := failed.batch, -1
	if d, isPostgres := s.db.dialect.(*postgres); isPostgres {
		index = slices.Index(b.columns, d.blame(ctx, s.db, b))
	} else if refused, fromMySQL := errors.AsType[*mysql.MySQLError](failed); fromMySQL {
		// The message ends with "for column 'v' at row 1", or in MariaDB with "for column `shop`.`t`.`v` at row 1".
		index = slices.IndexFunc(b.columns, func(c *column) bool {
			return strings.HasSuffix(refused.Message, "'"+c.name+"' at row 1") || strings.HasSuffix(refused.Message, "`"+c.name+"` at row 1")
		})
	}
	if index < 0 {
		return nil
	}
	return &fieldError{b.fields[b.cells[index]], b.schemas[b.cells[index]], b.columns[index], failed}
}
