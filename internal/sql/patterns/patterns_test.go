package patterns_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/patterns"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

type letters struct{}

func (letters) Table(context.Context, syntax.Name) (*tables.Table, error) {
	return tables.Describing("t", []value.Field{{Name: "s", Type: value.Of(value.String)}}, value.Of(value.String)), nil
}

// begin gives a matcher a row for each letter.
func begin(t *testing.T, measures, pattern, conditions, text string, until time.Time) (*patterns.Matcher, *plan.Match, *expr.Env) {
	statements, err := syntax.Parse(fmt.Sprintf("SELECT * FROM t MATCH_RECOGNIZE (ORDER BY _offset MEASURES %s PATTERN (%s) DEFINE %s)", measures, pattern, conditions))
	if err != nil {
		t.Fatal(err)
	}
	q, err := plan.Bind(t.Context(), statements[0].(*syntax.Select), plan.NewScript(), letters{}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	var rows []patterns.Row
	for _, letter := range text {
		rows = append(rows, patterns.Row{Values: []value.Value{value.NewString(string(letter))}})
	}
	match, env := q.From[0].Branches[0].Match, &expr.Env{Row: make([]value.Value, q.Slots)}
	m := patterns.NewMatcher(match, []int{match.References()[0].Of.Slot})
	m.Begin(env, rows, until)
	return m, match, env
}

// Go's regular expressions prefer the same match as the standard, but do not backtrack.
func TestMatchesAreThoseOfRegularExpressions(t *testing.T) {
	random, matches := rand.New(rand.NewPCG(1, 0)), 0
	pick := func(all ...string) string { return all[random.IntN(len(all))] }
	for range 1500 {
		var measures, variables, conditions []string
		expression, text, required := "^", "", random.IntN(2)
		for i := range 2 + random.IntN(3) {
			class, quantifier := pick("a", "b", "ab", "bc", "abc"), pick("", "+", "{2}", "{1,3}", "{2,}")
			if i != required {
				quantifier = pick(quantifier, "*", "?", "{0,2}")
			}
			if quantifier != "" {
				quantifier += pick("", "?")
			}
			measures, variables = append(measures, fmt.Sprintf("COUNT(v%d.*) AS n%[1]d", i)), append(variables, fmt.Sprint("v", i, quantifier))
			conditions = append(conditions, fmt.Sprintf("v%d AS POSITION(s IN '%s') > 0%s", i, class, pick("", "", fmt.Sprintf(" AND COUNT(v%d.*) > 0", i))))
			expression += "([" + class + "]" + quantifier + ")"
		}
		for range 1 + random.IntN(12) {
			text += pick("a", "a", "b", "b", "c")
		}
		judge := regexp.MustCompile(expression)
		// A decided answer about the first rows must hold whatever follows them.
		for known, until := range map[int]time.Time{len(text): patterns.End, 1 + random.IntN(len(text)) - 1: {}} {
			m, match, env := begin(t, strings.Join(measures, ", "), strings.Join(variables, " "), strings.Join(conditions, ", "), text[:known], until)
			for start := range known {
				answer, err := m.Try(start)
				want := judge.FindStringSubmatch(text[start:])
				if answer == patterns.Undecided && until.IsZero() {
					continue
				} else if err != nil || (answer == patterns.Matched) != (want != nil) || answer == patterns.Undecided {
					t.Fatalf("%s on %d letters of %s, from %d: the answer is %d, want %q: %v", expression, known, text, start, answer, want, err)
				}
				for i := 1; i < len(want); i++ {
					if matches++; env.Row[match.Measures[i-1].Column.Slot].Int() != int64(len(want[i])) {
						t.Fatalf("%s on %s: the rows of variable %d differ from %q", expression, text[start:], i, want)
					}
				}
			}
		}
	}
	if matches < 1000 {
		t.Errorf("only %d variables have matched", matches)
	}
}

func TestNoPatternTakesExponentialTime(t *testing.T) {
	const rows, pattern = 5000, "a+ b* c* d* e* f* g* h* z"
	m, _, _ := begin(t, "COUNT(*) AS n", pattern, "z AS s = 'z'", strings.Repeat("a", rows), patterns.End)
	if answer, err := m.Try(0); answer != patterns.NoMatch || err != nil || m.Steps > 30*rows {
		t.Errorf("the answer is %d after %d steps: %v", answer, m.Steps, err)
	}
	m, _, _ = begin(t, "COUNT(*) AS n", pattern, "z AS s = 'z' AND COUNT(b.*) > 1", strings.Repeat("a", rows), patterns.End)
	_, err := m.Try(0)
	if _, isLimit := errors.AsType[*patterns.LimitError](err); !isLimit {
		t.Errorf("a pattern that depends on the split of its rows has the error %v", err)
	}
}
