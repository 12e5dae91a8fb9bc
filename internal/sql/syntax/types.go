package syntax

import (
	"math"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/value"
)

var typeNames = map[string]value.Kind{
	"BOOLEAN": value.Boolean, "BOOL": value.Boolean,
	"BIGINT": value.Bigint, "INT": value.Bigint, "INTEGER": value.Bigint, "SMALLINT": value.Bigint, "TINYINT": value.Bigint,
	"DECIMAL": value.Decimal, "NUMERIC": value.Decimal, "DEC": value.Decimal,
	"DOUBLE": value.Double, "FLOAT": value.Double, "REAL": value.Double,
	"STRING": value.String, "VARCHAR": value.String, "TEXT": value.String,
	"BYTES": value.Bytes, "VARBINARY": value.Bytes,
	"DATE": value.Date, "TIME": value.Time, "TIMESTAMP": value.Timestamp,
	"TIMESTAMP_LTZ": value.TimestampLTZ, "TIMESTAMPTZ": value.TimestampLTZ,
	"ARRAY": value.Array, "MAP": value.Map, "ROW": value.Row, "JSON": value.JSON,

	"CHAR": value.String, "BINARY": value.Bytes, "STRUCT": value.Row, // of Flink and ksqlDB
	"INT2": value.Bigint, "INT4": value.Bigint, "INT8": value.Bigint, "FLOAT4": value.Double, "FLOAT8": value.Double, // of PostgreSQL
	"JSONB": value.JSON, "BYTEA": value.Bytes,
}

// castType is like typeName, but also returns its spelling, and a time's precision. It rejects a length, since a reader would expect it to cut the text.
func (p *parser) castType() (_ value.Type, _ Spelling, digits *int) {
	switch kind, hasNumber := typeNames[p.next.key], p.afterNext().key == "("; {
	case hasNumber && (kind == value.String || kind == value.Bytes), p.sees("CHAR"), p.sees("BINARY"): // these two mean a length of 1
		panic(Errorf(p.next.Span, "a cast to a length is not supported").Try("cast to STRING, and use SUBSTRING"))
	case hasNumber && kind.IsTime():
		ahead := *p
		ahead.take()
		ahead.take()
		digits = new(int(min(ahead.wholeNumber("the number of digits"), value.TimeDigits)))
	}
	t, spelling := p.plainType()
	return t, spelling, digits
}

func (p *parser) typeName() value.Type {
	t, _ := p.plainType()
	return t
}

// spelledType parses the type of a declared column, or of a part of one.
func (p *parser) spelledType() (value.Type, Spelling) {
	t, spelling := p.plainType()
	if at := p.next.Span; p.accept("NOT", "NULL") {
		spelling.IsRequired = true
		p.requireFlink(Errorf(at, "NOT NULL is not supported").Try("remove it, and filter with IS NOT NULL"))
	} else {
		p.accept("NULL")
	}
	return t, spelling
}

func (p *parser) plainType() (value.Type, Spelling) {
	defer p.nest()()
	kind, isKnown := typeNames[p.next.key]
	if !isKnown {
		offerKeys(p, typeNames)
		p.unexpected("a type, such as STRING, BIGINT, DECIMAL(10, 2), DOUBLE, BOOLEAN, DATE or TIMESTAMP_LTZ")
	}
	name := p.take()
	t, spelling := value.Of(kind), Spelling{Name: name.key}
	switch kind {
	case value.Decimal:
		p.decimalSize(name.Start, &t)
	case value.Double:
		p.accept("PRECISION")
	case value.String, value.Bytes:
		p.length()
	case value.Time, value.TimestampLTZ:
		spelling.Digits = p.length()
	case value.Timestamp:
		spelling.Digits = p.length()
		if p.accept("WITH", "LOCAL", "TIME", "ZONE") || p.accept("WITH", "TIME", "ZONE") {
			t.Kind = value.TimestampLTZ
		}
		p.accept("WITHOUT", "TIME", "ZONE")
	case value.Array, value.Map:
		spelling.Parts = []Spelling{p.itemType(&t)}
	case value.Row:
		t.Fields, spelling.Parts = p.fields()
	}
	return t, spelling
}

// length returns the number in VARCHAR(20) or TIMESTAMP(3), or nil. Outside Flink's scripts, values keep all that they have.
func (p *parser) length() (length *int) {
	if p.accept("(") {
		length = new(int(min(p.wholeNumber("a length"), math.MaxInt32)))
		p.expect(")")
	}
	return length
}

func (p *parser) decimalSize(start int, t *value.Type) {
	if !p.accept("(") {
		return
	}
	precision, scale := p.wholeNumber("the number of digits"), int64(0)
	if p.accept(",") {
		scale = p.wholeNumber("the number of digits after the point")
	}
	p.expect(")")
	if precision < 1 || precision > value.MaxDigits || scale > precision {
		panic(Errorf(p.from(start), "invalid DECIMAL").Try("use 1 to %d digits, and no more than those after the point", value.MaxDigits))
	}
	t.Precision, t.Scale = int(precision), int(scale)
}

func (p *parser) itemType(t *value.Type) Spelling {
	p.expect("<")
	if at := p.next.Span; t.Kind == value.Map {
		if key, _ := p.spelledType(); key.Kind != value.String {
			panic(Errorf(at, "the keys of a MAP are strings").Try("write MAP<STRING, …>"))
		}
		p.expect(",")
	}
	item, spelling := p.spelledType()
	t.Item = &item
	p.expect(">")
	return spelling
}

func (p *parser) fields() (fields []value.Field, spellings []Spelling) {
	closing := map[string]string{"<": ">", "(": ")"}[p.oneOf("<", "(")]
	seen := map[string]bool{}
	p.list(func() {
		name := p.name("a field")
		if seen[name.Text] {
			panic(Errorf(name.Span, "the field %s is declared twice", value.QuoteName(name.Text)))
		}
		seen[name.Text] = true
		t, spelling := p.spelledType()
		fields, spellings = append(fields, value.Field{Name: name.Text, Type: t}), append(spellings, spelling)
		if isComment := p.next.kind == text; isComment {
			p.take()
		}
	})
	p.expect(closing)
	return fields, spellings
}

// Holds reports whether Flink's type with a spelling can hold an integer.
func (s Spelling) Holds(n int64) bool {
	switch s.Name {
	case "TINYINT":
		return n == int64(int8(n))
	case "SMALLINT":
		return n == int64(int16(n))
	case "INT", "INTEGER":
		return n == int64(int32(n))
	}
	return true
}

// Narrow returns the type that a spelling has in Flink.
func (s Spelling) Narrow(t value.Type) value.Type {
	const usualDigits = 6
	if s.Name == "" { // no script has written the type
		return t
	}
	switch t.Kind {
	case value.Double:
		t.IsFloat = s.Name == "FLOAT" || s.Name == "REAL"
	case value.Time:
		t.HasDigits, t.Digits = true, s.digits(0, value.MillisDigits)
	case value.Timestamp, value.TimestampLTZ:
		t.HasDigits, t.Digits = true, s.digits(usualDigits, value.TimeDigits)
	case value.Array, value.Map:
		t.Item = new(s.Parts[0].Narrow(*t.Item))
	case value.Row:
		t.Fields = slices.Clone(t.Fields)
		for i, f := range t.Fields {
			t.Fields[i].Type = s.Parts[i].Narrow(f.Type)
		}
	}
	return t
}

func (s Spelling) digits(usual, most int) uint8 {
	if s.Digits == nil {
		return uint8(usual)
	}
	return uint8(min(*s.Digits, most))
}
