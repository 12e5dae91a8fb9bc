package pattern

import (
	"errors"
	"strings"
	"testing"
	"time"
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

func TestPacerSchedulesRoundsOneAfterAnother(t *testing.T) {
	var p Pacer
	now := time.Unix(1000, 0)
	for i := range time.Duration(3) {
		if got, want := p.Pause(now.Add(-time.Millisecond), now), (i+1)*pauseRatio*time.Millisecond; got != want {
			t.Errorf("caller %d pauses for %v, want %v", i, got, want)
		}
	}
	now = now.Add(time.Hour)
	if got, want := p.Pause(now.Add(-time.Minute), now), pauseRatio*longestRound; got != want {
		t.Errorf("after an idle hour and a stalled round, the pause is %v, want %v", got, want)
	}
}

// BenchmarkMaxSteps measures how long it takes to run MaxSteps matching steps. It uses an expression that is among the
// slowest for its size.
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
