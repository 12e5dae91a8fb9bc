package value

import (
	"encoding/hex"
	"errors"
	"math"
	"slices"
	"testing"
	"time"
)

func decimal(text string) Value {
	v, _ := ParseDecimal(text)
	return v
}

// Stores hold these bytes, so no release may change them.
var stored = []struct {
	value Value
	hex   string
}{
	{Value{}, "00"},
	{NewBoolean(true), "0102"},
	{NewBigint(-65), "028101"},
	{decimal("7.50"), "0304dc0b"},
	{decimal("-1000000000000000000.0"), "03032a2d3130303030303030303030303030303030303030"},
	{NewDouble(2), "0480808080808080808001"},
	{NewString("é"), "0504c3a9"},
	{NewBytes("\xff"), "0602ff"},
	{NewTime(Date, time.Unix(86400, 0)), "0780c60a00"},
	{NewTime(Time, time.Unix(1, 2)), "080204"},
	{NewTime(Timestamp, time.Unix(-1, 1)), "090102"},
	{NewTime(TimestampLTZ, time.Unix(64, 0)), "0a800100"},
	{NewNested(Array, []Value{NewBigint(1), {}}), "0b04020200"},
	{NewNested(Map, []Value{NewString("a"), NewNested(Array, nil)}), "0c040502610b00"},
	{NewNested(Row, []Value{NewBoolean(false)}), "0d020100"},
	{NewJSON("[]"), "0e045b5d"},
	{decimal("10").Copied([]byte("1e1")), "83063165310014"},
}

func isSame(a, b Value) bool {
	if a.head.bits != b.head.bits || a.n != b.n || a.Text() != b.Text() {
		return false
	}
	return !a.hasMore() || a.more().digits.String() == b.more().digits.String() && slices.EqualFunc(a.Items(), b.Items(), isSame)
}

func TestStoredEncodingNeverChanges(t *testing.T) {
	for _, c := range stored {
		encoded := Append(nil, c.value)
		if got := hex.EncodeToString(encoded); got != c.hex {
			t.Errorf("%+v is stored as %s, want %s", c.value, got, c.hex)
		}
		if decoded, err := DecodeAll(nil, encoded); err != nil || !slices.EqualFunc(decoded, []Value{c.value}, isSame) {
			t.Errorf("%s is read as %+v, %v", c.hex, decoded, err)
		}
		for end := 1; end < len(encoded); end++ {
			if _, err := DecodeAll(nil, encoded[:end]); !errors.Is(err, ErrCorrupt) {
				t.Errorf("the first %d bytes of %s give %v", end, c.hex, err)
			}
		}
	}
}

func TestEqualValuesHaveOneKey(t *testing.T) {
	for want, values := range map[string][]Value{
		"03000e":                 {NewBigint(7), decimal("7.0"), decimal("7.0000000000000000000000"), decimal("7").Copied([]byte("0.7e1"))},
		"030000":                 {NewBigint(0), decimal("-0.00")},
		"0400":                   {NewDouble(0), NewDouble(math.Copysign(0, -1))},
		"0482808080808080f8ff01": {NewDouble(math.NaN()), NewDouble(math.Float64frombits(0xfff8000000000000))},
		"0a0000":                 {ParseISO("1970-01-01T00:00:00Z"), ParseISO("1970-01-01 05:45+0545"), ParseISO("1969-12-31T16:00:00.000-08")},
	} {
		for _, v := range values {
			if got := hex.EncodeToString(AppendKey(nil, v)); got != want {
				t.Errorf("%+v has the key %s, want %s", v, got, want)
			}
		}
	}
}
