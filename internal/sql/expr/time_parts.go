package expr

import (
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
)

// timePart returns a function that is short for EXTRACT with a unit. Both bind to the same expression, so they match in GROUP BY.
func timePart(unit string) function {
	return function{1, 1, func(b *Binder, e Expr) *Expr {
		if !b.Version.Has(planversion.TimePartFunctions) {
			panic(syntax.Errorf(e.At, "plan version %s has no function %s", b.Version, e.Op).Try("write EXTRACT(%s FROM %s)", unit, e.Args[0].brief()))
		}
		e.Detail = unit
		e.Args[0] = b.timeArgument(e.Args[0], e.Op, kindsWithPart(unit))
		e.Op = "EXTRACT"
		return extract(b, e)
	}}
}
