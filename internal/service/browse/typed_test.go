package browse

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/schema"
)

// typedRow is a value that a converter has written.
type typedRow struct {
	schema *schema.Schema // nil for JsonConverter
	data   []byte
}

func encodeRow(t *testing.T, format schema.Format, source, value string) typedRow {
	s, err := schema.Parse(schema.Source{Format: format, Text: source})
	if err != nil {
		t.Fatal(err)
	}
	data := []byte(value)
	if format != schema.JSON {
		if data, err = s.Encode(data, schema.Readable); err != nil {
			t.Fatal(err)
		}
	}
	return typedRow{s, append(schema.AppendID(nil, 1), data...)}
}

// result returns "true", "false", or what went wrong.
func (r typedRow) result(text string) string {
	f, err := ParseFilter(text, func(context.Context, schema.Identity) (*schema.Schema, error) { return r.schema, nil })
	if err != nil {
		return err.Error()
	}
	matches, err := f.MatchKafka(context.Background(), &kgo.Record{Value: r.data})
	if err != nil {
		return err.Error()
	}
	if missing, failures := f.Failures(); len(missing)+len(failures) > 0 {
		return fmt.Sprint("counted: ", missing, failures)
	}
	return fmt.Sprint(matches)
}

// convertedRows returns the same row from each converter.
func convertedRows(t *testing.T) map[string]typedRow {
	var avro, protobuf, described, envelope, value string
	for i, c := range []struct{ field, avro, kind, name, value string }{
		{"at", "long", "int64", "MicroTimestamp", "1777636800000000"},
		{"ms", "long", "int64", "Timestamp", "1777636800001"},
		{"never", "long", "int64", "Timestamp", "9223372036825200000"},
		{"day", "int", "int32", "Date", "20574"},
		{"opens", "long", "int64", "MicroTime", "0"},
		{"took", "long", "int64", "MicroDuration", "-129600000000"},
		{"paid", "string", "string", "ZonedTimestamp", `"2026-05-01T12:00:00Z"`},
		{"iso", "string", "string", "IsoTimestamp", `"2026-05-01T12:00:00Z"`},
		{"born", "string", "string", "IsoDate", `"2026-05-01Z"`},
		{"term", "string", "string", "Interval", `"P0Y10M0DT0H0M0S"`},
		{"n", "long", "int64", "Unknown", "1777636800000000"},
	} {
		name := "io.debezium.time." + c.name
		avro += fmt.Sprintf(`{"name":%q,"type":["null",{"type":%q,"connect.name":%q}]},`, c.field, c.avro, name)
		protobuf += fmt.Sprintf(`%s %s = %d [(confluent.field_meta) = {params: [{key: "connect.name", value: %q}]}];`,
			c.kind, c.field, i+1, name)
		jsonType := map[string]string{"int": "integer", "long": "integer", "string": "string"}[c.avro]
		described += fmt.Sprintf(`%q:{"oneOf":[{"type":"null"},{"type":%q,"title":%q}]},`, c.field, jsonType, name)
		envelope += fmt.Sprintf(`{"field":%q,"type":%q,"name":%q},`, c.field, c.kind, name)
		value += fmt.Sprintf(`%q:%s,`, c.field, c.value)
	}
	const numeric, date = `"io.debezium.data.VariableScaleDecimal"`, `"io.debezium.time.Date"`
	value = `{` + value + `"days":[1,20574],"price":{"scale":3,"value":"MDk="}}`
	return map[string]typedRow{
		"Avro": encodeRow(t, schema.Avro, `{"type":"record","name":"R","fields":[`+avro+`
			{"name":"days","type":{"type":"array","items":{"type":"int","connect.name":`+date+`}}},
			{"name":"price","type":{"type":"record","name":`+numeric+`,
			"fields":[{"name":"scale","type":"int"},{"name":"value","type":"bytes"}]}}]}`, strings.Replace(value, "MDk=", "09", 1)),
		"Protobuf": encodeRow(t, schema.Protobuf, `syntax = "proto3"; import "confluent/meta.proto"; message R {`+protobuf+`
			repeated int32 days = 20 [(confluent.field_meta) = {params: [{key: "connect.name", value: `+date+`}]}];
			message VariableScaleDecimal { int32 scale = 1; bytes value = 2; } VariableScaleDecimal price = 21; }`, value),
		"JSON Schema": encodeRow(t, schema.JSON,
			`{"properties":{`+described+`"days":{"items":{"title":`+date+`}},"price":{"title":`+numeric+`}}}`, value),
		"JSON": {data: []byte(`{"schema":{"type":"struct","fields":[` + envelope + `{"field":"days","items":{"name":` + date + `}},
			{"field":"price","name":` + numeric + `}]},"payload":` + value + `}`)},
	}
}

func TestFiltersKnowTheTypesOfConnectors(t *testing.T) {
	cases := map[string][]string{
		"true": {
			`$at < "2026-06-01"`, `$at == "2026-05-01T14:00+02:00"`, `$at < $ms`, `$at == $paid`, `$day < $at`,
			`$at + duration("1ms") == $ms`, `$ms - $at == duration("1ms")`, `timestamp($day).getFullYear() == 2026`,
			`$never > "9999-12-31" && $never == "infinity"`, `$day in ["2026-05-01"]`, `"2026-05-01" in $days`,
			`$days.exists(d, d > "2026-04-30T23:00")`, `$opens == "00:00"`, `$took == duration("-36h")`, `$took == "-36:00:00"`,
			`$term > "P0Y9M"`, `$price == 12.345`, `$price == "12.3450"`, `$price < 12.345000000000000000001`, `$price > 12`,
			`$price * 2.0 == 24.69`, `$price > "1.0e-2000000000"`, `12.345`, `2026-05-01T12:00:00.001`,
			`$iso == "2026-05-01T14:00+02:00"`, `$born == "2026-05-01"`, `$born == "2026-05-01Z"`, `$price * 2 > 24.6`,
			`double($price) == 12.345`, `$at - $at < duration("1h")`, `$ms - $at == "PT0.001S"`,
			// What is stored can still be compared.
			`$at == 1777636800000000`, `$at / 1000000 == 1777636800`, `$day in [20574]`, `int($day) == 20574`, `-$day < 0`,
			`$price.scale == 3`, `has($price.value)`, `[1, 20574] == $days`, `$paid.startsWith("2026")`, `$paid > "2026-04"`,
			`$at != null`, `type($day) == int`, `{20574: true}[$day]`, `{"d": 20574} == {"d": $day}`, `$day - $day == 0`,
			`$days.map(d, d + 1) == [2, 20575]`, `$paid.matches("^2")`, `$paid != ""`, `$paid > "2026-05-01T11"`,
			`$at == int($n)`, `$ms > $n / 1000`, `$at == 1777636800 * 1000000`, `($at - $at) / 1000 == 0`, `$at - $at < $n`,
		},
		"false": {`$at > "2030-01-01"`, `$day > "2026-05-01T00:00:01"`, `$price != 12.345`, `$price < -1.00000000000000000001`},

		"n > 1893456000000000 for microseconds": {`$n > "2030-01-01"`},
		"n == 21915 for days":                   {`$n == "2030-01-01"`},
		"n > 21915.5 for days":                  {`$n > "2030-01-01T12:00"`},
		"int(now) * 1000 > value":               {`now > $n`},
		"unit of":                               {`$n in ["2030-01-01"]`, `$n < "12:00"`},
		"cannot compare":                        {`$at > "12:00"`, `$at > "1 May"`, `$price > "2030-01-01"`, `$took > "P1M"`},

		"use a date": {
			`$paid > "20260101"`, `$paid > "2026-1-1"`, `$paid > "01-05-2027"`, `$paid == "2026-05-01 12:00:00 UTC"`, `$at == "May 1"`,
		},
		"use a number":             {`$price == "1000"`},
		"n is unknown: write int(": {`$at > $n`, `$n == $ms`},
		"with 0: use a duration":   {`$at - $ms == 0`},
		"each element of the list": {`$n in ["2030-01-01", "2031-01-01"]`},
	}
	for converter, row := range convertedRows(t) {
		root := "value."
		if row.schema == nil {
			root = "value.payload."
		}
		for want, filters := range cases {
			for _, text := range filters {
				if got := row.result(strings.ReplaceAll(text, "$", root)); !strings.Contains(got, want) || strings.HasPrefix(got, "counted") {
					t.Errorf("%s in %s: got %s, want %s", text, converter, got, want)
				}
			}
		}
	}
}

func TestOddRecordWithoutSchemaDoesNotEndSearch(t *testing.T) {
	got := typedRow{data: []byte(`{"at":5}`)}.result(`value.at > "2030-01-01"`)
	if !strings.HasPrefix(got, "counted") || !strings.Contains(got, "value.at > 1893456000000 for milliseconds") {
		t.Error(got)
	}
}

func TestTimeInUnionComparesWithItsNumber(t *testing.T) {
	row := encodeRow(t, schema.Avro, `["string",{"type":"record","name":"R","fields":[
		{"name":"day","type":{"type":"int","logicalType":"date"}}]}]`, `{"day":"2026-05-01"}`)
	if got := row.result(`value.day == 20574 && value.day < "2026-05-01T01:00"`); got != "true" {
		t.Error(got)
	}
}

func TestFiltersDoNotMisreadText(t *testing.T) {
	text := func(value string) typedRow { return encodeRow(t, schema.Avro, `"string"`, `"`+value+`"`) }
	union := func(value string) typedRow { return encodeRow(t, schema.Avro, `["null","long","string"]`, value) }
	price := typedRow{data: []byte(`{"schema":{"type":"bytes","name":"org.apache.kafka.connect.data.Decimal",
		"parameters":{"scale":"2"}},"payload":"AYag"}`)}
	for _, c := range []struct {
		row          typedRow
		filter, want string
	}{
		{text("P30D"), `value == "P1M"`, "false"},
		{text("P12M"), `value in ["P1Y"]`, "false"},
		{text("003:16"), `value != "3:16"`, "true"},
		{text("P10D"), `value < "P9D"`, "true"},
		{text("12:30"), `value != 5`, "true"},
		// Debezium's spellings are times even if the schema lacks their names.
		{text("P0Y10M0DT0H0M-0.5S"), `value > "P9M"`, "true"},
		{text("24:00:00Z"), `value == "24:00:00"`, "true"},
		{text("10:30:00+02:00"), `value < "08:30:00"`, "true"},
		{text("+10000-01-01T00:00:00.000000Z"), `value > "9999-12-31"`, "true"},
		{text("-infinity"), `value < "-0043-03-15"`, "true"},

		{union(`5`), `value == "2026-05-01"`, "counted"},
		{union(`5`), `value > "12:30"`, "counted"},
		{union(`5`), `value != "2026-05-01"`, "true"},
		{union(`"2026-05-01"`), `value == "12:30" || value == 20574`, "false"},
		{union(`"2026-05-01"`), `value > 5`, "counted"},
		{encodeRow(t, schema.Avro, `["string",{"type":"int","logicalType":"date"}]`, `"2026-05-01"`), `value == "12:30"`, "false"},
		{encodeRow(t, schema.JSON, `{"type":["integer","string"]}`, `5`), `value != "12:30"`, "true"},
		{encodeRow(t, schema.JSON, `{"type":"object"}`, `{"n":5}`), `value.n != "12:30"`, "true"},
		{typedRow{data: []byte(`{"n":5}`)}, `value.n != "2026-01-01" && !(value.n in ["12:30"])`, "true"},

		{price, `value.payload == "1000"`, "invalid filter: cannot compare"},
		{price, `value.payload != "1000"`, "invalid filter: cannot compare"},
		{price, `value.payload == "AYag" && value.payload == 1000`, "true"},
	} {
		if got := c.row.result(c.filter); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s in %q: got %s, want %s", c.filter, c.row.data, got, c.want)
		}
	}
}
