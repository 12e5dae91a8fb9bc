package csvfile

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
	"time"
	_ "time/tzdata"

	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/base/textfile/textfiletest"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// convert returns the rows of a table as lines of JSON, and then the error. With a schema, it encodes and decodes them.
func convert(text string, o Options, s *schema.Schema, n Notation) string {
	o.MaxBytes = 1000
	r, err := Open(iotest.OneByteReader(strings.NewReader(text)), o)
	if err != nil {
		return "error: " + err.Error()
	}
	var shape *schema.Shape
	if s != nil {
		shape = new(s.Shape())
	}
	e, err := r.ValueEncoder(nil, shape, n)
	var out []string
	for err == nil {
		var row Row
		var value []byte
		if row, err = r.Next(); err == nil {
			value, err = e.Encode(row)
		}
		if err == nil && s != nil {
			if value, err = s.Encode(value, schema.Readable); err == nil {
				value, err = s.Decode(value, schema.Readable)
			}
		}
		if err == nil {
			out = append(out, string(value))
		}
	}
	if err != io.EOF {
		return "error: " + err.Error()
	}
	return strings.Join(out, "\n")
}

// expect compares a result with the wanted one. For an error, want has only its start.
func expect(t *testing.T, input, got, want string) {
	t.Helper()
	if got != want && !(strings.HasPrefix(want, "error: ") && strings.HasPrefix(got, want)) {
		t.Errorf("%q\n got %s\nwant %s", input, got, want)
	}
}

func TestTablesAsSpreadsheetsSaveThem(t *testing.T) {
	const want = `{"id":"007","name":"Lee, Zoë","note":"a\n\"b\""}` + "\n" + `{"id":"2","name":"Bo","note":""}`
	const plain = "id,name,note\n007,\"Lee, Zoë\",\"a\n\"\"b\"\"\"\n2,Bo,\n"
	const semicolons = "id;name;note\n007;Lee, Zoë;\"a\n\"\"b\"\"\"\n2;Bo;\n"
	for _, text := range []string{
		plain, semicolons, strings.TrimSuffix(plain, "\n"), "sep=;\n" + semicolons,
		strings.ReplaceAll(semicolons, ";", "\t"), strings.ReplaceAll(semicolons, ";", "|"), strings.ReplaceAll(plain, "\n", "\r"),
		"People\n" + plain, "People,,\n,,\n" + plain, "People, 2024\n" + semicolons, "People\nExported:,2024-02-29\n\n" + plain,
		"# made by a script, daily\n" + plain, "\n\n" + plain + ",,\n\n  \n", strings.Replace(plain, "\n2", "\n,,\n\n2", 1),
		"id,name,note,,\n007,\"Lee, Zoë\",\"a\n\"\"b\"\"\",,\n2,Bo,,,\n", ",id,name,note\n,007,\"Lee, Zoë\",\"a\n\"\"b\"\"\"\n,2,Bo,\n",
		"id, name, note\n007, \"Lee, Zoë\", \"a\n\"\"b\"\"\"\n2, Bo, \n",
	} {
		expect(t, text, convert(text, Options{}, nil, Notation{}), want)
	}
	for name, data := range textfiletest.Variants(plain) {
		expect(t, name, convert(string(data), Options{}, nil, Notation{}), want)
	}
}

func TestDoubtfulTablesAreErrorsThatAnOptionSettles(t *testing.T) {
	western, _ := Encoding("windows-1252")
	japanese, _ := Encoding("shift_jis")
	wide, _ := Encoding("utf-16le")
	for _, c := range []struct {
		text, problem string
		remedy        Options
		want          string
	}{
		{"a;b,c\nx;y,z\n", `line 1: both "," and ";"`, Options{Separator: ';'}, `{"a":"x","b,c":"y,z"}`},
		{"1,Ann\n", "line 1 does not look like a header", Options{Columns: []string{"id", Skip}}, `{"id":"1"}`},
		{"land,2024\nx,1\n", "line 1 does not look like a header", Options{HeaderLine: 1}, `{"land":"x","2024":"1"}`},
		{"name\nLee; Bo\n", `the header can be "name" or line 2`, Options{HeaderLine: 1}, `{"name":"Lee; Bo"}`},
		{"\"Q1\" sales,new\na,b,c\nx,y,z\n", "line 1: text follows", Options{HeaderLine: 2}, `{"a":"x","b":"y","c":"z"}`},
		{"a,b\nSum,1\nTotal,1\n", "line 3 looks like a row of totals", Options{Totals: true},
			`{"a":"Sum","b":"1"}` + "\n" + `{"a":"Total","b":"1"}`},
		{"a,a\nx,y\n", `line 1: two columns have the name "a"`, Options{HeaderLine: 1, Columns: []string{"a", "b"}}, `{"a":"x","b":"y"}`},
		{",a\n0,y\n", "line 2: column 1 has the value", Options{HeaderLine: 1, Columns: []string{Skip, "a"}}, `{"a":"y"}`},
		{"a,b\nx,\x80\xe9\n", "line 2: the byte 0x80 is not UTF-8", Options{Encoding: western}, `{"a":"x","b":"€é"}`},
		{"a,b\nx,\x83\x7c\n", "line 2: the byte 0x83 is not UTF-8", Options{Encoding: japanese}, `{"a":"x","b":"ポ"}`},
		{string(textfiletest.Unmarked("a,b\nx,é\n")),
			"line 1: " + textfile.ErrZeroByte.Error() + ", or name its encoding, as in --encoding utf-16le",
			Options{Encoding: wide}, `{"a":"x","b":"é"}`},
	} {
		expect(t, c.text, convert(c.text, Options{}, nil, Notation{}), "error: "+c.problem)
		expect(t, c.text, convert(c.text, c.remedy, nil, Notation{}), c.want)
	}
}

func TestRowsThatDoNotFitNameTheirLine(t *testing.T) {
	for text, want := range map[string]string{
		"a,b\n\"x\ny\",z\n\nx\n":                     "line 5 has only 1 of the 2 cells",
		"a,b\rx,y\rx,y,z\r":                          "line 3 has 3 cells",
		"a,b\nx,y\na,b\n":                            "line 3 repeats the header",
		"a,b\nx,\"y\nx,y\n":                          "line 2: a quote is not closed",
		"a,b\nx,\"y" + strings.Repeat("\nx,y", 1000): "line 2: a quote is not closed",
		"a,b\nx,\"y\"z\n":                            "line 2: text follows",
		"a,b\n" + strings.Repeat("x", 2000):          "line 2: the row is longer",
		"a,b\nx,\x00\n":                              "line 2: found a zero byte",
		"PK\x03\x04\x14\x00":                         "the input is a workbook",
		"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1":           "the input is a workbook",
		"{\"a\":1,\"b\":2}\n":                        "line 1 looks like JSON",
		"":                                           "the input is empty",
	} {
		expect(t, text, convert(text, Options{}, nil, Notation{}), "error: "+want)
	}
}

func TestCellsAreThoseThatTheStandardLibraryWrote(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pieces := []string{",", ";", "\t", "|", "\"", "\n", "\r\n", "\r", " ", "é", "x", "1"}
	for range 500 {
		rows := [][]string{{"a", "b", "c"}}
		for range random.IntN(50) {
			row := []string{"x", "", ""}
			for range random.IntN(8) {
				row[random.IntN(3)] += pieces[random.IntN(len(pieces))]
			}
			rows = append(rows, row)
		}
		var text bytes.Buffer
		w := csv.NewWriter(&text)
		w.Comma = rune(separators[random.IntN(len(separators))])
		if err := w.WriteAll(rows); err != nil {
			t.Fatal(err)
		}
		r, err := Open(bytes.NewReader(text.Bytes()), Options{MaxBytes: 1000})
		if err != nil {
			t.Fatalf("%q: %v", &text, err)
		}
		got := [][]string{r.Columns}
		for row, err := r.Next(); err == nil; row, err = r.Next() {
			got = append(got, row.Cells)
		}
		if !reflect.DeepEqual(got, rows) {
			t.Fatalf("%q: got %q", &text, got)
		}
	}
}

func parse(t *testing.T, format schema.Format, text string) *schema.Schema {
	t.Helper()
	s, err := schema.Parse(schema.Source{Format: format, Text: text})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestTypedCells(t *testing.T) {
	paris, err := time.LoadLocation("Europe/Paris")
	if err != nil {
		t.Fatal(err)
	}
	const (
		long, double = `"long"`, `"double"`
		decimal      = `{"type":"bytes","logicalType":"decimal","precision":30,"scale":2}`
		date         = `{"type":"int","logicalType":"date"}`
		instant      = `{"type":"long","logicalType":"timestamp-millis"}`
	)
	none := Notation{}
	for _, c := range []struct {
		kind, cell string
		notation   Notation
		want       string
	}{
		{long, "9007199254740993", none, "9007199254740993"},
		{long, " -007.0 ", none, "-7"},
		{long, "1,234,567", none, "1234567"},
		{long, "1.000", none, `error: "1.000" can be 1.000 or 1000`},
		{long, "1.5", none, `error: "1.5" is not a whole number`},
		{long, "1.23457E+11", none, `error: "1.23457E+11" may have lost digits`},
		{long, "", none, "error: the cell is empty"},
		{`["null","long"]`, "", none, "null"},
		{`["null","string"]`, "", none, "null"},
		{`["null","string"]`, "", Notation{Null: new(`\N`)}, `""`},
		{`["null","string"]`, `\N`, Notation{Null: new(`\N`)}, "null"},
		{`"long","default":4`, "", none, "4"},
		{`["long","string"]`, "007", none, `"007"`},
		{double, "1,5", none, "1.5"},
		{double, "0,125", none, "0.125"},
		{double, "1\u202f234,5", none, "1234.5"},
		{double, "1,234", none, `error: "1,234" can be 1234 or 1.234`},
		{double, "1.234", none, `error: "1.234" can be 1.234 or 1234`},
		{double, "1.234", Notation{DecimalMark: ','}, "1234"},
		{double, "1.5", Notation{DecimalMark: ','}, `error: "1.5" is not a number with a decimal comma`},
		{double, "9007199254740993", none, `error: "9007199254740993" would become 9007199254740992 in a double`},
		{double, "1e999", none, `error: "1e999" is too large for a double`},
		{double, "-0,0", none, "-0"},
		{`"float"`, "0,1", none, "0.1"},
		{`"float"`, "16777217e0", none, "1.6777216e+07"},
		{`"float"`, "-16777217.0", none, `error: "-16777217.0" would become -16777216 in a float`},
		{`"float"`, "1e39", none, `error: "1e39" is too large for a float`},
		{`["null","float"]`, "1e-60", none, `error: "1e-60" would become 0 in a float`},
		{`["double","long"]`, "9007199254740993", none, "9007199254740993"},
		{`["double","int"]`, "9007199254740993", none, `error: "9007199254740993" would become`},
		{double, "NaN", none, `"NaN"`},
		{double, "12%", none, `error: "12%" is not a number`},
		{decimal, "12.345.678.901.234.567.890,10", none, "12345678901234567890.10"},
		{`"boolean"`, "TRUE", none, "true"},
		{`"boolean"`, "maybe", none, `error: "maybe" is neither`},
		{date, "29.02.2024", none, `"2024-02-29"`},
		{date, "Feb 1, 2024", none, `"2024-02-01"`},
		{date, "2024-02-01 00:00:00", none, `"2024-02-01"`},
		{date, "01/02/2024", none, `error: "01/02/2024" can be 2024-02-01 or 2024-01-02`},
		{date, "01/02/2024", Notation{DateOrder: "mdy"}, `"2024-01-02"`},
		{date, "13/02/2024", Notation{DateOrder: "mdy"}, `error: "13/02/2024" is not a date with the month first`},
		{date, "01/02/24", Notation{DateOrder: "mdy"}, `error: "01/02/24" is not a valid date`},
		{date, "45352", none, `error: "45352" is not a valid date`},
		{`{"type":"int","logicalType":"time-millis"}`, "12:05 AM", none, `"00:05:00.000"`},
		{instant, "2024-02-29 13:30:00+01", none, `"2024-02-29T12:30:00.000Z"`},
		{instant, "2024-02-29 13:30", none, `error: "2024-02-29 13:30" has no time zone`},
		{instant, "7/31/2024 1:30 PM", Notation{Zone: paris}, `"2024-07-31T11:30:00.000Z"`},
		{instant, "2024-10-27 02:30", Notation{Zone: paris}, `error: "2024-10-27 02:30" occurs twice`},
		{instant, "2024-03-31 02:30", Notation{Zone: paris}, `error: "2024-03-31 02:30" does not occur`},
		{`{"type":"array","items":"int"}`, "[1, 2]", none, "[1,2]"},
	} {
		s := parse(t, schema.Avro, `{"type":"record","name":"R","fields":[{"name":"k","type":"string"},{"name":"v","type":`+c.kind+`}]}`)
		want := fmt.Sprintf(`{"k":"x","v":%s}`, c.want)
		if problem, fails := strings.CutPrefix(c.want, "error: "); fails {
			want = `error: column "v": ` + problem
		}
		expect(t, c.cell, convert("k;v\nx;"+c.cell, Options{}, s, c.notation), want)
	}
}

func TestProtobufFloatsKeepWholeNumbers(t *testing.T) {
	for _, kind := range []string{"float", "double", "google.protobuf.FloatValue"} {
		s := parse(t, schema.Protobuf, `syntax = "proto3"; import "google/protobuf/wrappers.proto"; message R { `+kind+` v = 1; }`)
		expect(t, kind, convert("v\n9007199254740993", Options{}, s, Notation{}), `error: column "v": "9007199254740993" would become`)
	}
}

func TestEarlierCellsOfAColumnSettleLaterOnes(t *testing.T) {
	s := parse(t, schema.Avro, `{"type":"record","name":"R","fields":[{"name":"a","type":"double"},{"name":"b","type":"double"},
		{"name":"day","type":{"type":"int","logicalType":"date"}}]}`)
	const table = "a;b;day\n0,5;1;13/02/2024\n"
	for row, want := range map[string]string{
		"1.234;1;01/02/2024": `{"a":0.5,"b":1,"day":"2024-02-13"}` + "\n" + `{"a":1234,"b":1,"day":"2024-02-01"}`,
		"1;1.234;13/02/2024": `error: column "b": "1.234" can be`,
		"1;1;02/13/2024":     `error: column "day": "02/13/2024" has the month first, but "13/02/2024" on line 2 has the day first`,
	} {
		expect(t, row, convert(table+row, Options{}, s, Notation{}), want)
	}
}

func TestEachFormatOfSchemaTypesItsColumns(t *testing.T) {
	const table = "ID,Unit Price,paid,note\n7,1.125,yes,007\n8,,0,\n"
	avro := parse(t, schema.Avro, `{"type":"record","name":"R","fields":[{"name":"id","type":"int"},
		{"name":"unit_price","type":["null","double"]},{"name":"paid","type":"boolean"},{"name":"note","type":"string"}]}`)
	protobuf := parse(t, schema.Protobuf, `syntax = "proto3";
		message R { int32 id = 1; optional double unit_price = 2; bool paid = 3; string note = 4; }`)
	jsonSchema := parse(t, schema.JSON, `{"type":"object","required":["id"],"definitions":{"n":{"type":"number"}},
		"properties":{"id":{"type":"integer","minimum":1},"unitPrice":{"$ref":"#/definitions/n"},"paid":{"type":["boolean","null"]}}}`)
	for s, want := range map[*schema.Schema]string{
		avro:       `{"id":7,"unit_price":1.125,"paid":true,"note":"007"}` + "\n" + `{"id":8,"unit_price":null,"paid":false,"note":""}`,
		protobuf:   `{"id":7,"unitPrice":1.125,"paid":true,"note":"007"}` + "\n" + `{"id":8}`,
		jsonSchema: `{"id":7,"unitPrice":1.125,"paid":true,"note":"007"}` + "\n" + `{"id":8,"paid":false,"note":""}`,
	} {
		expect(t, string(s.Format()), convert(table, Options{}, s, Notation{}), want)
		expect(t, string(s.Format()), convert(table+",1,1,x\n", Options{}, s, Notation{}), `error: column "ID": the cell is empty`)
		expect(t, string(s.Format()), convert(table+"9,\"1,5\",1,x\n", Options{}, s, Notation{}),
			`error: column "Unit Price": "1,5" has a decimal comma, but "1.125" on line 2 has a decimal point`)
	}
	expect(t, "a column too many", convert("id,tax\n1,2\n", Options{}, avro, Notation{}), `error: the schema has no field for the column "tax"`)
}

func TestQuotedCellIsText(t *testing.T) {
	s := parse(t, schema.Avro, `{"type":"record","name":"r","fields":[{"name":"id","type":"int"},{"name":"s","type":["null","string"]},
		{"name":"n","type":["null","long"]},{"name":"e","type":["null",{"type":"enum","name":"e","symbols":["A"]}]}]}`)
	for _, c := range []struct {
		row  string
		null *string
		want string
	}{
		{`1,,,`, nil, "null"},
		{`1,"",,`, nil, `""`},
		{`1,"",,`, new(""), `""`},
		{`"1","","",""`, nil, `""`},
		{`"1","","",""`, new(`""`), "null"},
		{`1,NULL,NULL,NULL`, new("NULL"), "null"},
		{`"1","NULL","NULL","NULL"`, new("NULL"), `"NULL"`},
		{`"1","NULL","NULL","NULL"`, new(`"NULL"`), "null"},
	} {
		got := convert("id,s,n,e\n"+c.row, Options{}, s, Notation{Null: c.null})
		expect(t, c.row, got, `{"id":1,"s":`+c.want+`,"n":null,"e":null}`)
	}
	const single = "name\n\"\"\n\n"
	expect(t, single, convert(single, Options{}, nil, Notation{}), `{"name":""}`)
	const spaced = "a, b\nx, \" y\"\n"
	expect(t, spaced, convert(spaced, Options{}, nil, Notation{}), `{"a":"x","b":" y"}`)
}
