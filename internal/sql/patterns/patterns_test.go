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

// letterRows has a row for each letter, a second apart.
type letterRows string

func (l letterRows) Len() int { return len(l) }

func (l letterRows) At(row int) (value.Value, []value.Value) {
	return value.NewTime(value.TimestampLTZ, time.Unix(int64(row), 0)), []value.Value{value.NewString(string(l[row : row+1]))}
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
	match, env := q.From[0].Branches[0].Match, &expr.Env{Row: make([]value.Value, q.Slots)}
	m := patterns.NewMatcher(match, []int{match.References()[0].Of.Slot})
	m.Begin(env, letterRows(text), until, nil)
	return m, match, env
}

// Go's regular expressions prefer the same match as the standard, but do not backtrack.
func TestMatchesAreThoseOfRegularExpressions(t *testing.T) {
	random, matches := rand.New(rand.NewPCG(1, 0)), 0
	pick := func(all ...string) string { return all[random.IntN(len(all))] }
	for range 4000 {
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
			more := pick("", "", "", "", " AND COUNT(*) > 0", fmt.Sprintf(" AND COUNT(v%d.s) > 0", i))
			conditions = append(conditions, fmt.Sprintf("v%d AS POSITION(s IN '%s') > 0%s", i, class, more))
			expression += "([" + class + "]" + quantifier + ")"
		}
		for range 1 + random.IntN(30) {
			text += pick("a", "a", "b", "b", "c")
		}
		judge, within := regexp.MustCompile(expression), 1+random.IntN(30)
		// A decided answer about the first rows must hold whatever follows them.
		for known, until := range map[int]time.Time{len(text): patterns.End, 1 + random.IntN(len(text)) - 1: {}} {
			m, match, env := begin(t, strings.Join(measures, ", "), strings.Join(variables, " "), strings.Join(conditions, ", "), text[:known], until)
			match.Within = time.Duration(within) * time.Second
			for start := 0; start < known; start++ {
				answer, err := m.Try(start)
				want := judge.FindStringSubmatch(text[start:min(start+within, len(text))])
				for answer == patterns.Undecided && until.IsZero() { // the try continues with one more row
					if known++; known >= len(text) {
						known, until = len(text), patterns.End
					}
					m.Begin(env, letterRows(text[:known]), until, m.Clone())
					answer, err = m.Try(start)
				}
				if err != nil || (answer == patterns.Matched) != (want != nil) || answer == patterns.Undecided {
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
	if !errors.Is(err, patterns.ErrTooManySteps) {
		t.Errorf("a pattern that depends on the split of its rows has the error %v", err)
	}
}

func TestGrowthOfAllTriesIsLinear(t *testing.T) {
	for _, c := range []struct{ pattern, conditions, end string }{
		{"a+ z", "z AS s = 'z'", "a"},
		{"a+? z", "z AS s = 'z'", "a"},
		{"a+ b* c+? d{2,5} z", "z AS s = 'z'", "a"},
		{"a+ b+ z", "b AS s = 'b', z AS s = 'z'", "a"},
		{"a+ z", "z AS s = 'z'", "z"}, // each row begins a match
	} {
		for _, slides := range []bool{false, true} {
			stepsFor := func(rows int) int {
				m, match, env := begin(t, "COUNT(a.s) AS n", c.pattern, c.conditions, strings.Repeat("a", rows-1)+c.end, patterns.End)
				if slides {
					match.Within = time.Duration(rows/2) * time.Second
				}
				for start := range rows {
					answer, err := m.Try(start)
					n := env.Row[match.Measures[0].Column.Slot]
					if err != nil || answer == patterns.Matched && n.Int() != int64(rows-1-start) {
						t.Fatalf("%v from %d counts %v: %v", c, start, n, err)
					}
				}
				return m.Steps
			}
			if few, many := stepsFor(2000), stepsFor(20_000); many > 15*few {
				t.Errorf("%v, sliding %t: ten times the rows take %d steps instead of %d", c, slides, many, few)
			}
		}
	}
}

func TestPauseEndsATry(t *testing.T) {
	m, _, env := begin(t, "COUNT(*) AS n", "a+ b* c* z", "z AS s = 'z' AND COUNT(b.*) > 1", strings.Repeat("a", 5000), patterns.End)
	env.Pause = func() error { return context.Canceled }
	if _, err := m.Try(0); !errors.Is(err, context.Canceled) || m.Steps > 10_000 {
		t.Errorf("the error is %v after %d steps", err, m.Steps)
	}
}
