package jsonscan

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
	"testing"
)

func FuzzAgreesWithPackageJSON(f *testing.F) {
	for _, seed := range []string{`{}`, `{"a":1,}`, `{"a" : [1, 2.5e-3, {"b":null}] , "\u0061":"x\n"}`, `{"a":01}`, `{"a":1}x`, `[1,]`,
		`{"a":"\x"}`, `{"a":tru}`, `{"a":-}`, `{"a":1.}`, `{"a":1}}`, `[[]]`, `{"a"}`, "{\"a\":\"\t\"}", `"\u12g4"`, ``, `{"a":1]`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		if text = Trim(text); len(text) > maxDepth {
			return
		}
		isValid := json.Valid(text)
		if Valid(text) != isValid {
			t.Fatalf("Valid(%q) is not %v", text, isValid)
		}
		if err := Elements(text, func([]byte) error { return nil }); (err == nil) != (isValid && text[0] == '[') {
			t.Fatalf("Elements(%q): %v", text, err)
		}
		got := map[string][]byte{}
		err := Members(text, func(name, value []byte) error {
			got[string(name)] = value
			return nil
		})
		if errors.Is(err, ErrUnicode) {
			return
		}
		if (err == nil) != (isValid && text[0] == '{') {
			t.Fatalf("Members(%q): %v", text, err)
		}
		var want map[string]json.RawMessage
		if err != nil || json.Unmarshal(text, &want) != nil || !bytes.Equal(bytes.ToValidUTF8(text, nil), text) {
			return
		}
		for name, value := range want {
			if !bytes.Equal(got[name], value) {
				t.Errorf("%q has %q as %q, want %q", text, got[name], name, value)
			}
		}
	})
}

func TestEachByteIsJudgedAtEachPlaceOfAString(t *testing.T) {
	for _, filler := range []byte{'n', '#', ']', ' ', 0x80, 0xff} {
		for at := 1; at <= 20; at++ {
			for c := range 256 {
				text := bytes.Repeat([]byte{filler}, 22)
				text[0], text[at], text[21] = '"', byte(c), '"'
				if Valid(text) != json.Valid(text) {
					t.Fatalf("Valid(%q) is %v", text, Valid(text))
				}
			}
		}
	}
}

func TestPartsContinueAfterInvalidValues(t *testing.T) {
	deep := strings.Repeat("[", 2*maxDepth) + strings.Repeat("]", 2*maxDepth)
	for text, want := range map[string]string{
		`{ "a" : [1, {"b":"]"}] ,"\u0062":null}` + "\n": `"a"=[1, {"b":"]"}];"\u0062"=null;`,
		`[NaN,01,-Infinity,[1,],2]`:                     `=NaN;=01;=-Infinity;=[1,];=2;`,
		`{"a":{"b":NaN,"c":"\"}"},"d":1}`:               `"a"={"b":NaN,"c":"\"}"};"d"=1;`,
		"{\"a\":\"x\n\\y\",\"b\":1}":                    "\"a\"=\"x\n\\y\";\"b\"=1;",
		`{"a":` + deep + `,"b":1}`:                      `"a"=` + deep + `;"b"=1;`,
		`{"a":1,"b":{"c":2,`:                            `"a"=1;"b"={"c":2,;`,
		`{"a":1,"b":"x\`:                                `"a"=1;`,
		`{a:1}`:                                         ``,
		`"a"`:                                           ``,
	} {
		got := ""
		for name, value := range Parts([]byte(text)) {
			got += string(name) + "=" + string(value) + ";"
		}
		if got != want {
			t.Errorf("%.50s: got %.50s", text, got)
		}
	}
}

func TestUnquoteReplacesNothing(t *testing.T) {
	for _, quoted := range []string{"\"\xff\"", `"\ud800"`} {
		if text, err := Unquote([]byte(quoted)); !errors.Is(err, ErrUnicode) {
			t.Errorf("%q: got %q, %v", quoted, text, err)
		}
	}
}
