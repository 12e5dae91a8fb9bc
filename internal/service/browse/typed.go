package browse

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/gregorhq/gregor/internal/base/decimal"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// A connector's timestamp has two readings: value.at > "2030-01-01" means the time, and value.at / 1000 the stored
// number. Converting the record to either one would break the other filter. So such a field carries its meaning through
// the expression, and each operator chooses by its other operand. CEL's own functions do not know these values, so
// prepare puts a call around their arguments that drops the meaning.

// typed is a string or a number together with its meaning. An object carries its meaning itself.
type typed struct {
	ref.Val
	text    []byte // the JSON
	meaning *schema.Meaning
}

// longLiteral is a number in the filter that has more digits than a double.
type longLiteral struct {
	ref.Val
	exact decimal.Number
}

// difference is the number of units between two times that have the same unit.
type difference struct {
	ref.Val
	span schema.Quantity
}

// The functions that prepare inserts. No filter can name them.
const storedFunction, meantFunction, numericFunction = "@stored", "@meant", "@numeric"

var insertedFunctions = map[string]func(ref.Val) ref.Val{storedFunction: stored, meantFunction: meant, numericFunction: numeric}

// stored returns a value as the record's JSON has it.
func stored(v ref.Val) ref.Val {
	switch v := v.(type) {
	case *typed:
		return v.Val
	case *difference:
		return v.Val
	case *longLiteral:
		return v.Val
	case *object:
		if v.meaning != nil {
			plain := *v
			plain.meaning = nil
			return &plain
		}
	}
	return v
}

// meant returns a field as CEL's timestamp, duration or double, if it stands for one.
func meant(v ref.Val) ref.Val {
	switch q := declared(v); q.Kind {
	case schema.Instant:
		return types.Timestamp{Time: q.Time}
	case schema.Span:
		return types.Timestamp{Time: q.Time}.Subtract(types.Timestamp{Time: time.Unix(0, 0)})
	case schema.Decimal:
		return types.String(q.Number.String()).ConvertToType(types.DoubleType)
	}
	return stored(v)
}

// numeric is like stored, but returns a decimal as a double.
func numeric(v ref.Val) ref.Val {
	if declared(v).Kind == schema.Decimal {
		return meant(v)
	}
	return stored(v)
}

// varies reports whether the schema lets a field have another type in other records.
func varies(v ref.Val) bool {
	field, ok := v.(*typed)
	return ok && field.meaning.Varies()
}

// counted is like stored, but returns an integer as such even if the JSON has a string for it.
func counted(v ref.Val) ref.Val {
	if field, ok := v.(*typed); ok {
		if n, ok := field.meaning.Count(field.text); ok {
			return types.Int(n)
		}
	}
	return stored(v)
}

// declared returns the quantity that a field stands for according to its schema.
func declared(v ref.Val) schema.Quantity {
	switch v := v.(type) {
	case *typed:
		return v.meaning.Read(v.text)
	case *object:
		if v.meaning.IsScalar() {
			return v.meaning.Read(v.text)
		}
	}
	return schema.Quantity{}
}

// written returns the quantity that a value without a declared one spells out.
func written(v ref.Val) schema.Quantity {
	if long, ok := v.(*longLiteral); ok {
		return schema.Quantity{Kind: schema.Decimal, Number: long.exact}
	}
	var digits string
	switch v := counted(v).(type) {
	case types.Timestamp:
		return schema.Quantity{Kind: schema.Instant, Time: v.Time}
	case types.Duration:
		return schema.Quantity{Kind: schema.Span, Time: time.Unix(0, int64(v.Duration)).UTC()}
	case types.Int, types.Uint, types.Double:
		digits, _ = v.ConvertToType(types.StringType).Value().(string)
	case types.String:
		// Digits without a point could be a decimal's bytes in base64.
		if q := schema.ParseTemporal(string(v)); q.Kind != "" || len(v) > maxFilter || !strings.Contains(string(v), ".") {
			return q
		}
		digits = string(v)
	default:
		return schema.Quantity{}
	}
	if d, err := decimal.Parse(digits); err == nil {
		return schema.Quantity{Kind: schema.Decimal, Number: d}
	}
	return schema.Quantity{}
}

func isNumber(v ref.Val) bool {
	switch v.(type) {
	case types.Int, types.Uint, types.Double:
		return true
	}
	return false
}

func isTime(q schema.Quantity) bool { return q.Kind == schema.Instant || q.Kind == schema.Span }

// storedList is like stored, and also drops the meanings of a list's elements.
func (e *expression) storedList(v ref.Val) ref.Val {
	list, ok := v.(traits.Lister)
	if !ok {
		return stored(v)
	}
	var elements []ref.Val
	for i := list.Iterator(); i.HasNext() == types.True && e.spend(elementWork); {
		elements = append(elements, e.storedList(i.Next()))
	}
	return types.NewRefValList(types.DefaultTypeAdapter, elements)
}

// prepare rewrites the tree of the filter text, so that only the operators of this package see typed values.
func prepare(tree *ast.AST, text string) {
	factory, id := ast.NewExprFactory(), ast.MaxID(tree)
	wrap := func(function string, arguments ...ast.Expr) {
		for _, argument := range arguments {
			if _, isLong := argument.AsLiteral().(*longLiteral); argument.Kind() == ast.LiteralKind && !isLong {
				continue // CEL evaluates calls with constants in advance
			}
			id++
			inner := factory.NewUnspecifiedExpr(argument.ID())
			inner.SetKindCase(argument)
			argument.SetKindCase(factory.NewLiteral(0, types.NullValue)) // keeps the next line from renumbering children
			argument.RenumberIDs(func(int64) int64 { return id })
			argument.SetKindCase(factory.NewCall(id, function, inner))
		}
	}
	ast.PostOrderVisit(tree.Expr(), ast.NewExprVisitor(func(node ast.Expr) {
		if long := longLiteralAt(node, tree.SourceInfo(), text); long != nil {
			node.SetKindCase(factory.NewLiteral(node.ID(), long))
		} else if node.Kind() == ast.CallKind && node.AsCall().FunctionName() == overloads.TypeConvertTimestamp {
			wrap(meantFunction, node.AsCall().Args()...)
		} else if node.Kind() == ast.CallKind && node.AsCall().FunctionName() == overloads.TypeConvertDouble {
			wrap(numericFunction, node.AsCall().Args()...)
		} else {
			wrap(storedFunction, plainOperands(node)...)
		}
	}))
}

// plainOperands returns the children of a node whose values CEL itself inspects.
func plainOperands(node ast.Expr) (operands []ast.Expr) {
	switch node.Kind() {
	case ast.SelectKind:
		if node.AsSelect().IsTestOnly() {
			return []ast.Expr{node.AsSelect().Operand()}
		}
	case ast.MapKind:
		for _, entry := range node.AsMap().Entries() {
			operands = append(operands, entry.AsMapEntry().Key(), entry.AsMapEntry().Value())
		}
	case ast.CallKind:
		call := node.AsCall()
		switch call.FunctionName() {
		case operators.In, operators.Conditional, operators.LogicalAnd, operators.LogicalOr, operators.LogicalNot, operators.NotStrictlyFalse:
			return nil
		case operators.Index:
			return call.Args()[1:]
		}
		if call.IsMemberFunction() {
			operands = append(operands, call.Target())
		}
		if comparisons[call.FunctionName()] == nil && arithmetic[call.FunctionName()] == nil {
			operands = append(operands, call.Args()...)
		}
	}
	return operands
}

var doublePattern = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`[\d.]+(?:[eE][-+]?\d+)?`) })

// longLiteralAt returns nil unless node is a number that the parser may have rounded.
func longLiteralAt(node ast.Expr, info *ast.SourceInfo, text string) *longLiteral {
	rounded, isDouble := node.AsLiteral().(types.Double)
	place, found := info.GetOffsetRange(node.ID())
	if !isDouble || !found {
		return nil
	}
	characters := []rune(text)
	digits := doublePattern().FindString(string(characters[min(int(place.Start), len(characters)):]))
	if math.Signbit(float64(rounded)) {
		digits = "-" + digits
	}
	exact, err := decimal.Parse(digits)
	if err != nil || digits == strconv.FormatFloat(float64(rounded), 'f', -1, 64) {
		return nil
	}
	return &longLiteral{rounded, exact}
}
