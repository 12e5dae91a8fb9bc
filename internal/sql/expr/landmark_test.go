package expr

import (
	"math/rand/v2"
	"regexp"
	"regexp/syntax"
	"slices"
	"testing"
)

func TestNarrowedTextHasTheSameMatch(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	join := func(most int, parts ...string) (text string) {
		for range random.IntN(most + 1) {
			text += parts[random.IntN(len(parts))]
		}
		return text
	}
	narrowed := 0
	for range 10_000 {
		source := join(5, "a", "ab", "é", "(&|^)", "^", "$", `\b`, `\B`, ".", "b?", "(a|éb)", "[^&]*", "(b+)", "(?i:A)", "(?m:^)", "a{2}")
		parsed, err := syntax.Parse(source, syntax.Perl)
		if err != nil {
			t.Fatal(err)
		}
		re, l := regexp.MustCompile(source), landmarkOf(parsed)
		for range 30 {
			text := join(9, "a", "b", "ab", "é", "&", " ", "\n", "A")
			var got []string
			rest, mayMatch := l.narrow(text)
			if mayMatch {
				got = re.FindStringSubmatch(rest)
			}
			if want := re.FindStringSubmatch(text); !slices.Equal(got, want) {
				t.Fatalf("%s finds %q in %q, want %q", source, got, text, want)
			}
			if got != nil && rest != text {
				narrowed++
			}
		}
	}
	if narrowed < 1000 {
		t.Errorf("only %d texts with a match were narrowed", narrowed)
	}
}
