package catalog

// This file has the functions that are not about the catalog, but that its queries use.

import (
	"database/sql/driver"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/sql/syntax"
)

// maxText bounds the texts that functions take, since the time of some is the product of two lengths.
const maxText = 64 << 10

// function is one that runs in Go.
type function struct {
	// parameters has their kinds. A ? marks an optional one, and "any" is cast to text.
	parameters string
	// result is anything for a function that only the rewriter calls, and "anyarray" for the kind of its array.
	result kind
	// call returns what stored takes, and fails by panicking with an error.
	call func(*run, arguments) any

	takesNull   bool // otherwise NULL gives NULL
	isSet       bool // the items of its array are rows
	hasEffect   bool
	isOfCatalog bool // the engine lacks it
}

func define(parameters string, result kind, call func(*run, arguments) any) *function {
	return &function{parameters: parameters, result: result, call: call}
}

func (f *function) withNull() *function {
	f.takesNull = true
	return f
}

func (f *function) asSet() *function {
	f.isSet = true
	return f
}

func (f *function) required() int {
	return len(strings.Fields(f.parameters)) - strings.Count(f.parameters, "?")
}

func (f *function) evaluate(r *run, a arguments) driver.Value {
	if !f.takesNull && slices.Contains(a, nil) {
		return nil
	}
	return stored(f.call(r, a))
}

type arguments []driver.Value

func (a arguments) has(i int) bool { return i < len(a) && a[i] != nil }

func (a arguments) integer(i int) int64 { return asInteger(a[i]) }

func (a arguments) isTrue(i int) bool { return a.has(i) && a.integer(i) != 0 }

func (a arguments) text(i int) string { return a.textOr(i, "") }

func (a arguments) textOr(i int, usual string) string {
	if !a.has(i) {
		return usual
	}
	checkText(a[i].(string))
	return a[i].(string)
}

func checkText(text string) {
	if len(text) > maxText {
		panic(failf(syntax.ProgramLimitExceeded, "a function in a query of the catalog takes texts of at most %d KiB", maxText>>10))
	}
}

func allFunctions() map[string]*function {
	all := catalogFunctions()
	for _, f := range all { // any order
		f.isOfCatalog = true
	}
	maps.Copy(all, textFunctions())
	maps.Copy(all, arrayFunctions())
	maps.Copy(all, sharedFunctions())
	return all
}

// sharedFunctions has the rewriter's own, and those about the session that the engine has too.
func sharedFunctions() map[string]*function {
	user := define("", "name", func(r *run, _ arguments) any { return r.user() })
	now := define("", "timestamptz", func(r *run, _ arguments) any {
		began, _ := r.session.Clock()
		return began.UnixMicro()
	})
	return map[string]*function{
		"user": user, "current_user": user, "session_user": user, "current_role": user, "now": now, "current_timestamp": now,

		"parameter value": {call: func(r *run, a arguments) any { return imported(r.arguments[a.integer(0)]) }},
		"cast value":      {call: func(r *run, a arguments) any { return r.cast(a[0], kind(a.text(1)), kind(a.text(2))) }},
		"matches pattern": {call: func(r *run, a arguments) any { return r.matches(a.text(0), a.text(1), a.text(2)) }},
		"arithmetic result": {call: func(_ *run, a arguments) any {
			return arithmetic(a.integer(0), a.integer(1), a.text(2), kind(a.text(3)))
		}},
		"row count": {call: func(_ *run, a arguments) any {
			if a.integer(0) < 0 {
				panic(failf(syntax.InvalidRowCount, "LIMIT and OFFSET must not be negative"))
			}
			return a[0]
		}},
	}
}

func textFunctions() map[string]*function {
	ofText := func(f func(string) string) *function {
		return define("text", "text", func(_ *run, a arguments) any { return f(a.text(0)) })
	}
	trim := func(f func(text, characters string) string) *function {
		return define("text text?", "text", func(_ *run, a arguments) any { return f(a.text(0), a.textOr(1, " ")) })
	}
	length := define("text", "int4", func(_ *run, a arguments) any { return utf8.RuneCountInString(a[0].(string)) })
	more := strings.Repeat(" any?", 20)
	substring, position := define("text int4 int4?", "text", substring), define("text text", "int4", position)
	return map[string]*function{
		"lower": ofText(strings.ToLower), "upper": ofText(strings.ToUpper),
		"btrim": trim(strings.Trim), "ltrim": trim(strings.TrimLeft), "rtrim": trim(strings.TrimRight),
		"length": length, "char_length": length, "substring": substring, "substr": substring, "position": position, "strpos": position,
		"left":        define("text int4", "text", left),
		"replace":     define("text text text", "text", replace),
		"split_part":  define("text text int4", "text", splitPart),
		"starts_with": define("text text", "bool", func(_ *run, a arguments) any { return strings.HasPrefix(a.text(0), a.text(1)) }),
		"like_escape": define("text text", "text", func(_ *run, a arguments) any { return likeEscape(a.text(0), a.text(1)) }),
		"concat":      define("any"+more, "text", concat).withNull(),
		"format":      define("text"+more, "text", format).withNull(),
	}
}

func substring(_ *run, a arguments) any {
	characters := []rune(a.text(0))
	start, end := a.integer(1)-1, int64(len(characters))
	if a.has(2) && a.integer(2) < 0 {
		panic(failf(syntax.SubstringError, "negative substring length not allowed"))
	} else if a.has(2) {
		end = max(min(end, start+a.integer(2)), 0)
	}
	return string(characters[min(max(start, 0), end):end])
}

func left(_ *run, a arguments) any {
	characters, n := []rune(a.text(0)), int(a.integer(1))
	if n < 0 {
		n = max(len(characters)+n, 0)
	}
	return string(characters[:min(n, len(characters))])
}

func position(_ *run, a arguments) any {
	if before, _, isFound := strings.Cut(a.text(0), a.text(1)); isFound {
		return utf8.RuneCountInString(before) + 1
	}
	return 0
}

func replace(_ *run, a arguments) any {
	if a.text(1) == "" {
		return a[0]
	}
	checkLength(strings.Count(a.text(0), a.text(1)) * len(a.text(2)))
	return strings.ReplaceAll(a.text(0), a.text(1), a.text(2))
}

func concat(_ *run, a arguments) any {
	var b strings.Builder
	for i := range a {
		b.WriteString(a.text(i))
	}
	return b.String()
}

// format knows no positions or widths.
func format(_ *run, a arguments) any {
	if !a.has(0) {
		return nil
	}
	var b strings.Builder
	for rest, next := a.text(0), 1; ; rest = rest[1:] {
		before, after, isFound := strings.Cut(rest, "%")
		if b.WriteString(before); !isFound {
			return b.String()
		}
		if rest = after; strings.HasPrefix(rest, "%") {
			b.WriteByte('%')
			continue
		}
		switch verb := rest[:min(len(rest), 1)]; {
		case next >= len(a):
			panic(failf(syntax.InvalidParameterValue, "too few arguments for format()"))
		case verb == "s":
			b.WriteString(a.text(next))
		case verb == "I" && a.has(next):
			b.WriteString(quoteIdentifier(a.text(next)))
		case verb == "L" && a.has(next):
			b.WriteString(quoteLiteral(a.text(next)))
		default:
			panic(failf(syntax.FeatureNotSupported, "format() in a query of the catalog supports only %%s, and %%I and %%L without NULL"))
		}
		next++
	}
}

func split(text, separator string) []string {
	if text == "" {
		return []string{}
	} else if separator == "" {
		return []string{text}
	}
	return strings.Split(text, separator)
}

func splitPart(_ *run, a arguments) any {
	parts, n := split(a.text(0), a.text(1)), int(a.integer(2))
	if n == 0 {
		panic(failf(syntax.InvalidParameterValue, "field position must not be zero"))
	} else if n < 0 {
		n += len(parts) + 1
	}
	if n < 1 || n > len(parts) {
		return ""
	}
	return parts[n-1]
}

func arrayFunctions() map[string]*function {
	// bound takes an array and a dimension.
	bound := func(of func(length int) int) *function {
		return define("anyarray int4", "int4", func(_ *run, a arguments) any {
			if n := len(itemsOf(a[0])); n > 0 && a.integer(1) == 1 {
				return of(n)
			}
			return nil
		})
	}
	upper := bound(func(length int) int { return length })
	return map[string]*function{
		"array_length": upper, "array_upper": upper, "array_lower": bound(func(int) int { return 1 }),
		"cardinality":     define("anyarray", "int4", func(_ *run, a arguments) any { return len(itemsOf(a[0])) }),
		"array_to_string": define("_text text", "text", arrayToString),
		"string_to_array": define("text text", "_text", stringToArray).withNull(),
		"unnest":          define("anyarray", "anyarray", func(_ *run, a arguments) any { return a[0] }).asSet(),
		"generate_series": define("int4 int4", "_int4", series).asSet(),
		"array_cat":       {call: concatenateArrays, takesNull: true},
		"subscript":       {call: subscript},
	}
}

func subscript(_ *run, a arguments) any {
	if items, n := itemsOf(a[0]), a.integer(1); n >= 1 && n <= int64(len(items)) {
		return items[n-1]
	}
	return nil
}

func concatenateArrays(_ *run, a arguments) any {
	if !a.has(0) {
		return a[1]
	}
	return append(itemsOf(a[0]), itemsOf(a[1])...)
}

func arrayToString(_ *run, a arguments) any {
	var texts []string
	for _, item := range itemsOf(a[0]) {
		if item != nil {
			texts = append(texts, item.(string))
		}
	}
	checkLength(len(texts) * len(a.text(1)))
	return strings.Join(texts, a.text(1))
}

func stringToArray(_ *run, a arguments) any {
	if !a.has(0) {
		return nil
	} else if !a.has(1) {
		return strings.Split(a.text(0), "")
	}
	return split(a.text(0), a.text(1))
}

func series(_ *run, a arguments) any {
	items := []any{}
	for n := a.integer(0); n <= a.integer(1); n++ {
		items = append(items, n)
		checkItems(uint64(len(items)))
	}
	return items
}
