package browse

import (
	"cmp"
	"errors"
	"fmt"
	"math/big"
	"strings"
	"time"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/parser"

	"github.com/gregorhq/gregor/internal/service/schema"
)

// comparison is a place in a filter that compares two values.
type comparison struct {
	operator string    // CEL's name for it
	operands [2]string // as the filter has them
	constant [2]bool
	field    [2]bool // the operand is a field, with no calculation
	guarded  [2]bool // the filter tests the operand with has()
	inList   bool
	advice   ref.Val // the result of unknownUnit, which is too slow to repeat for each record

	filter          string // the whole text
	holds           func(order int) bool
	subject         int          // the index of the operand that advice is about
	literal         [2]*timeText // nil unless the operand is text in quotes
	hasPlainLiteral bool         // one that is no time

	fit     *fit
	hint    string                  // why a result may have surprised the user
	unclear [2]ref.Val              // the results of unclearTime
	misfits map[[2]jsonKind]ref.Val // the errors of compareKinds
}

// findComparisons returns the comparisons in a tree, by id. "in" counts as a comparison with each element.
func findComparisons(tree *ast.AST, filter string) map[int64]*comparison {
	all := map[int64]*comparison{}
	equalities := map[string]*fit{} // by subject
	ast.PreOrderVisit(tree.Expr(), ast.NewExprVisitor(func(node ast.Expr) {
		operator := node.AsCall().FunctionName()
		if operator == operators.In {
			operator = operators.Equals
		}
		if comparisons[operator] == nil {
			return
		}
		c := &comparison{operator: operator, inList: node.AsCall().FunctionName() == operators.In,
			filter: filter, holds: comparisons[operator], fit: &fit{}, misfits: map[[2]jsonKind]ref.Val{}}
		for i, operand := range node.AsCall().Args() {
			text, err := parser.Unparse(operand, tree.SourceInfo())
			if err != nil { // it has a loop
				text = "…"
			}
			c.operands[i] = text
			c.constant[i] = operand.Kind() == ast.LiteralKind || operand.Kind() == ast.ListKind
			c.field[i] = operand.Kind() == ast.SelectKind || operand.AsCall().FunctionName() == operators.Index
			c.guarded[i] = isGuarded(tree.Expr(), fieldPath(operand))
			if literal, ok := stringLiteral(operand); ok {
				t := readBound(literal)
				t.unclear = t.resemblesDate()
				c.literal[i], c.hasPlainLiteral = &t, t.kind == plainText
			}
		}
		if c.constant[0] {
			c.subject = 1
		}
		if subject := c.operands[c.subject]; c.isEquality() {
			c.fit = cmp.Or(equalities[subject], c.fit)
			equalities[subject] = c.fit
		}
		all[node.ID()] = c
	}))
	return all
}

func refuse(format string, arguments ...any) ref.Val {
	return types.WrapErr(&FilterError{Message: fmt.Sprintf(format, arguments...)})
}

// refusalIn returns nil unless v comes from refuse.
func refusalIn(v ref.Val) *FilterError {
	err, _ := v.(error)
	refusal, _ := errors.AsType[*FilterError](err)
	return refusal
}

// unknownUnitOfField returns the error for a field without a unit that is compared with a field that has one.
func (c *comparison) unknownUnitOfField(number int) ref.Val {
	return refuse("the unit of %[1]s is unknown: write int(%[1]s) if it has the unit of %[2]s, or convert it, as in %[1]s * 1000",
		c.operands[number], c.operands[1-number])
}

// mismatch returns the error for an operand of a known kind that the other one does not fit.
func (c *comparison) mismatch(known int, kind schema.QuantityKind) ref.Val {
	return refuse("cannot compare %s with %s: use %s", c.operands[known], c.operands[1-known], kind)
}

var usualUnits = []struct {
	name    string
	length  time.Duration
	scaling string // converts seconds
}{
	{"milliseconds", time.Millisecond, " * 1000"},
	{"microseconds", time.Microsecond, " * 1000000"},
	{"seconds", time.Second, ""},
	{"days", 24 * time.Hour, " / 86400"},
}

// unknownUnit returns the error for a bare number that is compared with the time t. It gives the comparison to write for
// each usual unit.
func (c *comparison) unknownUnit(number int, t schema.Quantity) ref.Val {
	if c.advice != nil {
		return c.advice
	}
	symbol, _ := operators.FindReverseBinaryOperator(c.operator)
	other := 1 - number
	var choices []string
	for _, unit := range usualUnits {
		operands := c.operands
		switch {
		case c.constant[other] || t.Kind == schema.Span:
			operands[other] = inUnits(t.Time, unit.length)
		case strings.HasPrefix(operands[other], "now") || strings.HasPrefix(operands[other], "time"):
			operands[other] = "int(" + operands[other] + ")" + unit.scaling
		default:
			operands[other] = "int(timestamp(" + operands[other] + "))" + unit.scaling
		}
		choices = append(choices, fmt.Sprintf("%s %s %s for %s", operands[0], symbol, operands[1], unit.name))
	}
	advice := strings.Join(choices, ", or ")
	if c.inList {
		advice += "; do so for each element of the list"
	}
	c.advice = refuse("the unit of %s is unknown: write %s", c.operands[number], advice)
	return c.advice
}

// inUnits returns how many units have passed between the start of 1970 and t.
func inUnits(t time.Time, unit time.Duration) string {
	n := big.NewRat(int64(t.Nanosecond()), int64(time.Second))
	n.Add(n, big.NewRat(t.Unix(), 1))
	n.Mul(n, big.NewRat(int64(time.Second), int64(unit)))
	return strings.TrimSuffix(strings.TrimRight(n.FloatString(12), "0"), ".")
}
