package jdbc

// Sending a record through a column of the copy's type gives both sides one spelling, but also the same loss: if the column rounds,
// the rounded record equals the rounded row. So each value also has to find its way back. The functions here read the text that the
// database has returned as a value of the record's type, and compare that with the record. They use nothing that the sink has made
// of the value, and a text that they cannot read is not equal.
//
// They run for every value of a table, so each first tries what is enough if both columns have the same type.

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"maps"
	"math"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// stored is a value that is not null, as a column of a table has it.
type stored struct {
	v    *values
	c    *column
	text string
}

// survives reports whether a field's value can be read back from what its column has stored for it.
func (v *values) survives(f cell, c *column, found debezium.StoredValue) bool {
	value := v.orDefault(f.schema, f.value)
	if value == nil || found.Null {
		return value == nil && found.Null
	}
	s := stored{v, c, found.Text}
	if c.delimiter == "" {
		return s.is(f.schema, value)
	}
	if items, isList := value.([]any); isList {
		literal := scanner{rest: found.Text}
		return s.isArray(&literal, f.schema, items) && literal.ended()
	}
	s.c = &column{}
	return s.is(f.schema, value)
}

func (s stored) is(schema *connect.Schema, value any) bool {
	if schema != nil && schema.Name != "" {
		if equal, decided := s.isLogical(schema, value); decided {
			return equal
		}
	}
	switch x := value.(type) {
	case string:
		return s.isString(x)
	case int64:
		return s.isInteger(x)
	case int32:
		return s.isInteger(int64(x))
	case int16:
		return s.isInteger(int64(x))
	case int8:
		return s.isInteger(int64(x))
	case float32:
		f, ok := s.float()
		return ok && sameFloat(float64(float32(f)), float64(x))
	case float64:
		return s.isDouble(x)
	case bool:
		if x {
			return s.text == "true" || s.text == "t" || s.isInteger(1)
		}
		return s.text == "false" || s.text == "f" || s.isInteger(0)
	case []byte:
		return s.isBytes(x)
	case connect.Decimal:
		return s.isDecimal(x.String())
	case time.Time:
		return s.isTimestamp(x, s.v.db.zone)
	}
	if schema != nil && s.v.db.name() == postgresName && isEncoded(schema.Items) { // only an array column decodes them
		return false
	}
	document, err := s.v.objects.Encode(schema, value)
	return err == nil && s.isDocument(string(document))
}

// isEncoded reports whether JSON shows a type only in the encoding of records, such as a date as a number of days.
func isEncoded(schema *connect.Schema) bool {
	switch debezium.Logical(schema) {
	case "date", "time", "timestamp", "interval", "bits":
		return true
	}
	return schema != nil && schema.Name == "" && schema.Type == connect.TypeBytes
}

// isLogical compares a value of a logical type, unless the underlying value decides.
func (s stored) isLogical(schema *connect.Schema, value any) (equal, decided bool) {
	switch kind := debezium.Logical(schema); kind {
	case "numeric":
		d, ok := debezium.Number(value)
		return ok && s.isDecimal(d.String()), ok
	case "date", "timestamp", "zoned":
		if sign := debezium.Infinite(schema, value); sign != 0 {
			return s.text == "infinity" && sign > 0 || s.text == "-infinity" && sign < 0, true
		}
		t, ok := debezium.Time(schema, value)
		if kind == "date" {
			r, isRead := parseReading(s.text)
			return isRead && r.hasDate && r.wall().Equal(t), ok
		}
		if debezium.Zoneless(schema) {
			return s.isTimestamp(t, time.UTC), ok
		}
		return s.isTimestamp(t, s.v.db.zone), ok
	case "time":
		d, ok := debezium.Duration(schema, value)
		r, isRead := parseReading(s.text)
		return ok && isRead && !r.hasDate && r.seconds == int64(d/time.Second) && r.nanos == int64(d%time.Second), true
	case "interval":
		if micros, ok := value.(int64); ok && (s.c.kind == intervalKind || s.v.isSpelledOut(s.c)) {
			return s.isSpan(span{seconds: micros / 1e6, nanos: micros % 1e6 * 1e3}.normalized()), true
		}
	case "bits":
		return s.isBits(schema, value), true
	case "point", "geometry":
		if shape, ok := value.(*connect.Struct); ok && (s.c.kind == pointKind || s.c.kind == geometryKind) {
			return s.isShape(shape), true
		}
	}
	return false, false
}

// isString compares a string. It can be text, or any other type that the source sends as text, so a column may respell it in
// ways that keep its meaning. Only the digits of a number show which it is: no database prints 7 as 007.
func (s stored) isString(original string) bool {
	if s.text == original {
		return true
	}
	switch s.c.kind {
	case jsonKind, hstoreKind:
		return s.isDocument(original)
	case dateKind, clockKind, localKind, zonedKind:
		return s.isReading(original)
	case intervalKind:
		want, ok := parseAnySpan(original)
		return ok && s.isSpan(want)
	}
	if s.c.holdsNumbers() {
		n, ok := parseNumeral(original)
		return ok && !n.padded && s.isDecimal(original)
	}
	switch s.c.dataType {
	case "timetz":
		return s.isReading(original)
	case "bpchar", "char": // a source pads the values of such a column to its length
		length := max(int(s.c.length), s.c.modifier-4)
		return strings.TrimRight(s.text, " ") == strings.TrimRight(original, " ") &&
			(!strings.HasSuffix(original, " ") || utf8.RuneCountInString(original) == length)
	case "bool":
		return s.text == "true" && original == "t" || s.text == "false" && original == "f"
	case "uuid":
		return strings.EqualFold(s.text, original)
	case "inet", "cidr":
		return s.text == original+"/32" || s.text == original+"/128"
	case "inet6":
		want, notAddress := netip.ParseAddr(original)
		found, err := netip.ParseAddr(s.text)
		return notAddress == nil && err == nil && found == want
	case "bytea":
		return s.isBytes([]byte(original))
	case "": // a range, a row or an array
		return withoutStyle(s.text) == withoutStyle(original)
	}
	return false
}

func (s stored) isBytes(original []byte) bool {
	if s.v.db.name() != postgresName {
		return s.text == string(original)
	}
	digits, isHex := strings.CutPrefix(s.text, `\x`)
	return isHex && digits == hex.EncodeToString(original)
}

// number returns the stored number in decimal digits, whatever the column has made of it.
func (s stored) number() string {
	switch {
	case s.c.dataType == "bool":
		return booleanDigits[s.text]
	case s.c.kind == bitsKind && s.v.db.name() == mysqlName:
		return strconv.FormatUint(s.bitField(), 10)
	case s.c.kind == moneyKind:
		return withoutDollars.Replace(s.text)
	}
	return s.text
}

var (
	booleanDigits  = map[string]string{"true": "1", "t": "1", "false": "0", "f": "0"}
	withoutDollars = strings.NewReplacer("$", "", ",", "")
	notDigits      = regexp.MustCompile(`\D`)
)

// bitField returns the value of a BIT column of MySQL.
func (s stored) bitField() (n uint64) {
	for i := range len(s.text) {
		n = n<<8 | uint64(s.text[i])
	}
	return n
}

// float returns the stored number as the nearest floating-point number.
func (s stored) float() (float64, bool) {
	f, err := strconv.ParseFloat(s.number(), cmp.Or(s.c.floatBits(), 64))
	return f, err == nil || math.IsInf(f, 0) // SQLite prints infinity as a huge number
}

func sameFloat(a, b float64) bool { return a == b || math.IsNaN(a) && math.IsNaN(b) }

func (s stored) isDouble(original float64) bool {
	f, ok := s.float()
	if ok && s.c.kind == singleKind && !sameFloat(f, original) {
		f, _ = strconv.ParseFloat(strconv.FormatFloat(f, 'e', -1, 32), 64)
	}
	return ok && sameFloat(f, original)
}

func (s stored) isInteger(original int64) bool {
	digits := strconv.AppendInt(make([]byte, 0, 20), original, 10)
	if s.c.floatBits() == 0 {
		return s.number() == string(digits) || s.isDecimal(strconv.FormatInt(original, 10))
	}
	want, _ := parseNumeral(strconv.FormatInt(original, 10))
	f, ok := s.float()
	return ok && want.isWholeFloat(f)
}

func (s stored) isDecimal(original string) bool {
	want, ok := parseNumeral(original)
	if !ok {
		return false
	}
	if size := s.c.floatBits(); size > 0 {
		f, ok := s.float()
		return ok && want.isFloat(f, size)
	}
	if s.c.kind == moneyKind && !strings.Contains(s.text, "$") { // each locale has its own marks
		n, ok := parseNumeral(notDigits.ReplaceAllString(s.text, ""))
		return ok && n.sameDigits(want) && want.negative == strings.ContainsAny(s.text, "-(")
	}
	n, ok := parseNumeral(s.number())
	return ok && n.equals(want)
}

// isTimestamp compares a point in time. The zone is the one in which a column without a zone shows it.
func (s stored) isTimestamp(original time.Time, zone *time.Location) bool {
	if s.c.kind == zonedKind {
		zone = s.v.session
	}
	r, ok := parseReading(s.text)
	return ok && r.hasDate && r.instant(zone).Equal(original)
}

// isReading compares the text of a date, a time or a timestamp.
func (s stored) isReading(original string) bool {
	want, isTime := parseReading(original)
	r, ok := parseReading(s.text)
	switch zone := s.v.db.zone; {
	case !isTime || !ok || r.hasDate != want.hasDate:
		return false
	case !r.hasDate && r.hasOffset && want.hasOffset:
		return r == want
	case !r.hasDate:
		return r.wall().Equal(want.wall()) && want.impliesOffset(zone)
	case want.hasOffset:
		return s.isTimestamp(want.instant(zone), zone)
	case s.c.kind == zonedKind && !r.hasOffset: // MySQL's source sends such a column in UTC
		return s.isTimestamp(want.wall(), zone) || s.isTimestamp(want.instant(zone), zone)
	}
	return r.wall().Equal(want.wall())
}

func (s stored) isSpan(original span) bool {
	found, ok := parseSpan(s.text)
	return ok && found == original
}

// isBits compares a bit string. The bytes of a record have it backwards, so they count only where no column has bits.
func (s stored) isBits(schema *connect.Schema, value any) bool {
	const longestField = 64
	digits, ok := debezium.Bits(schema, value)
	length := connect.Config(schema.Parameters).Int("length")
	switch db := s.v.db.name(); {
	case !ok:
		return false
	case db == postgresName:
		return s.text == digits
	case s.c.kind == bitsKind:
		return strings.TrimLeft(strconv.FormatUint(s.bitField(), 2), "0") == strings.TrimLeft(digits, "0")
	}
	return (s.v.db.name() == sqliteName || length <= 0 || length > longestField) && s.isBytes(value.([]byte))
}

func (s stored) isShape(original *connect.Struct) bool {
	const pointHeader = "\x01\x01\x00\x00\x00"
	system, _ := original.Get("srid").(int32)
	wkb, _ := original.Get("wkb").([]byte)
	x, _ := original.Get("x").(float64)
	y, _ := original.Get("y").(float64)
	switch {
	case s.c.kind == pointKind:
		left, right, _ := strings.Cut(strings.Trim(s.text, "()"), ",")
		double := &column{kind: doubleKind}
		return system == 0 && stored{s.v, double, left}.isDouble(x) && stored{s.v, double, right}.isDouble(y)
	case s.v.db.name() == postgresName: // PostGIS keeps the coordinates as they are, and refuses a shape that does not fit
		return true
	case len(wkb) == 0:
		wkb = binary.LittleEndian.AppendUint64([]byte(pointHeader), math.Float64bits(x))
		wkb = binary.LittleEndian.AppendUint64(wkb, math.Float64bits(y))
	}
	return s.text == string(binary.LittleEndian.AppendUint32(nil, uint32(system)))+string(wkb)
}

// isArray compares a list with the PostgreSQL array at the start of a literal.
func (s stored) isArray(literal *scanner, schema *connect.Schema, items []any) bool {
	var itemSchema *connect.Schema
	if schema != nil {
		itemSchema = schema.Items
	}
	literal.expect('{')
	for i, item := range items {
		if i > 0 {
			literal.expect(s.c.delimiter[0])
		}
		if !s.isElement(literal, itemSchema, s.v.orDefault(itemSchema, item)) {
			return false
		}
	}
	return literal.skip('}')
}

func (s stored) isElement(literal *scanner, schema *connect.Schema, item any) bool {
	if strings.HasPrefix(literal.rest, "{") {
		inner, isList := item.([]any)
		return isList && s.isArray(literal, schema, inner)
	}
	if strings.HasPrefix(literal.rest, `"`) {
		s.text = literal.quoted()
		return item != nil && s.is(schema, item)
	}
	end := 0
	for end < len(literal.rest) && literal.rest[end] != '}' && literal.rest[end] != s.c.delimiter[0] {
		end++
	}
	s.text, literal.rest = literal.rest[:end], literal.rest[end:]
	if item == nil || s.text == "NULL" {
		return item == nil && s.text == "NULL"
	}
	return s.is(schema, item)
}

// isDocument compares JSON. Spaces, the order of members and the spelling of numbers do not count.
func (s stored) isDocument(original string) bool {
	if s.c.kind == hstoreKind {
		var want map[string]*string
		found, ok := parseHstore(s.text)
		sameText := func(a, b *string) bool { return a == b || a != nil && b != nil && *a == *b }
		isObject := json.Unmarshal([]byte(original), &want) == nil && want != nil && countMembers(original) == len(want)
		return ok && isObject && maps.EqualFunc(found, want, sameText)
	}
	if sameTokens(s.text, original) {
		return true
	}
	found, isJSON := decodeJSON(s.text)
	want, ok := decodeJSON(original)
	return ok && isJSON && sameJSON(found, want) && countMembers(s.text) == countMembers(original)
}

func parseHstore(text string) (map[string]*string, bool) {
	pairs, s := map[string]*string{}, scanner{rest: text}
	for s.rest != "" && !s.failed {
		key := s.quoted()
		s.expect('=')
		s.expect('>')
		rest, isNull := strings.CutPrefix(s.rest, "NULL")
		if s.rest, pairs[key] = rest, nil; !isNull {
			pairs[key] = new(s.quoted())
		}
		s.rest = strings.TrimPrefix(s.rest, ", ")
	}
	return pairs, s.ended()
}

// sameTokens reports whether two JSON documents differ in nothing but the spaces between their tokens.
func sameTokens(a, b string) bool {
	for {
		a, b = strings.TrimLeft(a, " "), strings.TrimLeft(b, " ")
		if a == "" || b == "" {
			return a == b
		}
		end := jsonTokenEnd(a, 0)
		if a[:end] != b[:jsonTokenEnd(b, 0)] {
			return false
		}
		a, b = a[end:], b[end:]
	}
}

// countMembers counts the members of all objects in a document. Unlike a decoder, it notices repeated names.
func countMembers(document string) (count int) {
	for i := 0; i < len(document); i = jsonTokenEnd(document, i) {
		if document[i] == ':' {
			count++
		}
	}
	return count
}

func decodeJSON(document string) (value any, ok bool) {
	decoder := json.NewDecoder(strings.NewReader(document))
	decoder.UseNumber()
	err := decoder.Decode(&value)
	return value, err == nil && !decoder.More()
}

func sameJSON(a, b any) bool {
	switch x := a.(type) {
	case map[string]any:
		y, ok := b.(map[string]any)
		return ok && maps.EqualFunc(x, y, sameJSON)
	case []any:
		y, ok := b.([]any)
		return ok && slices.EqualFunc(x, y, sameJSON)
	case json.Number:
		y, _ := b.(json.Number)
		first, isNumber := parseNumeral(string(x))
		second, ok := parseNumeral(string(y))
		return isNumber && ok && first.equals(second)
	}
	return a == b
}
