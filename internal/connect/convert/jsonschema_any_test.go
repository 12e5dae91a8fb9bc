package convert

import (
	"fmt"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/schema"
)

func TestPropertyWithoutATypeIsJSONText(t *testing.T) {
	for _, c := range []struct{ property, value, want string }{
		{`{}`, `{"a": [1.50, "<"]}`, `{"a":[1.50,"<"]}`},
		{`{}`, `null`, `<nil>`},
		{`true`, `"1"`, `"1"`},
		{`{"description": "any"}`, `12345678901234567890`, `12345678901234567890`},
		{`{"anyOf": [{"type": "integer"}, {}]}`, `1`, `1`},
		{`{"type": "array"}`, `[1, "a"]`, `[1 "a"]`},
		{`{"type": "object", "properties": {"q": {}}}`, `{"q": "a"}`, `["a"]`},
	} {
		var scratch Scratch
		id, err := scratch.register(schema.JSON, `{"type": "object", "required": ["p"], "properties": {"p": `+c.property+`}}`)
		if err != nil {
			t.Fatal(err)
		}
		converter, _ := New("JsonSchema", map[string]string{ExactOption: "true"}, Options{Registry: Registry{Scratch: &scratch}})
		_, value, err := converter.Decode(append(schema.AppendID(nil, id), `{"p": `+c.value+`}`...))
		if err != nil {
			t.Errorf("%s: %v", c.property, err)
			continue
		}
		got := value.(*connect.Struct).Get("p")
		if inner, isStruct := got.(*connect.Struct); isStruct {
			got = inner.Values
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%s: got %v, want %s", c.property, got, c.want)
		}
	}
}
