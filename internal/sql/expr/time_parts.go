package expr

// timePart returns a function that is short for EXTRACT with a unit. Both bind to the same expression, so they match in GROUP BY.
func timePart(unit string) function {
	return function{1, 1, func(b *Binder, e Expr) *Expr {
		e.Detail = unit
		e.Args[0] = b.timeArgument(e.Args[0], e.Op, kindsWithPart(unit))
		e.Op = "EXTRACT"
		return extract(b, e)
	}}
}
