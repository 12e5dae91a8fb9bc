package browse

import (
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/schema"
)

func TestFiltersCompareLogicalTypes(t *testing.T) {
	const value = `{"fee":1.25,"at":"2024-02-29T13:30:00.5Z","day":"2024-02-29","clock":"13:30","n":5}`
	common := map[string]bool{
		`value.fee > 1`: true, `value.fee > 1.25`: false, `value.fee == 1.250`: true, `1.25`: true, `value.n > 4 && value.n == 5`: true,
		`value.at > timestamp("2024-02-29T13:30:00Z")`: true, `now - duration("1h") < value.at`: false,
		`value.at == "2024-02-29T14:30:00.5+01:00"`: true, `value.at < "2024-02-29T14:00:00+01:00"`: false,
		`value.at >= "2024-02-29" && value.at < "2024-03-01"`: true, `value.at.startsWith("2024-02")`: true,
		`value.at + duration("1s") > timestamp("2024-02-29T13:30:01Z")`: true, `value.at != value.day`: true,
		`value.day == "2024-02-29"`: true, `value.clock == "13:30"`: true, `value.clock > "13:30:01"`: false,
	}
	for _, c := range []struct {
		source  schema.Source
		filters map[string]bool
	}{
		{schema.Source{Format: schema.Avro, Text: `{"type":"record","name":"R","fields":[
			{"name":"fee","type":{"type":"bytes","logicalType":"decimal","precision":6,"scale":2}},
			{"name":"at","type":["null",{"type":"long","logicalType":"timestamp-micros"}]},
			{"name":"day","type":{"type":"int","logicalType":"date"}},
			{"name":"clock","type":{"type":"int","logicalType":"time-millis"}},{"name":"n","type":"long"}]}`},
			map[string]bool{`value.at == 1709213400500000`: true, `value.at / 1000000 > 1709213400`: false, `value.day > 19781`: true,
				`value.at - value.at == 0`: true, `value.clock == 48600000`: true}},
		{schema.Source{Format: schema.Protobuf, Text: `syntax = "proto3"; import "confluent/type/decimal.proto";
			import "google/protobuf/timestamp.proto"; import "google/type/date.proto"; import "google/type/timeofday.proto";
			message R { confluent.type.Decimal fee = 1; google.protobuf.Timestamp at = 2; google.type.Date day = 3;
			google.type.TimeOfDay clock = 4; int64 n = 5; }`},
			map[string]bool{`value.n == "5"`: true, `value.at - value.day > duration("13h")`: true}},
	} {
		s, err := schema.Parse(c.source)
		if err != nil {
			t.Fatal(err)
		}
		data, err := s.Encode([]byte(value), schema.Readable)
		if err != nil {
			t.Fatal(err)
		}
		for _, filters := range []map[string]bool{common, c.filters} {
			for text, want := range filters {
				f, err := ParseFilter(text, func(context.Context, schema.Identity) (*schema.Schema, error) { return s, nil })
				if err != nil {
					t.Fatal(text, err)
				}
				got, _ := f.MatchKafka(t.Context(), &kgo.Record{Value: append(schema.AppendID(nil, 1), data...)})
				if missing, failures := f.Failures(); got != want || len(missing)+len(failures) > 0 {
					t.Errorf("%s in %s: got %v %v %v", text, s.Format(), got, missing, failures)
				}
			}
		}
	}
}

func TestMistypedConditionsGetAdvice(t *testing.T) {
	for text, want := range map[string]string{
		`status == "DECLINED"`: "write value.status", `status == DECLINED`: "write value.status", `card.last4=="4242"`: "write value.card.last4",
		`amount > 500`: "write value.amount", `status = "X"`: "and == to compare", `note.contains("x")`: "write value.note ",
		`value.status = "X"`: "use == to compare", `value.status="X"`: "use == to compare", `value.a > 1 & value.b > 1`: "use &&",
		`value.status == DECLINED`: `or "DECLINED" for text`, `status == "x" && value.a > 1`: "write value.status",
		`status=DECLINED`: "", `YWJjZA==`: "", `<status>`: "", `a -> b`: "", `"amount > 500"`: "", `level=error user=5`: "",
	} {
		f, err := ParseFilter(text, nil)
		if want == "" && f.Kind() != "text" || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}
