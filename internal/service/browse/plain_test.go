package browse

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/service/schema"
)

func TestTimesInPlainText(t *testing.T) {
	const at = "2027-01-03T00:02:13.691Z"
	for _, c := range [][3]string{
		{at, `$ > "2027-01-03 04:00"`, "false"},
		{at, `$ < "2027-1-3 4:00"`, "true"},
		{at, `$ == "2027/01/03 01:02:13.691 +0100"`, "true"},
		{at, `$ in ["2027-01-02T19:02:13.691-05:00"]`, "true"},
		{at, `$ > timestamp("2027-01-03") && $ < timestamp("2026-12-27") + duration("7d1h")`, "true"},
		{at, `$ > "03/01/2028"`, "use a date"},
		{at, `$ > "04:00"`, "use a date"},
		{at, `$ > "2027-30-02"`, "use a date"},
		{at, `$ < "yesterday"`, "use a date"},
		{"04/01/2027", `$ > "03/01/2028"`, "use a date"},
		{"Jan 4, 2027", `$ > "Feb 1, 2027"`, "use a date"},
		{"04/01/2027", `$ < "2026-01-01"`, "not a clear date"},
		{"2027-01-03 04:00:00 PM", `$ < "2027-01-03 05:00"`, "not a clear date"},
		{"never", `$ > "2026-01-01"`, "not a clear date"},
		{"09:30:00", `$ > "9:00" && $ == "09:30"`, "true"},
		{at, `time < "2027-01-03" && "2020-01-03 04:00" < now - duration("7d")`, "true"},
		{at, `time > "03/01/2027"`, "use a date"},
		{at, `time > 2027-01-03`, `time > "2027-01-03"`},
		{at, `time <= "2027-01-03"`, `time < "2027-01-04"`},
		{at, `time == "2027-01-03"`, `time >= "2027-01-03" && time < "2027-01-04"`},
		{at, `time > now - duration("a week")`, `such as "90s"`},
		// These are right letter by letter.
		{at, `$ > "2027" && $ < "2027-02" && $ < "2027-01-03T01" && $ > "" && $ < "z"`, "true"},
		{at, `$ != "03/01/2027" && bytes($) > bytes("03/01/2028")`, "true"},
		{"2027-01-01", `$ > "2027-01"`, "true"},
		{"03/01/2027", `$ == "03/01/2027"`, "true"},
		{"2027-01-03 04:05:00 INFO started", `$ > "2027-01-03 04:00"`, "true"},
		{"2027-01-03#17", `$ > "2027-01-03"`, "true"},
		{"1.2.10", `$ > "1.1.10"`, "true"},
		{"90210", `$ >= "9" && $ < "91"`, "true"},
		{"25:10", `$ > "23:00"`, "true"},
	} {
		value := fmt.Sprintf(`{"at":%q}`, c[0])
		avro := encodeRow(t, schema.Avro, `{"type":"record","name":"R","fields":[{"name":"at","type":"string"}]}`, value)
		for _, row := range []typedRow{{data: []byte(value)}, avro} {
			if got := row.result(strings.ReplaceAll(c[1], "$", "value.at")); !strings.Contains(got, c[2]) {
				t.Errorf("%s in %q: got %s, want %s", c[1], row.data, got, c[2])
			}
		}
	}
}

type spelling struct {
	layout       string
	precision    time.Duration
	zoned, clear bool
}

var spellings = []spelling{
	{time.RFC3339Nano, time.Nanosecond, true, true},
	{time.RFC3339, time.Second, true, true},
	{time.RFC1123Z, time.Second, true, true},
	{time.DateTime, time.Second, false, true},
	{time.DateOnly, 24 * time.Hour, false, true},
	{"2006-01-02T15:04:05.000Z0700", time.Millisecond, true, true},
	{"2006-01-02 15:04:05.000000-07:00", time.Microsecond, true, true},
	{"2006-01-02 15:04:05,000", time.Millisecond, false, true},
	{"2006-01-02 15:04:05.999 -0700 MST", time.Millisecond, true, true},
	{"2006-01-02 15:04:05 UTC", time.Second, false, true},
	{"2006-01-02T15:04Z07:00[Europe/Berlin]", time.Minute, true, true},
	{"2006/1/2 15:04", time.Minute, false, true},
	{"20060102T150405Z0700", time.Second, true, true},
	{"Mon, 02 Jan 2006 15:04:05 GMT", time.Second, false, true},
	{"01/02/2006 15:04", time.Minute, false, false},
	{"2.1.2006", 24 * time.Hour, false, false},
	{"2006-01-02 15:04:05 MST", time.Second, true, false},
	{"2006-01-02 03:04 PM", time.Minute, false, false},
	{time.UnixDate, time.Second, true, false},
}

// randomInstant returns a time around a new year. Many of them are equal, or differ by less than a second.
func randomInstant(random *rand.Rand) (at time.Time, text string, clear bool) {
	s := spellings[random.IntN(len(spellings))]
	at = time.Date(2026, 12, 31, 3*random.IntN(16), 0, 0, random.IntN(2)*random.IntN(2e9), time.UTC).Truncate(s.precision)
	if s.zoned {
		at = at.In(time.FixedZone("IST", 900*(random.IntN(105)-48)))
	}
	return at, at.Format(s.layout), s.clear
}

func TestRandomRangesSelectByInstant(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		from, fromText, fromIsClear := randomInstant(random)
		to, toText, toIsClear := randomInstant(random)
		withFrom, withTo := random.IntN(2), random.IntN(2)
		text := fmt.Sprintf("value.at >%s %q && %q >%s value.at", "="[:withFrom], fromText, toText, "="[:withTo])
		f, err := ParseFilter(text, nil)
		if err != nil {
			t.Fatal(err)
		}
		for range 100 {
			at, atText, isClear := randomInstant(random)
			r := &Record{}
			r.Value = fmt.Appendf(nil, `{"at":%q}`, atText)
			_, failures := f.Failures()
			clear(failures)
			got, err := f.Match(t.Context(), r)
			want := at.Compare(from)+withFrom > 0 && to.Compare(at)+withTo > 0
			failed := len(failures) > 0
			allAreClear := isClear && fromIsClear && toIsClear
			if err != nil || failed && (got || allAreClear) || !failed && got != want {
				t.Fatalf("seed %d: %s for %s: got %v, %v, %v", seed, text, atText, got, failures, err)
			}
		}
	}
}
