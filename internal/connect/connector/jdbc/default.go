package jdbc

import (
	"fmt"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// defaultClause returns the DEFAULT clause for a new column, or "" if the field has no default that the column can hold.
func (s *sink) defaultClause(t table, field cell, dataType string) string {
	value, err := debezium.Filling(field.schema)
	if value == nil && err == nil {
		return ""
	}
	element, isArray := strings.CutSuffix(strings.ToLower(dataType), "[]")
	element, _, _ = strings.Cut(element, "(")
	c := &column{table: t.String(), name: field.name, dataType: element, kind: s.db.kindOf(element), digits: anyDigits}
	if isArray {
		c.delimiter = ","
	}
	converter := *s.values
	converter.record = &connect.Record{}
	if err == nil {
		value, err = converter.convert(field.schema, value, c)
	}
	if err != nil {
		s.db.warn("the new column cannot hold its field's default", "table", c.table, "column", c.name, "reason", err.Error())
		return ""
	}
	return " DEFAULT " + s.db.literal(value, dataType)
}

// standardLiteral returns a result of values.convert in standard SQL.
func standardLiteral(value any) string {
	switch v := value.(type) {
	case string:
		return "'" + strings.ReplaceAll(v, "'", "''") + "'"
	case []byte:
		return fmt.Sprintf("X'%x'", v)
	}
	return fmt.Sprint(value)
}

func (sqlite) literal(value any, _ string) string {
	if _, isFloat := value.(float64); isFloat {
		return strings.Replace(standardLiteral(value), "Inf", "9e999", 1)
	}
	return standardLiteral(value)
}

// literal returns an escape string, whose meaning does not depend on standard_conforming_strings.
func (*postgres) literal(value any, _ string) string {
	text := fmt.Sprint(value)
	if b, isBytes := value.([]byte); isBytes {
		text = fmt.Sprintf(`\x%x`, b)
	}
	return "E" + standardLiteral(strings.ReplaceAll(text, `\`, `\\`))
}

// literal avoids backslashes, whose meaning depends on sql_mode. For its large types, MySQL accepts only expressions.
func (mysqlDialect) literal(value any, dataType string) string {
	switch v := value.(type) {
	case []byte:
		return fmt.Sprintf("(UNHEX('%x'))", v)
	case string:
		isLarge := strings.HasPrefix(dataType, "LONGTEXT") || dataType == "JSON"
		if isLarge || strings.Contains(v, `\`) {
			return fmt.Sprintf("(CONVERT(UNHEX('%x') USING utf8mb4))", v)
		}
	}
	return standardLiteral(value)
}
