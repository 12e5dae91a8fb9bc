package syntax

// This file has the expressions of the PostgreSQL port that bind more tightly than a comparison.

import (
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// otherOperators have one precedence, between those of comparisons and of sums.
var otherOperators = strings.Fields("|| -> ->> #> #>> @> <@ && ? ~ ~* !~ !~* ~~ ~~* !~~ !~~*")

var likeSymbols = strings.NewReplacer("~~*", "ILIKE", "~~", "LIKE")

func (p *parser) postgresOperation() *Expr {
	product := func() *Expr { return p.chain(p.postgresPower, "*", "/", "%") }
	start := p.next.Start
	e := p.chain(product, "+", "-")
	for slices.Contains(otherOperators, p.next.key) {
		name, isNegated := strings.CutPrefix(p.take().key, "!")
		if e = p.operator(start, likeSymbols.Replace(name), e, p.chain(product, "+", "-")); isNegated {
			e = p.operator(start, "NOT", e)
		}
	}
	return e
}

func (p *parser) postgresPower() *Expr { return p.chain(p.zoned, "^") }

func (p *parser) zoned() *Expr {
	start := p.next.Start
	e := p.postgresSigned()
	for p.accept("AT", "TIME", "ZONE") {
		e = p.operator(start, "AT TIME ZONE", e, p.postgresSigned())
	}
	return e
}

// postgresSigned makes a minus a part of a number, so that -2147483648 is an int4. A cast binds more tightly, though.
func (p *parser) postgresSigned() *Expr {
	start := p.next.Start
	if !p.sees("-") && !p.sees("+") {
		return p.postgresPostfix()
	}
	defer p.nest()()
	sign := p.take().key
	if sign == "-" && p.next.kind == number && p.afterNext().key != "::" {
		return p.numeral(start, sign+p.take().text)
	}
	return p.operator(start, sign, p.postgresSigned())
}

// numeral returns a BIGINT if the digits are one, and otherwise a DECIMAL.
func (p *parser) numeral(start int, digits string) *Expr {
	if n, err := strconv.ParseInt(digits, 10, 64); err == nil {
		return p.node(start, Expr{Kind: Literal, Value: value.NewBigint(n)})
	}
	v, err := value.ParseDecimal(digits)
	if err != nil {
		panic(Errorf(p.from(start), "%v", err).Try("use a smaller exponent, or fewer digits").WithCode(NumericValueOutOfRange))
	}
	return p.node(start, Expr{Kind: Literal, Value: v})
}

func (p *parser) postgresPostfix() *Expr {
	start := p.next.Start
	e := p.postgresPrimary()
	for {
		switch {
		case p.accept("::"):
			e = p.withOperand(start, e, p.postgresType())
		case p.accept("["):
			index := p.expression()
			p.expect("]")
			e = p.operator(start, "[]", e, index)
		case p.accept("."):
			e = p.node(start, Expr{Kind: Member, Args: []*Expr{e}, Names: []Name{p.anyName("a field")}})
		case p.accept("COLLATE"):
			if name := p.anyName("a collation"); name.Text != "C" && name.Text != "POSIX" {
				panic(Errorf(name.Span, `other collations than "C" are not supported`))
			}
		default:
			return e
		}
	}
}

// valueWords are functions without parentheses.
var valueWords = strings.Fields(`USER CURRENT_USER SESSION_USER CURRENT_ROLE CURRENT_CATALOG CURRENT_SCHEMA
	CURRENT_DATE CURRENT_TIME CURRENT_TIMESTAMP LOCALTIME LOCALTIMESTAMP`)

func (p *parser) postgresPrimary() *Expr {
	start := p.next.Start
	p.skipCatalog()
	switch after := p.afterNext(); {
	case p.next.kind == number:
		return p.numeral(start, p.take().text)
	case p.next.kind == parameter:
		place, _ := strconv.ParseInt(p.take().text, 10, 32) // the binder rejects the greatest number
		return p.node(start, Expr{Kind: Parameter, Value: value.NewBigint(place)})
	case slices.Contains(valueWords, p.next.key) && after.key != "." && after.key != "(":
		return p.operator(start, p.take().key)
	case p.accept("CAST", "("):
		operand := p.expression()
		p.expect("AS")
		to := p.postgresType()
		p.expect(")")
		return p.withOperand(start, operand, to)
	case p.accept("ARRAY", "["):
		var items []*Expr
		if !p.sees("]") {
			items = p.expressionList()
		}
		p.expect("]")
		return p.operator(start, "ARRAY", items...)
	case p.sees("INTERVAL") && after.kind == number:
		panic(Errorf(after.Span, "the amount of an interval needs quotes").Try("write it as in INTERVAL '7 days'"))
	case p.seesTypedText():
		return p.typedText()
	}
	e := p.primary()
	if e.Kind == Path {
		e.Names = withoutSchema(e.Names, 2)
	}
	return e
}

func (p *parser) skipCatalog() {
	if p.next.text == catalogSchema && p.next.kind != text && p.afterNext().key == "." {
		p.take()
		p.take()
	}
}

// typeAliases has the standard's names for the types of value.PostgresTypes, each before those that it begins with.
var typeAliases = []struct{ words, name string }{
	{"BOOLEAN", "bool"}, {"SMALLINT", "int2"}, {"INT", "int4"}, {"INTEGER", "int4"}, {"BIGINT", "int8"},
	{"DECIMAL", "numeric"}, {"DEC", "numeric"}, {"REAL", "float4"}, {"FLOAT", "float8"}, {"DOUBLE PRECISION", "float8"},
	{"CHARACTER VARYING", "varchar"}, {"CHAR VARYING", "varchar"},

	// Remedies print Gregor's own names, which PostgreSQL lacks.
	{"STRING", "text"}, {"BYTES", "bytea"}, {"DOUBLE", "float8"}, {"TIMESTAMP_LTZ", "timestamptz"},
}

// acceptTypeName returns the name in the catalog, or "" if no type comes next.
func (p *parser) acceptTypeName() string {
	for _, alias := range typeAliases {
		if strings.HasPrefix(alias.words, p.next.key) && p.accept(strings.Fields(alias.words)...) {
			return alias.name
		}
	}
	if _, isKnown := value.PostgresTypes[p.next.text]; isKnown && (p.next.kind == word || p.next.kind == quotedName) {
		return p.take().text
	}
	return ""
}

// postgresType returns a cast that lacks its operand.
func (p *parser) postgresType() Expr {
	p.skipCatalog()
	first, name := p.next, p.acceptTypeName()
	if name == "" {
		panic(Errorf(first.Span, "the type %s is not supported", p.anyName("a type").Text).
			Try("use a type such as text, int8, numeric, float8, boolean, date, timestamptz or jsonb").WithCode(UndefinedObject))
	}
	e := Expr{Kind: Call, Name: "::", Type: value.PostgresTypes[name]}
	switch name {
	case "numeric":
		p.decimalSize(first.Start, &e.Type)
	case "varchar":
		if length := p.length(); length != nil {
			if e.Type.Precision = *length; *length == 0 {
				panic(Errorf(p.from(first.Start), "the length of a varchar is at least 1").WithCode(InvalidParameterValue))
			}
		}
	case "time", "timestamp", "timestamptz":
		if e.Digits = p.length(); name == "timestamp" && p.accept("WITH", "TIME", "ZONE") {
			name, e.Type = "timestamptz", value.Of(value.TimestampLTZ)
		}
		p.accept("WITHOUT", "TIME", "ZONE")
	}
	if p.accept("[", "]") {
		e.Type = value.Type{Kind: value.Array, Item: new(e.Type)}
	}
	p.rejectIntervalFields(name)
	e.Spelling.Name = name
	return e
}

// rejectIntervalFields keeps a word that would restrict an interval from being read as an alias.
func (p *parser) rejectIntervalFields(typeName string) {
	if typeName == "interval" && slices.Contains(intervalFields, p.next.key) {
		panic(Errorf(p.next.Span, "the fields of an interval are not supported here").Try("put the unit into the text, as in '90 minutes'"))
	}
}

var intervalFields = strings.Fields("YEAR MONTH DAY HOUR MINUTE SECOND")

func (p *parser) withOperand(start int, operand *Expr, cast Expr) *Expr {
	cast.Args = []*Expr{operand}
	return p.node(start, cast)
}

// seesTypedText reports whether a type and then text come next, as in DATE '2027-01-31'.
func (p *parser) seesTypedText() bool {
	ahead := *p
	return ahead.acceptTypeName() != "" && (ahead.next.kind == text || ahead.sees("WITH", "TIME") || ahead.sees("WITHOUT", "TIME"))
}

func (p *parser) typedText() *Expr {
	start, cast := p.next.Start, p.postgresType()
	at, written := p.next.Span, p.text("a value")
	if _, err := strconv.Atoi(written); err == nil && cast.Spelling.Name == "interval" && slices.Contains(intervalFields, p.next.key) {
		written += " " + p.take().text
	}
	p.rejectIntervalFields(cast.Spelling.Name)
	return p.withOperand(start, &Expr{Span: at, Kind: Literal, Value: value.NewString(written)}, cast)
}
