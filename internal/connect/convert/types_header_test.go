package convert_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/testkit/recorded"
)

func withoutDefaults(s *connect.Schema) string {
	if s == nil {
		return "*"
	}
	text := fmt.Sprintf("(%d %t %q %v", s.Type, s.Optional, s.Name, s.Parameters)
	for _, f := range s.Fields {
		text += f.Name + withoutDefaults(f.Schema)
	}
	return text + withoutDefaults(s.Keys) + withoutDefaults(s.Items) + ")"
}

func TestHeaderRestoresGeneratedValues(t *testing.T) {
	plain := newConverter(t, "Json", "", "schemas.enable", "false")
	var writer convert.TypeWriter
	var reader convert.TypeReader
	for seed := range uint64(300) {
		g := recorded.NewGenerator(seed)
		row := *g.Row(1 + int(seed%6))
		row.Optional = true
		event := &connect.Schema{Type: connect.TypeStruct, Name: "t.Envelope", Fields: []connect.Field{
			{Name: "before", Schema: &row}, {Name: "after", Schema: &row},
		}}
		for range 10 {
			r := &connect.Record{Topic: "t", Value: g.Value(event)}
			value, err := plain.Encode(event, r.Value)
			if err != nil {
				t.Fatal(err)
			}
			header := writer.Header(r, convert.Types{Value: event}, nil, value)
			s, got, err := convert.DecodeAs(plain, reader.Types("t", header, nil, value).Value, value)
			if got, want := withoutDefaults(s), withoutDefaults(event); err != nil || got != want {
				t.Fatalf("seed %d: %s: %v\n got %s\nwant %s", seed, header, err, got, want)
			}
			if got, want := recorded.Text(nil, got), recorded.Text(nil, r.Value); got != want {
				t.Fatalf("seed %d:\n got %s\nwant %s", seed, got, want)
			}
		}
	}
}

// Records keep this header for as long as their topic exists.
const storedHeader = "r0(l);r'shop.Person'(sHb3:4'2'I26l28asmslR'shop.Address'(,'city's));b38ceb21"

func storedRecord(t *testing.T) (header, key, value []byte) {
	t.Helper()
	id := &connect.Schema{Type: connect.TypeStruct, Name: "t.Key"}
	id.Fields = []connect.Field{{Name: "id", Schema: &connect.Schema{Type: connect.TypeInt64}}}
	key = []byte(`{"id":1}`)
	value, err := newConverter(t, "Json", "", "schemas.enable", "false").Encode(person, ann())
	if err != nil {
		t.Fatal(err)
	}
	r := &connect.Record{Topic: "t", Key: connect.NewStruct(id), Value: ann()}
	return new(convert.TypeWriter).Header(r, convert.Types{Key: id, Value: person}, key, value), key, value
}

func TestHeaderKeepsItsFormat(t *testing.T) {
	if header, _, _ := storedRecord(t); string(header) != storedHeader {
		t.Errorf("got %s", header)
	}
}

func TestHeaderFitsADecimalThatIsSpelledAsANumber(t *testing.T) {
	sum := *debezium.VariableScaleSchema
	sum.Optional = true
	row := &connect.Schema{Type: connect.TypeStruct, Fields: []connect.Field{{Name: "sum", Schema: &sum}}}
	value := []byte(`{"sum":1.50}`)
	header := new(convert.TypeWriter).Header(&connect.Record{Value: connect.NewStruct(row)}, convert.Types{Value: row}, nil, value)
	if types := new(convert.TypeReader).Types("", header, nil, value); types.Value == nil || types.Value.Fields[0].Schema.Name != sum.Name {
		t.Errorf("got %+v", types)
	}
}

func TestHeaderForOtherBytesIsIgnored(t *testing.T) {
	header, key, value := storedRecord(t)
	var reader convert.TypeReader
	if types := reader.Types("copy", header, key, value); types.Value == nil || types.Key.Name != "copy.Key" {
		t.Fatalf("got %+v", types)
	}
	wantIgnored := func(header, key, value []byte) {
		t.Helper()
		if types := reader.Types("copy", header, key, value); types != (convert.Types{}) {
			t.Errorf("%s fits %s %s", header, key, value)
		}
	}
	wantIgnored(header, []byte(`{"id":2}`), value)
	wantIgnored(header, key, bytes.Replace(value, []byte("42"), []byte("43"), 1))
	wantIgnored(header, key, nil)
	for i := range header {
		wantIgnored(header[:i], key, value)
		for _, c := range []byte("*=(),:;'#9rRamx\xff") {
			if c != header[i] {
				wantIgnored(fmt.Appendf(nil, "%s%c%s", header[:i], c, header[i+1:]), key, value)
			}
		}
	}
	for _, codes := range []string{strings.Repeat("a", 60_000), strings.Repeat("R(", 30) + "s" + strings.Repeat("=====)", 30)} {
		wantIgnored([]byte(";"+codes+";00000000"), nil, []byte("null"))
	}
}
