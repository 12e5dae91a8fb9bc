package pglex

import (
	"fmt"
	"strings"
	"testing"
)

func show(text string) string {
	tokens, err := All(text)
	if err != nil {
		return err.Error()
	}
	var parts []string
	for _, t := range tokens {
		parts = append(parts, fmt.Sprintf("%c:%s", " wqtnps"[t.Kind], t.Text))
	}
	return strings.Join(parts, " ")
}

func TestTokens(t *testing.T) {
	for text, want := range map[string]string{
		`SELECT "A""b", ÄB.c$1`:             `w:select q:A"b s:, w:Äb s:. w:c$1`,
		`a<-1 and b@-.5e+3`:                 `w:a s:< s:- n:1 w:and w:b s:@- n:.5e+3`,
		"1+/* a /* b */ ; */2--;\n::int":    `n:1 s:+ n:2 s::: w:int`,
		`'a\''b' E'\'\x41\101\u00e4\q' $12`: `t:a\'b t:'AAäq p:12`,
		"'a' -- c\n 'b' 'c'":                `t:ab t:c`,
		`$x$ $$;' $x$ $$$$ e'\ud83d\ude00'`: `t: $$;'  t: t:😀`,
		`1x`:                                "trailing junk after a number",
		`/* /* */`:                          "unterminated /* comment",
		`E'\'`:                              "unterminated quoted string",
		`E'\xff'`:                           `invalid byte sequence for encoding "UTF8"`,
		`E'\ud83dx'`:                        "invalid Unicode escape",
		`""`:                                "zero-length delimited identifier",
		`$a$ $b$`:                           "unterminated dollar-quoted string",
	} {
		if got := show(text); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestSplitLeavesOutEmptyStatements(t *testing.T) {
	tokens, _ := All("; a ';' ;; b")
	if all := Split(tokens); len(all) != 2 || len(all[0]) != 2 || !all[1][0].Is("b") {
		t.Errorf("got %v", all)
	}
}
