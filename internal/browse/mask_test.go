package browse

import (
	"strings"
	"testing"
)

func TestMask(t *testing.T) {
	rules, err := ParseMaskRules(strings.Fields("pay*:value.card.* *:value.buyers.email other:value.id"))
	if err != nil {
		t.Fatal(err)
	}
	m := NewMask(rules, "payments", nil)
	for value, want := range map[string]string{
		`{"id": 9007199254740993, "card": {"number": 4111, "owner": {"name": "ann"}}}`: `{"id":9007199254740993,"card":{"number":"•••","owner":"•••"}}`,
		`{"buyers": [{"\u0065mail": "a@b", "email": "c@d"}, {}, [], 5], "email": "e"}`: `{"buyers":[{"\u0065mail":"•••","email":"•••"},{},[],5],"email":"e"}`,
		`{"card": {"number": 4111`: `•••`,
		`"card 4111"`:              `•••`,
		``:                         `•••`,
	} {
		r := &Record{}
		r.Key, r.Value = []byte("k"), []byte(value)
		if err := m.apply(t.Context(), r); err != nil || string(r.Value) != want || string(r.Key) != "k" {
			t.Errorf("%s: got %s (%v), want %s", value, r.Value, err, want)
		}
	}
	for _, rule := range []string{"payments", "payments:card", ":value", "t:value..a", "[:value"} {
		if _, err := ParseMaskRules([]string{rule}); err == nil {
			t.Errorf("%s was accepted", rule)
		}
	}
}
