package convert

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

var jsonSeeds = []string{
	``, ` `, `null`, `nul`, `nullx`, `true`, `false `, `0`, `-0`, `-`, `01`, `1.`, `.5`, `1.50`, `1e`, `1E+5`, `-1.5e-3`, `+1`, `1 2`,
	`""`, `"`, `"a`, `"\`, `"\"`, `"a\"b"`, `"\\"`, `"\x"`, `"\u00e4\ud83d\ude00\ud83d"`, `"größer"`, "\"\xff\"", "\"a\tb\"", "\"\x7f\"",
	`"a text that is longer than eight bytes, with \" and ä in it"`, "\"more than eight bytes\x1f, and more\"",
	`[]`, `[ ]`, `[`, `[,]`, `[1,]`, `[,1]`, `[1 2]`, "[1,\r\n\t[null, {}] ]", `{}`, `{`, `{,}`, `{"a"}`, `{"a":}`, `{"a":1,}`, `{a:1}`, `{"a":1 "b":2}`,
	`{ "a" : 1 , "a" : [2] }`, `{"a":1}}`, strings.Repeat("[", 2*maxNesting) + strings.Repeat("]", 2*maxNesting),
}

// FuzzParseJSON compares parseQuickly with encoding/json.
func FuzzParseJSON(f *testing.F) {
	for _, text := range jsonSeeds {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		want, err := parseWithLibrary([]byte(text))
		got, ok := parseQuickly([]byte(text))
		deep := strings.Count(text, "[")+strings.Count(text, "{") >= maxNesting
		if ok && (err != nil || !reflect.DeepEqual(got, want)) || !ok && err == nil && !deep {
			t.Errorf("%q: got %#v, %t; want %#v, %v", text, got, ok, want, err)
		}
		var back string
		if err := json.Unmarshal(appendString(nil, text), &back); err != nil || back != string([]rune(text)) {
			t.Errorf("%q was encoded as %s: %v", text, appendString(nil, text), err)
		}
	})
}

// FuzzDecodeAfterSameSchema checks that a converter that has cached the previous record's schema decodes the next
// record exactly as a fresh converter does.
func FuzzDecodeAfterSameSchema(f *testing.F) {
	const start = `{"schema":{"type":"string","optional":true},"payload":`
	for _, text := range jsonSeeds {
		f.Add(text + "}")
	}
	for _, rest := range []string{``, `"a"`, `"a"} `, `"a","more":1}`, `"a","payload":"b"}`, `1,"schema":{"type":"int8"}}`} {
		f.Add(rest)
	}
	f.Fuzz(func(t *testing.T, rest string) {
		used, _ := newJSON(nil)
		fresh, _ := newJSON(nil)
		if _, _, err := used.Decode([]byte(start + `"first"}`)); err != nil {
			t.Fatal(err)
		}
		schema, got, err := used.Decode([]byte(start + rest))
		wantSchema, want, wantErr := fresh.Decode([]byte(start + rest))
		if (err == nil) != (wantErr == nil) || !reflect.DeepEqual(got, want) || !reflect.DeepEqual(schema, wantSchema) {
			t.Errorf("%q: got %v, %v; want %v, %v", rest, got, err, want, wantErr)
		}
	})
}
