package syntax

import "github.com/gregorhq/gregor/internal/sql/value"

// jsonTest parses what follows IS JSON. The Word is what the value must be, if anything.
func (p *parser) jsonTest(start int, operand *Expr) *Expr {
	e := Expr{Kind: Call, Name: "IS JSON", Args: []*Expr{operand}}
	if p.sees("OBJECT") || p.sees("ARRAY") || p.sees("SCALAR") {
		e.Word = p.take().key
	} else {
		p.accept("VALUE")
	}
	return p.node(start, e)
}

// jsonItems parses the arguments of JSON_OBJECT, with each key before its value, or those of JSON_ARRAY. The Word says what NULL gives.
func (p *parser) jsonItems(e *Expr) {
	isObject := e.Name == "JSON_OBJECT"
	if e.Word = "ABSENT"; isObject {
		e.Word = "NULL"
	}
	for hasMore := !p.sees(")"); hasMore; hasMore = p.accept(",") {
		if isObject {
			if after := p.afterNext(); after.kind != symbol && after.key != "VALUE" { // otherwise, it is a column
				p.accept("KEY")
			}
			if e.Args = append(e.Args, p.expression()); !p.accept(",") {
				p.expect("VALUE")
			}
		}
		item := p.expression()
		if item.Name == "JSON_OBJECT" || item.Name == "JSON_ARRAY" { // their text is embedded, and not quoted
			item = p.castOf(item, "CAST", value.Of(value.JSON))
		}
		e.Args = append(e.Args, item)
	}
	if p.sees("NULL") || p.sees("ABSENT") {
		e.Word = p.take().key
		p.expect("ON", "NULL")
	}
}

func (p *parser) castOf(e *Expr, name string, to value.Type) *Expr {
	return p.node(e.Start, Expr{Kind: Cast, Name: name, Type: to, Args: []*Expr{e}})
}

// The words of a call of JSON_VALUE. The second takes precedence.
const HasDefault, FailsOnError = "DEFAULT", "ERROR"

// jsonValueClauses parses the rest of a call of JSON_VALUE, and expresses its clauses with casts and COALESCE.
func (p *parser) jsonValueClauses(start int, call Expr) *Expr {
	result, cast := value.Of(value.String), "CAST"
	if p.accept("RETURNING") {
		result, _, _ = p.castType()
	}
	var otherwise *Expr
	if !p.accept("NULL", "ON", "EMPTY") && p.accept("DEFAULT") {
		otherwise = p.expression()
		p.expect("ON", "EMPTY")
		call.Word = HasDefault
	}
	if p.accept("ERROR", "ON", "ERROR") {
		call.Word = FailsOnError
	} else if p.accept("NULL", "ON", "ERROR") {
		cast = "TRY_CAST"
		call.Args[0] = p.castOf(call.Args[0], cast, value.Of(value.JSON))
	}
	p.expect(")")
	e := p.node(start, call)
	if result.Kind != value.String {
		e = p.castOf(e, cast, result)
	}
	if otherwise != nil {
		e = p.operator(start, "COALESCE", e, otherwise)
	}
	return e
}
