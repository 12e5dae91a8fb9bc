package expr

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/sql/syntax"
)

var javaTable = flag.String("java-patterns", "testdata/java_patterns.txt", "a file that JavaPatterns.java has completed")

func TestMachineHasTheMatchesOfPackageRegexp(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	join := func(most int, parts ...string) (text string) {
		for range random.IntN(most + 1) {
			text += parts[random.IntN(len(parts))]
		}
		return text
	}
	for range 5000 {
		p := mustCompile(join(5, "a", "ab", "é", "(&|^)", "^", "$", `\b`, `\B`, ".", "(?s:.)", "b?", "(a|éb)", "[^&]*", "(b+?)", "(?i:A)",
			"(?m:^)", "(?m:$)", "a{2}", "(a*)*", "|", "((a)|b)+"))
		for range 20 {
			text := join(9, "a", "b", "ab", "é", "&", " ", "\n", "A", "\xff")
			var got [][]int
			err := p.newMachine(&Env{}, text).each(func(match []int) error {
				got = append(got, slices.Clone(match))
				return nil
			})
			if want := p.FindAllStringSubmatchIndex(text, -1); err != nil || !slices.EqualFunc(got, want, slices.Equal) {
				t.Fatalf("%s finds %v in %q, want %v: %v", p, got, text, want, err)
			}
		}
	}
}

func TestGrowthOfAllMatchesIsLinear(t *testing.T) {
	for _, source := range []string{`\s+`, `\b(\w+)\b`, `(?m)^.*$`, `x*`} {
		stepsFor := func(lines int) int {
			m := mustCompile(source).newMachine(&Env{}, strings.Repeat("lorem  ipsum, dolor\n", lines))
			if err := m.each(func([]int) error { return nil }); err != nil {
				t.Fatal(err)
			}
			return m.steps
		}
		if few, many := stepsFor(5000), stepsFor(50_000); many > 11*few {
			t.Errorf("%s: ten times the text takes %d steps instead of %d", source, many, few)
		}
	}
}

func TestPauseEndsASearch(t *testing.T) {
	m := mustCompile(`.{1000}[bc]`).newMachine(&Env{Pause: func() error { return context.Canceled }}, strings.Repeat("a", 100_000))
	_, err := m.find(0)
	if stop, _ := errors.AsType[stopped](err); !errors.Is(stop.error, context.Canceled) || m.steps > 2*workPerPause {
		t.Errorf("the error is %v after %d steps", err, m.steps)
	}
}

func TestJavaPatternsHaveJavasMatchesOrAreRejected(t *testing.T) {
	table, err := os.ReadFile(*javaTable)
	if err != nil {
		t.Fatal(err)
	}
	var texts []string
	var source string
	for line := range strings.SplitSeq(string(table), "\n") {
		switch kind, rest, _ := strings.Cut(line, " "); kind {
		case "text":
			texts = append(texts, regexp.MustCompile(`%\w+;`).ReplaceAllStringFunc(rest, func(code string) string {
				c, _ := strconv.ParseInt(strings.Trim(code, "%;"), 16, 32)
				return string(rune(c))
			}))
		case "pattern":
			source = rest
		case "matches":
			got, err := javaMatches(source, texts)
			if isRejected := err != nil && (rest == "invalid" || strings.Contains(err.Error(), "no valid")); isRejected {
				got = "invalid"
			}
			if !regexp.MustCompile("^" + strings.NewReplacer("|", `\|`, "?", "[^, ]+").Replace(got) + "$").MatchString(rest) {
				t.Errorf("%s finds %s, want %s: %v", source, got, rest, err)
			}
		case "rejected":
			name, source, _ := strings.Cut(rest, " ⇒ ")
			if _, err := javaMatches(source, texts); err == nil || !strings.Contains(err.Error(), name) {
				t.Errorf("%s has the error %v, want %s", source, err, name)
			}
		}
	}
}

func javaMatches(source string, texts []string) (all string, err error) {
	defer syntax.Catch(&err)
	p := new(Binder).compileJava(source, newText(source, syntax.Span{}))
	for _, text := range texts {
		err := p.each(&Env{}, text, func(match []int) error {
			groups := slices.Repeat([]string{"none"}, len(match)/2)
			for i := range groups {
				if start, end := match[2*i], match[2*i+1]; slices.Contains(p.java.repeated, i) {
					groups[i] = "?" // no function may take it
				} else if start >= 0 {
					groups[i] = fmt.Sprint(utf8.RuneCountInString(text[:start]), "-", utf8.RuneCountInString(text[:end]))
				}
			}
			all += strings.Join(groups, ",") + " "
			return nil
		})
		if err != nil {
			return "", err
		}
		all += "|"
	}
	return all, nil
}
