package pattern

import (
	"errors"
	"strings"
	"testing"
)

func TestMatchWholeNames(t *testing.T) {
	for expression, want := range map[string]string{"a": "a", "a.*": "a ab abc", "b|ab": "ab", "": "", `\Qab`: "ab"} {
		p, err := Compile(expression)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, name := range []string{"a", "ab", "abc"} {
			if p.Match(name) {
				got = append(got, name)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q matches %q, want %q", expression, got, want)
		}
	}
}

func TestInvalidExpressions(t *testing.T) {
	for expression, want := range map[string]bool{ // whether the expression is too large
		"(": false, "a)|(b": false, "(.{100})?(.{1001})": false,
		strings.Repeat("x", maxBytes+1): true, strings.Repeat("(.{100})?", 100): true,
	} {
		if _, err := Compile(expression); err == nil || errors.Is(err, ErrTooLarge) != want {
			t.Errorf("%.20s: %v", expression, err)
		}
	}
}

// BenchmarkMaxSteps measures how long callers work before they pause, using one of the slowest expressions for its
// size.
func BenchmarkMaxSteps(b *testing.B) {
	p, err := Compile("(x?){900}y")
	if err != nil {
		b.Fatal(err)
	}
	name := strings.Repeat("x", 200)
	for b.Loop() {
		for steps := 0; steps < MaxSteps; steps += p.Steps(name) {
			p.Match(name)
		}
	}
}
