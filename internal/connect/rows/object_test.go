package rows

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/convert"
)

// FuzzObjectReader compares what the reader accepts with the converter's result.
func FuzzObjectReader(f *testing.F) {
	for _, value := range []string{
		`null`, `true`, `false`, `-0`, `1.50`, `1e2`, `1e400`, `1e99999999999`,
		`9223372036854775808`, `0.1234567890123456789`, `01`, `1.`,
		`""`, `"é"`, `"\"\n\u00e4\ud83d\ude00"`, `"\ud83d"`, `["\ud83d"]`, "\"\xff\"", "\"\t\"", `nul`, `[1,]`, `[ ]`, `{"a":1.0, "a":[{}]}`,
		`{"b":[1e2,-0.0,null,"\u0001\/"],"\u0062":{"z":true,"":"é"},"a":1,"a":2}`,
		`1,"a":2`, `1,"\u0061":2`, `1,"":2`, `1,`, `1}`, strings.Repeat("[", 500) + strings.Repeat("]", 500),
	} {
		f.Add(`{"b":1,"a":2}`, `{"a":`+value+`}`)
		f.Add(`{"a":1,"a":2}`, `{ "a" : `+value+` , "b" : 2 }`+"\n")
	}
	for _, text := range []string{``, `{`, `{}`, ` {}`, `{}x`, `[]`, "\xef\xbb\xbf{}"} {
		f.Add(``, text)
	}
	config := map[string]string{convert.ExactOption: "true", "schemas.enable": "false"}
	converter, err := convert.New("JsonConverter", config, convert.Options{})
	check(f, err)
	f.Fuzz(func(t *testing.T, previous, text string) {
		var reader ObjectReader
		reader.Read([]byte(previous))
		object, ok := reader.Read([]byte(text))
		if !ok {
			return
		}
		got := map[string]any{}
		for _, field := range object.Fields {
			if nested, isNested := field.Value.(NestedJSON); isNested {
				field.Value = convert.ExactValue(nested)
				if got, want := asStored.append(nil, nil, nested), asStored.append(nil, nil, field.Value); string(got) != string(want) {
					t.Errorf("%q is stored as %s; want %s", nested, got, want)
				}
			}
			got[field.Name] = field.Value
		}
		_, want, err := converter.Decode([]byte(text))
		if err != nil || len(got) != len(object.Fields) || !reflect.DeepEqual(any(got), want) {
			t.Errorf("%q: got %#v; want %#v, %v", text, object.Fields, want, err)
		}
	})
}

func TestGrowthOfObjectReaderWithNewNames(t *testing.T) {
	var reader ObjectReader
	for i := range 3 * maxLeaves {
		name := fmt.Sprint("user", i)
		object, ok := reader.Read(fmt.Appendf(nil, `{"id":1,%q:true}`, name))
		if want := []Field{{"id", int64(1)}, {name, true}}; !ok || !reflect.DeepEqual(object.Fields, want) {
			t.Fatalf("got %v, %t; want %v", object, ok, want)
		}
	}
	if len(reader.names) > maxLeaves+2 {
		t.Errorf("the reader keeps %d names", len(reader.names))
	}
}
