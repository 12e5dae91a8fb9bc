package browse

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// misfit says why a comparison does not suit one record. Unlike a FilterError, it never ends a search.
type misfit string

func (m misfit) Error() string { return string(m) }

// errOptionalNull leaves a record out without a failure, because has() shows that the user knows the field to be optional.
var errOptionalNull = errors.New("an optional field is null")

func isMisfit(err error) bool {
	_, ok := errors.AsType[misfit](err)
	return ok
}

func misfitf(format string, arguments ...any) ref.Val {
	return types.WrapErr(misfit(fmt.Sprintf(format, arguments...)))
}

// fit is what a comparison has met in the records so far. The equalities on one field share it, because
// value.id == 7 || value.id == "7" is no mistake.
type fit struct {
	found   bool   // the operands had suitable types at least once
	advice  string // for the first types that were not suitable
	certain bool   // the filter can hardly be meant for other records, in which the field has another type
}

// mistake returns the advice if the types were never suitable.
func (f *fit) mistake() string {
	if f.found {
		return ""
	}
	return f.advice
}

type jsonKind int

const (
	otherKind jsonKind = iota
	nullKind
	textKind
	numberKind
	boolKind
	listKind
	objectKind
)

var kindNames = [...]string{"of another type", "null", "text", "a number", "true or false", "a list", "an object"}

func kindOf(v ref.Val) jsonKind {
	switch v.(type) {
	case types.String:
		return textKind
	case types.Int, types.Uint, types.Double:
		return numberKind
	case types.Bool:
		return boolKind
	case types.Null:
		return nullKind
	}
	switch v.Type() {
	case types.ListType:
		return listKind
	case types.MapType:
		return objectKind
	}
	return otherKind
}

// compareKinds compares values of different kinds. They are unequal, and have no order.
func (e *expression) compareKinds(c *comparison, operands [2]ref.Val) ref.Val {
	e.misfits = true
	field, other := operands[c.subject], operands[1-c.subject]
	kinds := [2]jsonKind{kindOf(field), kindOf(other)}
	if c.misfits[kinds] == nil {
		advice, isCorrected := c.adviseOnKinds(field, other)
		if e.doubt != nil {
			advice = e.doubt.Message
		}
		c.misfits[kinds] = misfitf("%s", advice)
		if kinds[0] == nullKind && c.guarded[c.subject] || kinds[1] == nullKind && c.guarded[1-c.subject] {
			c.misfits[kinds] = types.WrapErr(errOptionalNull)
		}
		if hasNull := kinds[0] == nullKind || kinds[1] == nullKind; !hasNull && c.fit.advice == "" {
			c.fit.advice, c.fit.certain = advice, isCorrected
		}
	}
	if c.isEquality() {
		return types.Bool(!c.holds(0))
	}
	return c.misfits[kinds]
}

var (
	numeral      = pattern(`^-?\d+(\.\d+)?$`)
	quotedScalar = pattern(`"(-?\d+(?:\.\d+)?|true|false)"`)
	bareScalar   = pattern(`-?\d+|true|false`)
)

// adviseOnKinds explains that the subject of a comparison does not suit the other operand.
func (c *comparison) adviseOnKinds(field, other ref.Val) (advice string, isCorrected bool) {
	operands := c.operands
	name, wanted := &operands[c.subject], &operands[1-c.subject]
	has, wants := kindOf(field), kindOf(other)
	fact := *name + " is " + kindNames[has]
	isElement := c.inList && c.subject == 1
	if isElement {
		fact = "an element of " + fact
	}
	text, _ := field.(types.String)
	isConstant := c.constant[1-c.subject]
	isNumeral := wants == numberKind && numeral().MatchString(string(text))
	isBool := wants == boolKind && (text == "true" || text == "false")
	switch {
	case has == nullKind:
		return fmt.Sprintf("%s: write %s", fact, c.corrected(*name+" != null && "+c.written(operands))), false
	case isConstant && wants == textKind && (has == numberKind || has == boolKind) && quotedScalar().MatchString(*wanted):
		*wanted = quotedScalar().ReplaceAllString(*wanted, "$1")
		return fmt.Sprintf("%s: remove the quotes, and write %s", fact, c.corrected(c.written(operands))), true
	case isConstant && c.isEquality() && (isNumeral || isBool) && !strings.ContainsAny(string(text)+*wanted, `."`):
		*wanted = bareScalar().ReplaceAllString(*wanted, `"$0"`) // a double would round a long id
	case isNumeral && !isElement:
		*name = "double(" + *name + ")"
		if c.isEquality() {
			*name = "dyn(" + *name + ")" // or else CEL rejects an integer beside it
		}
	default:
		return fmt.Sprintf("%s, but is compared with %s, which is %s", fact, *wanted, kindNames[wants]), false
	}
	return fmt.Sprintf("%s: write %s", fact, c.corrected(c.written(operands))), true
}

// noteNumerals leaves a hint if two texts would give another result as numbers. They stay text, because postal codes
// and the prefixes of keys are meant that way.
func (c *comparison) noteNumerals(a, b ref.Val, order int) {
	if c.hint != "" {
		return
	}
	one, ok := parseNumeral(a)
	if !ok {
		return
	}
	other, ok := parseNumeral(b)
	mayBeRounded := one == other && (one >= 1<<53 || one <= -1<<53)
	if ok && !mayBeRounded && c.holds(cmp.Compare(one, other)) != c.holds(order) {
		c.hint = fmt.Sprintf(`%s is text, in which "9" comes after "10": to compare numbers, write %s`,
			c.operands[c.subject], c.corrected(c.converted("double")))
	}
}

func parseNumeral(v ref.Val) (float64, bool) {
	text, _ := v.(types.String)
	if text == "" || len(text) > maxFilter || strings.Trim(string(text), "-.0123456789") != "" {
		return 0, false
	}
	n, err := strconv.ParseFloat(string(text), 64)
	return n, err == nil
}

// written returns the text of the comparison with the given operands.
func (c *comparison) written(operands [2]string) string {
	symbol, _ := operators.FindReverseBinaryOperator(c.operator)
	if c.inList {
		symbol = "in"
	}
	return operands[0] + " " + symbol + " " + operands[1]
}

// converted returns the text of the comparison with a function around each operand.
func (c *comparison) converted(function string) string {
	return c.written([2]string{function + "(" + c.operands[0] + ")", function + "(" + c.operands[1] + ")"})
}

// corrected returns the whole filter with another condition in place of the comparison.
func (c *comparison) corrected(condition string) string {
	old := c.written(c.operands)
	if strings.Count(c.filter, old) != 1 {
		return condition + " in place of " + old
	}
	return strings.Replace(c.filter, old, condition, 1)
}
