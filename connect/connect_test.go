package connect_test

import (
	"testing"

	"github.com/gregorhq/gregor/connect"
)

func TestDecimal(t *testing.T) {
	for text, want := range map[string]string{
		"0": "0", "-0.0": "0.0", "10.50": "10.50", "-.5": "-0.5", "+7": "7", "1e3": "1E+3", "1.50E2": "150", "0.0000001": "1E-7", "0.000001": "0.000001",
		"123e-10": "1.23E-8", "12e1": "1.2E+2", "1.": "1",
		"-92233720368547758.08": "-92233720368547758.08", "-92233720368547758.09": "-92233720368547758.09", "9223372036854775808": "9223372036854775808",
	} {
		d, err := connect.ParseDecimal(text)
		if err != nil || d.String() != want {
			t.Errorf("%s: got %s, %v; want %s", text, d, err, want)
			continue
		}
		if again, err := connect.ParseDecimal(d.String()); err != nil || again.Scale != d.Scale || again.Unscaled.Cmp(d.Unscaled) != 0 {
			t.Errorf("%s: String returns %s, which is a different number", text, d)
		}
	}
	for _, text := range []string{"", ".", "-", "1.2.3", "1e", "e5", "--1", "1_000", "0x10", "1e99999999999", "NaN", " 1"} {
		if d, err := connect.ParseDecimal(text); err == nil {
			t.Errorf("%q: got %s", text, d)
		}
	}
}

func TestStruct(t *testing.T) {
	schema := &connect.Schema{Type: connect.TypeStruct, Fields: []connect.Field{
		{Name: "id", Schema: &connect.Schema{Type: connect.TypeInt32}},
		{Name: "name", Schema: &connect.Schema{Type: connect.TypeString, Default: "none"}},
		{Name: "note", Schema: &connect.Schema{Type: connect.TypeString, Optional: true, Default: "none"}},
	}}
	s := connect.NewStruct(schema).Set("id", int32(5))
	if s.Get("id") != int32(5) || s.Get("name") != "none" || s.Get("note") != nil || s.Get("missing") != nil {
		t.Errorf("got %v, %v, %v and %v", s.Get("id"), s.Get("name"), s.Get("note"), s.Get("missing"))
	}
}
