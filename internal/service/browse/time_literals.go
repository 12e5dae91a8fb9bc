package browse

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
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
			case isUpTo(function, 1-i) && t.isDay() && arguments[1-i].AsIdent() == "time":
				reject(dayAdvice(t, throughDay("time", t)))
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

// textOrBareDate matches text in quotes, so as to skip it, or a date outside of quotes.
var textOrBareDate = pattern(`"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'` +
	`|\b(?:(?:19\d\d|2[01]\d\d|9999|0001)(?:-[01]?\d-[0-3]?\d|/[01]\d/[0-3]\d)|[0-3]?\d[-/][0-3]?\d[-/](?:19|20)\d\d)` +
	`(?:[T ]\d\d?:[\d:.]+(?:Z|[-+][\d:]+)?)?\b`)

// checkBareDates returns an error for dates without quotes, which CEL would take for arithmetic.
func checkBareDates(filter string) error {
	corrected := textOrBareDate().ReplaceAllStringFunc(filter, func(match string) string {
		if isDigit(match[0]) {
			return strconv.Quote(match)
		}
		return match
	})
	if corrected == filter {
		return nil
	}
	return &FilterError{Message: "a date needs quotes: write " + corrected + "; for arithmetic, put spaces between the numbers"}
}

var dayAndRest = pattern(`^(\d{4}-\d\d)-(\d\d)(?:$|[T ]\d)`)

// readBound is like readTime, for a literal. It also accepts bounds that lie between two real times, such as April 31
// or 24:00. Like a period, they come just before the next real time.
func readBound(s string) timeText {
	t, parts := readTime(s), dayAndRest().FindStringSubmatch(s)
	if t.kind != plainText || parts == nil || t.mayBeCode() {
		return t
	}
	month, ok := parsePeriod(parts[1])
	if !ok {
		return t
	}
	before := func(next time.Time) timeText { return timeText{text: s, kind: periodText, time: next} }
	date, clock := s[:len(time.DateOnly)], s[min(len(s), len(time.DateOnly)+1):]
	if parts[2] == "00" {
		return before(month)
	}
	if _, exists := parseInstant(date); !exists {
		return before(month.AddDate(0, 1, 0))
	}
	for _, end := range []string{"24:00:00", "24:00", "23:59:60"} {
		zone, isEnd := strings.CutPrefix(clock, end)
		if start, ok := parseInstant(date + "T00:00:00" + zone); isEnd && ok {
			return before(start.Add(24 * time.Hour))
		}
	}
	return t
}
