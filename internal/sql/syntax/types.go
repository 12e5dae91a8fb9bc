package syntax

import "github.com/gregorhq/gregor/internal/sql/value"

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
}

// castType is like typeName, but also returns a time's precision. It rejects a length, since a reader would expect it to cut the text.
func (p *parser) castType() (_ value.Type, digits *int) {
	switch kind, hasNumber := typeNames[p.next.key], p.afterNext().key == "("; {
	case hasNumber && (kind == value.String || kind == value.Bytes):
		panic(Errorf(p.next.Span, "a cast to a length is not supported").Try("cast to STRING, and use SUBSTRING"))
	case hasNumber && kind.IsTime():
		ahead := *p
		ahead.take()
		ahead.take()
		digits = new(int(min(ahead.wholeNumber("the number of digits"), value.TimeDigits)))
	}
	return p.typeName(), digits
}

func (p *parser) typeName() value.Type {
	defer p.nest()()
	kind, isKnown := typeNames[p.next.key]
	if !isKnown {
		p.unexpected("a type, such as STRING, BIGINT, DECIMAL(10, 2), DOUBLE, BOOLEAN, DATE or TIMESTAMP_LTZ")
	}
	start := p.take().Start
	t := value.Of(kind)
	switch kind {
	case value.Decimal:
		p.decimalSize(start, &t)
	case value.Double:
		p.accept("PRECISION")
	case value.String, value.Bytes, value.Time, value.TimestampLTZ:
		p.skipLength()
	case value.Timestamp:
		p.skipLength()
		if p.accept("WITH", "LOCAL", "TIME", "ZONE") || p.accept("WITH", "TIME", "ZONE") {
			t.Kind = value.TimestampLTZ
		}
		p.accept("WITHOUT", "TIME", "ZONE")
	case value.Array, value.Map:
		p.itemType(&t)
	case value.Row:
		t.Fields = p.fields()
	}
	return t
}

// skipLength passes over the number in VARCHAR(20) or TIMESTAMP(3). Values keep all that they have.
func (p *parser) skipLength() {
	if p.accept("(") {
		p.wholeNumber("a length")
		p.expect(")")
	}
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

func (p *parser) itemType(t *value.Type) {
	p.expect("<")
	if at := p.next.Span; t.Kind == value.Map {
		if p.typeName().Kind != value.String {
			panic(Errorf(at, "the keys of a MAP are strings").Try("write MAP<STRING, …>"))
		}
		p.expect(",")
	}
	t.Item = new(p.typeName())
	p.expect(">")
}

func (p *parser) fields() (fields []value.Field) {
	closing := map[string]string{"<": ">", "(": ")"}[p.oneOf("<", "(")]
	seen := map[string]bool{}
	p.list(func() {
		name := p.name("a field")
		if seen[name.Text] {
			panic(Errorf(name.Span, "the field %s is declared twice", value.QuoteName(name.Text)))
		}
		seen[name.Text] = true
		fields = append(fields, value.Field{Name: name.Text, Type: p.typeName()})
	})
	p.expect(closing)
	return fields
}
