package jdbc

// A database takes many values of a retyped field without an error, and stores other ones: an interval as its microseconds, or text
// as the JSON that it spells. So once field_types.go has noticed a new family, the column must be known to hold each value.
//
// Giving the column the field's type would not do. Records of the old type can still come, from other partitions or after a crash,
// and the source does not send all rows again. So the column gets a type that holds both, which is text for most pairs.

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/connect"
)

var errRetyped = errors.New("the field has got another type, which the column does not hold")

// followTypes returns errAltered if it has given a column a type for a retyped field. If it cannot, precision.loss decides whether
// it refuses the row.
func (s *sink) followTypes(ctx context.Context, b *batch, r *row, record *connect.Record) (refused *fieldError, _ error) {
	if !r.change || r.deleted {
		return nil, nil
	}
	if b.checked == nil {
		b.checked = make([]checkedField, len(b.columns))
	}
	for i := b.keys; i < len(b.columns); i++ {
		f, c := r.columns[b.cells[i]], b.columns[i]
		if f.schema != b.checked[i].schema {
			b.checked[i] = checkedField{f.schema, f.schema != nil && s.typesOf(record).isRetyped(f.schema, c)}
		}
		if !b.checked[i].isRetyped || f.value == nil || s.holds(f.schema, f.value, c) {
			continue
		}
		if dataType := s.commonType(f.schema, c); dataType != "" && s.mayAlter(r.policy) && s.hasReplaceableType(c) {
			isNeeded := func(now *column) bool { return now.dataType == c.dataType && now.delimiter == c.delimiter }
			if err := s.alterOnce(ctx, alteration{c.table, c.name, dataType}, isNeeded); err != nil {
				return nil, err
			}
		}
		s.values.field = f.schema
		if err := s.values.loses(c, errRetyped); err != nil {
			return &fieldError{f.name, f.schema, c, err}, nil
		}
	}
	return nil, nil
}

// checkedField saves the look at firstTypes while a batch's rows have the same schema.
type checkedField struct {
	schema    *connect.Schema
	isRetyped bool
}

// hasReplaceableType extends hasOwnType to the types that take nearly any value, and so say nothing by refusing one.
func (s *sink) hasReplaceableType(c *column) bool {
	element := *c
	element.delimiter = ""
	others := []string{"bytea", "longblob", "interval", "timetz", "varbit", "point", "geometry"}
	isOfMySQL := s.db.name() == mysqlName && (c.dataType == "bit" || c.dataType == "json")
	return !c.key && (s.hasOwnType(&element) || slices.Contains(others, c.dataType) || isOfMySQL || c.delimiter != "" && element.isText())
}

// commonType returns a type that holds a field's values and those of a column, or "".
func (s *sink) commonType(field *connect.Schema, c *column) string {
	family, isList := strings.CutSuffix(familyOf(field), "[]")
	isPostgres, areLists := s.db.name() == postgresName, isList && c.delimiter != ""
	switch {
	case isPostgres && needsSpelling(family) && !s.values.spellsOut:
		return ""
	case isPostgres && areLists:
		return "TEXT[]"
	case isPostgres && family == "zoned" && !isList && c.delimiter == "" && (c.kind == dateKind || c.kind == localKind):
		return "TIMESTAMPTZ"
	}
	dataType, _ := s.db.typeOf(&connect.Schema{Type: connect.TypeString}, false) // it has no error
	return dataType
}

// needsSpelling reports whether records have a family in an encoding that means nothing as text; see values.spellsOut.
func needsSpelling(family string) bool { return family == "interval" || family == "bits" }

// isText reports whether a column, or an array's element, takes any text as it is.
func (c *column) isText() bool {
	return strings.HasSuffix(c.dataType, "text") || strings.HasPrefix(c.dataType, "varchar")
}

// holds reports whether a column gives a value its meaning back. Other checks see to its digits.
func (s *sink) holds(field *connect.Schema, value any, c *column) bool {
	family, isPostgres := familyOf(field), s.db.name() == postgresName
	if items, isList := value.([]any); isList && c.delimiter != "" {
		element := *c
		element.delimiter = ""
		return !slices.ContainsFunc(items, func(item any) bool { return item != nil && !s.holds(field.Items, item, &element) })
	}
	switch text, _ := value.(string); {
	case c.delimiter != "":
		return false
	case c.isText():
		return !isPostgres || !needsSpelling(family) || s.values.spellsOut
	case s.db.name() == sqliteName: // it converts only text that looks like a number
		_, isNumber := parseNumeral(text)
		return !isNumber || c.dataType == "blob" || c.kind != doubleKind && isPlainInteger(text)
	case family == "text":
		return keepsText(text, c, isPostgres)
	}
	isBinary := c.dataType == "bytea" || strings.HasSuffix(c.dataType, "blob") || c.dataType == "varbinary"
	switch family {
	case "number":
		return c.holdsNumbers()
	case "boolean":
		return c.dataType == "bool" || !isPostgres && c.holdsNumbers()
	case "interval": // in MySQL, it is a number of microseconds
		return c.kind == intervalKind || !isPostgres && c.holdsNumbers()
	case "date", "timestamp":
		return c.kind == dateKind || c.kind == localKind || c.kind == zonedKind
	case "zoned":
		return c.kind == zonedKind || !isPostgres && (c.kind == dateKind || c.kind == localKind)
	case "time":
		return c.kind == clockKind
	case "zonedtime":
		return c.dataType == "timetz"
	case "bytes":
		return isBinary
	case "bits":
		return c.kind == bitsKind || !isPostgres && isBinary
	case "uuid":
		return c.dataType == "uuid" || c.dataType == "char"
	case "point", "geometry":
		return c.kind == pointKind || c.kind == geometryKind || family == "geometry" && c.kind == jsonKind
	}
	return c.kind == jsonKind || c.kind == hstoreKind
}

func isPlainInteger(text string) bool {
	n, err := strconv.ParseInt(text, 10, 64)
	return err == nil && strconv.FormatInt(n, 10) == text
}

// These match text as PostgreSQL prints the type.
var (
	printedDecimal   = regexp.MustCompile(`^(NaN|-?Infinity|-?[1-9]\d*(\.\d+)?|0(\.\d+)?|-0\.0*[1-9]\d*)$`)
	printedDate      = regexp.MustCompile(`^\d{4}-\d\d-\d\d$`)
	printedTimestamp = regexp.MustCompile(`^\d{4}-\d\d-\d\d ([01]\d|2[0-3]):\d\d:[0-5]\d(\.\d{0,5}[1-9])?$`)
)

// keepsText reports whether a column that is not for text surely gives exactly that text back. A source also sends other types as
// text if an option asks for that, such as decimal.handling.mode=string, and the column should then stay as it is.
func keepsText(text string, c *column, isPostgres bool) bool {
	switch c.kind {
	case integerKind:
		return isPlainInteger(text)
	case decimalKind:
		_, fraction, _ := strings.Cut(text, ".")
		return printedDecimal.MatchString(text) && (c.digits == anyDigits || c.digits == len(fraction))
	case dateKind:
		return printedDate.MatchString(text)
	case localKind:
		return isPostgres && printedTimestamp.MatchString(text)
	}
	return c.dataType == "json" && isPostgres || strings.HasSuffix(c.dataType, "blob")
}
