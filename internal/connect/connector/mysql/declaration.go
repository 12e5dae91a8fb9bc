package mysql

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/shopspring/decimal"
)

// declaration is a column as CREATE TABLE or ALTER TABLE states it.
type declaration struct {
	definition
	primary   bool
	generated bool
	computed  bool   // records do not carry what a new column of this kind gives to existing rows
	uuid      []byte // the default of such a column, which its field does not get
	charset   string // in lower case; "" if the statement names none
}

// typeAliases maps other names of types to those in information_schema.
var typeAliases = map[string]string{
	"bool": "tinyint", "boolean": "tinyint", "int1": "tinyint", "int2": "smallint", "int3": "mediumint", "middleint": "mediumint",
	"integer": "int", "int4": "int", "int8": "bigint", "serial": "bigint", "dec": "decimal", "numeric": "decimal", "fixed": "decimal",
	"real": "double", "float4": "float", "float8": "double", "character": "char", "nchar": "char", "nvarchar": "varchar",
	"long": "mediumtext",
}

// declare reads the declaration of a column, from its name on.
func (q *statement) declare(s tokens) declaration {
	name := s.next().text
	d := declaration{definition: q.readType(name, &s)}
	d.optional = !d.counter
	var value tokens
	for len(s) > 0 {
		switch {
		case s.take("NOT NULL"):
			d.optional = false
		case s.take("SERIAL DEFAULT VALUE", "AUTO_INCREMENT"):
			d.counter, d.optional = true, false
		case s.take("DEFAULT"):
			value = s
		case s.take("UNIQUE KEY"):
		case s.take("PRIMARY KEY", "KEY"):
			d.primary, d.optional = true, false
		case s.take("AS ROW END"):
			d.endsPeriod = true
		case s.take("AS"):
			d.generated = true
		case s.take("CHARACTER SET", "CHARSET", "COLLATE"):
			d.charset, _, _ = strings.Cut(strings.ToLower(s.next().text), "_")
		case s.take("AFTER", "COMMENT"):
			s.next()
		case s.take("REFERENCES"): // its actions can be SET DEFAULT
			s = nil
		default:
			s.next()
		}
	}
	if d.charset == "binary" && d.kind == "text" {
		d.kind, d.sqlType = "blob", ""
	}
	isCarried := value == nil || d.setDefault(value, q.mariadb)
	if value != nil && d.kind == "uuid" {
		d.uuid = readUUID(value)
		isCarried = isCarried || d.uuid != nil
	}
	d.computed = !isCarried || d.generated || d.counter || d.endsPeriod
	return d
}

func (q *statement) readType(column string, s *tokens) definition {
	s.skip("NATIONAL")
	written := strings.ToLower(s.next().text)
	name := cmp.Or(typeAliases[written], written)
	switch {
	case s.take("VARYING", "VARCHAR") && name == "char":
		name = "varchar"
	case s.take("VARBINARY"):
		name = "mediumblob"
	case written == "real" && q.mode&realAsFloat != 0:
		name = "float"
	case name == "json" && q.mariadb:
		name = "longtext"
	}
	s.skip("PRECISION")
	var arguments []tokens
	if s.peek().kind == groupToken {
		arguments = s.next().inner.list()
	}
	numbers := [2]int{map[string]int{"decimal": 10, "bit": 1, "char": 1, "binary": 1}[name], 0}
	for i, argument := range arguments[:min(len(arguments), 2)] {
		numbers[i], _ = strconv.Atoi(argument.peek().text)
	}
	if name == "float" && len(arguments) == 1 && numbers[0] > 24 { // bits of precision
		name = "double"
	}
	full, charset := strings.Repeat(",", max(len(arguments)-1, 0)), ""
	if written == "serial" || s.has("UNSIGNED", "ZEROFILL") {
		full += " unsigned"
	}
	if strings.HasSuffix(name, "char") || strings.HasSuffix(name, "text") {
		charset = "any"
	}
	d := newDefinition(column, name, full, numbers[0], numbers[1], charset)
	d.counter = written == "serial"
	switch name {
	case "char", "varchar", "binary", "varbinary":
		d.length = numbers[0]
	case "enum", "set":
		for _, argument := range arguments {
			d.labels = append(d.labels, strings.TrimRight(argument.peek().text, " "))
		}
	}
	return d
}

// setDefault reads what follows DEFAULT, and reports whether it is a constant that records carry, or NULL.
func (d *definition) setDefault(s tokens, mariadb bool) (isCarried bool) {
	d.ifUnset, d.hasDefault, d.defaultUnread = "", false, false
	if inner := s.peek().inner; mariadb && len(inner) == 1 { // to MySQL, a constant in parentheses is an expression
		s = inner
	}
	switch first := s.peek(); {
	case first.is("NULL"):
		return true
	case first.is("CURRENT_TIMESTAMP", "NOW", "LOCALTIME", "LOCALTIMESTAMP"):
		if !d.optional {
			d.ifUnset, d.hasDefault = defaultOfNow, true
		}
		return false
	}
	value, isLiteral := readLiteral(s)
	isExpression := mariadb && value.base == 16 && strings.HasSuffix(d.sqlType, "blob") // as the catalog shows it
	if !isLiteral || isExpression || d.kind == "uuid" {
		return false
	}
	d.ifUnset, d.hasDefault = d.normalize(value)
	d.defaultUnread = !d.hasDefault
	return d.hasDefault || d.kind != "binary" && d.kind != "blob"
}

// literal is a constant in a statement.
type literal struct {
	text string
	base int // 10 for a number, 2 for bits, 16 for hexadecimal bytes, and 0 for a string
}

func readLiteral(s tokens) (value literal, ok bool) {
	first := s.peek()
	if first.kind == wordToken && s[1:].peek().kind == stringToken { // a character set, a type, or a base
		value.base = map[string]int{"b": 2, "x": 16}[strings.ToLower(s.next().text)]
	}
	switch {
	case s.peek().kind == stringToken:
		for s.peek().kind == stringToken {
			value.text += s.next().text
		}
		return value, true
	case first.is("TRUE"):
		return literal{"1", 10}, true
	case first.is("FALSE"):
		return literal{"0", 10}, true
	case strings.HasPrefix(first.text, "0x"):
		return literal{first.text[2:], 16}, true
	case strings.HasPrefix(first.text, "0b"):
		return literal{first.text[2:], 2}, true
	}
	for s.peek().text != "" && strings.Contains("+-.0123456789", s.peek().text[:1]) {
		value.text += s.next().text
	}
	_, err := decimal.NewFromString(value.text)
	return literal{value.text, 10}, err == nil
}

// readUUID returns a constant as the database prints it, or nil.
func readUUID(s tokens) []byte {
	value, isLiteral := readLiteral(s)
	b, err := hex.DecodeString(strings.ReplaceAll(value.text, "-", ""))
	if !isLiteral || err != nil || len(b) != 16 {
		return nil
	}
	return fmt.Appendf(nil, "%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// isTooFine reports whether the server has to shorten a time's fraction. Whether it rounds depends on its settings.
func (d definition) isTooFine(text string) bool {
	_, fraction, _ := strings.Cut(text, ".")
	return len(strings.TrimRight(fraction, "0")) > d.size
}

// normalize returns a default as information_schema shows it. It fails for the rare forms that only the server can convert.
func (d definition) normalize(value literal) (text string, ok bool) {
	if value.base == 16 && d.kind != "bit" {
		decoded, err := hex.DecodeString(value.text)
		isText := err == nil && !slices.ContainsFunc(decoded, func(b byte) bool { return b >= 0x80 })
		if !isText || d.kind != "text" && d.kind != "blob" {
			return "", false
		}
		value = literal{text: string(decoded)}
	}
	switch d.kind {
	case "bit":
		n, err := strconv.ParseUint(value.text, value.base, 64)
		return "b'" + strconv.FormatUint(n, 2) + "'", err == nil && value.base != 0
	case "tinyint", "smallint", "mediumint", "int", "bigint", "decimal":
		n, err := decimal.NewFromString(strings.TrimSpace(value.text))
		if err != nil || value.base == 2 || max(n.Exponent(), -n.Exponent()) > 100 {
			return "", false
		}
		return n.StringFixed(int32(d.scale)), true
	case "float", "float8", "double":
		return value.text, value.base != 2
	case "year":
		return value.text, len(value.text) == 4
	case "text", "blob", "inet4", "inet6":
		if d.sqlType == "char" {
			return strings.TrimRight(value.text, " "), value.base != 2
		}
		return value.text, value.base != 2 && utf8.ValidString(value.text)
	case "binary":
		return value.text + strings.Repeat("\x00", max(d.size-len(value.text), 0)), value.base == 0 && utf8.ValidString(value.text)
	case "enum", "set":
		return value.text, value.base == 0 && (slices.Contains(d.labels, value.text) || value.text == "")
	case "time":
		_, err := micros(value.text)
		return value.text, err == nil && !d.isTooFine(value.text)
	case "date", "datetime", "timestamp":
		return d.normalizeTime(value.text)
	}
	return "", false
}

func (d definition) normalizeTime(text string) (string, bool) {
	switch isZero := strings.Trim(text, "0-:. ") == ""; {
	case isZero && d.kind == "date":
		return "0000-00-00", true
	case isZero:
		return "0000-00-00 00:00:00", true
	}
	if d.kind == "timestamp" { // it is in the session's time zone
		return "", false
	}
	for _, layout := range []string{"2006-1-2 15:4:5", "2006-1-2"} {
		at, err := time.Parse(layout, text)
		switch {
		case err != nil:
		case d.kind == "date":
			return at.Format(time.DateOnly), true
		default:
			return at.Format(time.DateTime + ".999999"), !d.isTooFine(text)
		}
	}
	return "", false
}

// capacities is how many bytes the types of long strings hold.
var capacities = map[string]int64{
	"tinytext": 1<<8 - 1, "text": 1<<16 - 1, "mediumtext": 1<<24 - 1, "longtext": 1<<32 - 1,
	"tinyblob": 1<<8 - 1, "blob": 1<<16 - 1, "mediumblob": 1<<24 - 1, "longblob": 1<<32 - 1,
}

var integerBits = map[string]int{"tinyint": 8, "smallint": 16, "mediumint": 24, "int": 32, "bigint": 64}

// keepsValues reports whether each value of a column stays the same when the column gets a new declaration. In a strict
// session, the statement fails at a value that does not fit. Otherwise, the server cuts the value.
func keepsValues(old definition, d declaration, strict bool) bool {
	replacesNulls := old.optional && !d.optional && (!strict || d.kind == "timestamp")
	if replacesNulls || d.counter && !old.counter {
		return false
	}
	if from, to := integerBits[old.kind], integerBits[d.kind]; from > 0 && to > 0 {
		return strict || from == to && old.unsigned == d.unsigned || from < to && (old.unsigned || !d.unsigned)
	}
	if old.kind != d.kind {
		return old.kind == "enum" && d.kind == "text" && strict
	}
	switch d.kind {
	case "decimal":
		return d.scale == old.scale && (strict || d.size >= old.size) // records have the unscaled number
	case "time", "datetime", "timestamp":
		return d.size == old.size // the unit in records depends on it
	case "enum":
		return !slices.ContainsFunc(old.labels, func(label string) bool { return !slices.Contains(d.labels, label) })
	case "set": // a value lists its labels in the order of the declaration
		isNew := func(label string) bool { return !slices.Contains(old.labels, label) }
		return slices.Equal(old.labels, slices.DeleteFunc(slices.Clone(d.labels), isNew))
	case "text", "blob":
		trimsSpaces := d.sqlType == "char" && old.sqlType != "char"
		holds := func(c definition) int64 { return cmp.Or(capacities[c.sqlType], int64(c.length)) }
		fits := holds(old) > 0 && holds(d.definition) >= holds(old) // even a strict session cuts trailing spaces
		return fits && !trimsSpaces && keepsCharacters(d.charset, strict)
	}
	return d.size == old.size && d.digits == old.digits
}

// keepsCharacters reports whether strings stay the same in a new character set, which is "" if it is the table's.
func keepsCharacters(charset string, strict bool) bool {
	return charset != "binary" && (strict || charset == "" || charset == "utf8mb4")
}
