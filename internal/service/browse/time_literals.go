package browse

import (
	"cmp"
	"fmt"
	"strconv"
	"time"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"

	"github.com/gregorhq/gregor/internal/service/schema"
)

// acceptTimes rewrites the times that CEL's type checker would reject: time > "2024-02-29", timestamp("2024-02-29") and
// duration("7d").
func acceptTimes(tree *ast.AST) (err error) {
	factory, id := ast.NewExprFactory(), ast.MaxID(tree)
	ast.PostOrderVisit(tree.Expr(), ast.NewExprVisitor(func(node ast.Expr) {
		function, arguments := node.AsCall().FunctionName(), node.AsCall().Args()
		for i, argument := range arguments {
			text, isText := stringLiteral(argument)
			if !isText {
				continue
			}
			reject := func(message string) {
				position := tree.SourceInfo().GetStartLocation(argument.ID()).Column() + 1
				err = cmp.Or(err, error(&FilterError{message, position}))
			}
			t := readTime(text)
			standard := types.String(t.time.Format(time.RFC3339Nano))
			isBesideTime := comparisons[function] != nil && isTimestamp(arguments[1-i])
			isEquality := function == operators.Equals || function == operators.NotEquals
			switch {
			case function == overloads.TypeConvertDuration:
				argument.SetKindCase(factory.NewLiteral(0, types.String(daysAsHours(text))))
			case !isBesideTime && function != overloads.TypeConvertTimestamp:
			case !t.isDate() || isEquality && t.kind == periodText:
				reject(fmt.Sprintf("%q is not a clear date: use %s", text, schema.Instant))
			case isEquality && t.isDay() && arguments[1-i].AsIdent() == "time":
				reject(dayAdvice(t, wholeDay("time", t, function == operators.Equals)))
			case isBesideTime:
				id++
				argument.SetKindCase(factory.NewCall(0, overloads.TypeConvertTimestamp, factory.NewLiteral(id, standard)))
			default:
				argument.SetKindCase(factory.NewLiteral(0, standard))
			}
		}
	}))
	return err
}

// isTimestamp reports whether an expression is a timestamp in every record.
func isTimestamp(e ast.Expr) bool {
	switch call := e.AsCall(); call.FunctionName() {
	case overloads.TypeConvertTimestamp:
		return true
	case operators.Add, operators.Subtract:
		return isTimestamp(call.Args()[0]) && call.Args()[1].AsCall().FunctionName() == overloads.TypeConvertDuration
	}
	return e.AsIdent() == "time" || e.AsIdent() == "now"
}

var daysPattern = pattern(`\d*\.?\d+d`)

func daysAsHours(duration string) string {
	return daysPattern().ReplaceAllStringFunc(duration, func(days string) string {
		n, _ := strconv.ParseFloat(days[:len(days)-1], 64) // CEL rejects the result of an overflow
		return strconv.FormatFloat(24*n, 'f', -1, 64) + "h"
	})
}
