package browse

import (
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/schema"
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
	for _, rule := range []string{"payments", "payments:card", ":value", "t:value..a", "[:value", "t:value.card_*"} {
		if _, err := ParseMaskRules([]string{rule}); err == nil {
			t.Errorf("%s was accepted", rule)
		}
	}
}

// TestPathsFollowTheSchema uses values that are shown with more or fewer levels than their schemas have.
func TestPathsFollowTheSchema(t *testing.T) {
	avro := schema.Source{Format: schema.Avro, Text: `{"type":"record","name":"R","fields":[{"name":"card","type":[
		{"type":"record","name":"Credit","fields":[{"name":"number","type":["int","long"]}]},
		{"type":"record","name":"Debit","fields":[{"name":"number","type":["int","long"]}]}]},
		{"name":"id","type":{"type":"string","logicalType":"uuid"}},{"name":"day","type":{"type":"int","logicalType":"date"}}]}`}
	protobuf := schema.Source{Format: schema.Protobuf, Text: `syntax = "proto3"; import "google/type/date.proto";
		message R { google.type.Date born = 1; string name = 2; }`}
	const person = `{"born":"1980-02-29","name":"ann"}`
	for _, c := range []struct {
		source                    schema.Source
		value, filter, rule, want string
	}{
		{avro, `{"card":{"Debit":{"number":{"long":4111}}},"id":{"raw":"n/a"},"day":0}`, `value.card.number > 4000 && value.id == "n/a"`,
			"t:value.card.number", `{"card":{"number":"•••"},"id":"n/a","day":"1970-01-01"}`},
		{protobuf, person, `value.born < "1981-01-01"`, "t:value.born.year", `{"born":{"year":"•••","month":2,"day":29},"name":"ann"}`},
		{protobuf, person, `value.name == "ann"`, "t:value.name", `{"born":"1980-02-29","name":"•••"}`},
	} {
		s, err := schema.Parse(c.source)
		if err != nil {
			t.Fatal(err)
		}
		schemas := func(context.Context, schema.Identity) (*schema.Schema, error) { return s, nil }
		data, err := s.Encode([]byte(c.value), schema.Readable)
		if err != nil {
			t.Fatal(err)
		}
		r := &Record{}
		r.Value = append(schema.AppendID(nil, 1), data...)
		filter, err := ParseFilter(c.filter, schemas)
		if err != nil {
			t.Fatal(err)
		} else if found, err := filter.Match(t.Context(), r); !found {
			t.Errorf("%s does not find %s: %v", c.filter, c.value, err)
		}
		rules, err := ParseMaskRules([]string{c.rule})
		if err != nil {
			t.Fatal(err)
		} else if err := NewMask(rules, "t", schemas).apply(t.Context(), r); err != nil || string(r.Value) != c.want {
			t.Errorf("%s: got %s (%v), want %s", c.rule, r.Value, err, c.want)
		}
	}
}

func TestMaskHidesTheChecksumOfMaskedBytes(t *testing.T) {
	rules, err := ParseMaskRules([]string{"t:value.pin"})
	if err != nil {
		t.Fatal(err)
	}
	r := &kgo.Record{Topic: "t", Value: []byte(`{"pin":1234}`), Headers: []kgo.RecordHeader{
		{Key: "gregor.types", Value: []byte(";r(i);0badcafe")}, {Key: "trace", Value: []byte("7")},
	}}
	shown, err := NewMask(rules, "t", nil).ApplyKafka(t.Context(), r)
	if err != nil || string(shown.Headers[0].Value) != masked || string(shown.Headers[1].Value) != "7" {
		t.Errorf("got %s, %v", shown.Headers, err)
	}
}
