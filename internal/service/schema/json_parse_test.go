package schema

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
)

// FuzzJSONParser compares the parser with encoding/json.
func FuzzJSONParser(f *testing.F) {
	for _, seed := range []string{`{"a":[1,-0.5e+3,true,false,null,{}],"b":"\u00e9\ud83d\ude00\ud83d\u0041\n\/"}`, `01`, `-`, `[1,]`, `{"a"}`,
		"\"\xff\"", `"\u12"`, `"\u+123"`, ` nul`, "1\x00", `""`} {
		f.Add(seed)
	}
	decode := func(text string) (v any) {
		d := json.NewDecoder(strings.NewReader(text))
		d.UseNumber()
		_ = d.Decode(&v) // the caller has checked the text
		return v
	}
	f.Fuzz(func(t *testing.T, text string) {
		v, err := jsonParser{}.parse(text)
		text = strings.TrimPrefix(text, "\ufeff")
		switch {
		case err != nil && (errors.Is(err, ErrTooLarge) || strings.Contains(err.Error(), "duplicate key")):
		case (err == nil) != json.Valid([]byte(text)):
			t.Errorf("%q: %v", text, err)
		case err == nil && !reflect.DeepEqual(decode(string(v.appendTo(nil, false))), decode(text)):
			t.Errorf("%q becomes %s", text, v.appendTo(nil, false))
		}
	})
}
