package sql

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/gregorhq/gregor/internal/sql/render"
)

func (n *node) render(writer func(io.Writer) render.Writer, script string) (file *bytes.Buffer, notices []string) {
	file = &bytes.Buffer{}
	w := writer(file)
	defer w.Close()
	_, err := n.runTo(w, script)
	n.must(err)
	notices, err = w.End()
	n.must(err)
	return file, notices
}

func TestJSONKeepsCopiedBytes(t *testing.T) {
	n := start(t)
	const record = `{"n":1e2,"t":"2027-01-31T10:00:00+01:00","r":{"b":1.50, "a":"\u00e9"}}`
	n.topic("t", "", record)
	for script, want := range map[string]string{
		"SELECT * FROM t":                                    record,
		"SELECT r, CAST(r AS STRING) AS s FROM t":            `{"r":{"b":1.50, "a":"\u00e9"},"s":"{\"b\":1.50,\"a\":\"é\"}"}`,
		"SELECT n + 0 AS n, MAX(t) AS t FROM t GROUP BY t.n": `{"n":100,"t":"2027-01-31T09:00:00Z"}`,
		"SET 'table.local-time-zone' = 'Asia/Tokyo'; SELECT FLOOR(t TO DAY) AS t FROM t": `{"t":"2027-01-31T00:00:00+09:00"}`,
	} {
		if file, _ := n.render(render.JSON, script); file.String() != want+"\n" {
			t.Errorf("%s gives %swant %s", script, file, want)
		}
	}
}

func TestCSVIsReadBack(t *testing.T) {
	n := start(t)
	n.topic("t", "", `{"a,b":"x\n\"é\"","n":-1.50,"l":[1,2]}`, `{"a,b":"=1+1"}`)
	file, notices := n.render(func(w io.Writer) render.Writer { return render.CSV(w, true) }, "SELECT * FROM t")
	got, err := csv.NewReader(file).ReadAll()
	want := [][]string{{"a,b", "n", "l"}, {"x\n\"é\"", "-1.50", "[1,2]"}, {"'=1+1", "", ""}}
	if err != nil || !reflect.DeepEqual(got, want) || len(notices) != 1 {
		t.Errorf("got %q, %v, %q", got, err, notices)
	}
}

func TestParquetIsReadBack(t *testing.T) {
	n := start(t)
	n.topic("t", "", `{"z":7,"d":-1.5,"huge":1e40,"s":"é","b":true,"born":"1969-12-31","made":"1970-01-01T01:00:01+01:00","l":[1]}`, `{"d":2.25}`)
	content, notices := n.render(render.Parquet, "CREATE TEMPORARY TABLE t (z BIGINT, d DECIMAL(4, 2)); "+
		"SELECT *, CAST(d AS DOUBLE) AS f, CAST(made AS TIME) AS clock FROM t")
	file, err := parquet.OpenFile(bytes.NewReader(content.Bytes()), int64(content.Len()))
	n.must(err)
	rows := make([]parquet.Row, 3)
	count, _ := file.RowGroups()[0].Rows().ReadRows(rows) // the error is that of the end
	if count != 2 || len(notices) != 1 {
		t.Fatalf("got %d rows, and the notices %q", count, notices)
	}
	var got []string
	for i, field := range file.Schema().Fields() {
		format := "%s %s: %s %s"
		if field.Name() == "d" {
			format = "%s %s: %x %x"
		}
		got = append(got, fmt.Sprintf(format, field.Name(), field.Type(), rows[0][i].String(), rows[1][i].String()))
	}
	want := []string{
		"z INT64: 7 <null>",
		"d DECIMAL(38,2): ffffffffffffffffffffffffffffff6a 000000000000000000000000000000e1",
		"huge STRING: 10000000000000000000000000000000000000000 <null>",
		"s STRING: é <null>",
		"b BOOLEAN: true <null>",
		"born DATE: -1 <null>",
		"made TIMESTAMP(isAdjustedToUTC=true,unit=MICROS): 1000000 <null>",
		"l STRING: [1] <null>",
		"f DOUBLE: -1.5 2.25",
		"clock TIME(isAdjustedToUTC=false,unit=MICROS): 1000000 <null>",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

// parquetCells returns the type and the value of each cell in the first row of an export, and its notices.
func (n *node) parquetCells(script string) (types, values, notices []string) {
	content, notices := n.render(render.Parquet, script)
	file, err := parquet.OpenFile(bytes.NewReader(content.Bytes()), int64(content.Len()))
	n.must(err)
	rows := make([]parquet.Row, 1)
	if groups := file.RowGroups(); len(groups) > 0 {
		_, _ = groups[0].Rows().ReadRows(rows) // the error is that of the end
	}
	for _, field := range file.Schema().Fields() {
		types = append(types, field.Type().String())
	}
	for _, v := range rows[0] {
		values = append(values, v.String())
	}
	return types, values, notices
}

func TestParquetTypesFollowFromTheStatement(t *testing.T) {
	n := start(t)
	n.topic("t", "", `{"price":10}`, `{"price":19.99}`, `{"price":-9223372036854775808}`)
	want := []string{"DECIMAL(38,18)", "DECIMAL(38,1)", "DECIMAL(38,2)", "DECIMAL(38,18)"}
	for offset := range 4 {
		types, _, notices := n.parquetCells(fmt.Sprint("SELECT price, ROUND(price, 1), _offset * 0.25, _offset / 3 FROM t WHERE _offset = ", offset))
		if !slices.Equal(types, want) || notices != nil {
			t.Errorf("offset %d gives the types %q, and the notices %q", offset, types, notices)
		}
	}
}

func TestParquetRoundsNothing(t *testing.T) {
	n := start(t)
	n.topic("t", "", `{"n":0.0000000000000000015,"at":"2027-01-31T10:00:00.123456789Z"}`)
	_, values, notices := n.parquetCells("SELECT n, at FROM t")
	if want := []string{"0.0000000000000000015", "2027-01-31T10:00:00.123456789Z"}; !slices.Equal(values, want) || len(notices) != 2 ||
		!strings.Contains(notices[0], "cast it to DOUBLE") || !strings.Contains(notices[1], "cast it to TIMESTAMP_LTZ(6)") {
		t.Errorf("got %q, and the notices %q", values, notices)
	}
	if types, _, notices := n.parquetCells("SELECT CAST(n AS DOUBLE), CAST(at AS TIMESTAMP_LTZ(6)) FROM t"); notices != nil {
		t.Errorf("the remedies give the types %q, and the notices %q", types, notices)
	}
}

func TestExportedTextOfMixedTypesHasNoQuotes(t *testing.T) {
	n := start(t)
	n.topic("films", "", `{"title":"L\u00e9on"}`, `{"title":1917}`, `{"title":["a"]}`)
	file, _ := n.render(func(w io.Writer) render.Writer { return render.CSV(w, true) }, "SELECT title FROM films")
	if got, err := csv.NewReader(file).ReadAll(); err != nil || fmt.Sprint(got) != `[[title] [Léon] [1917] [["a"]]]` {
		t.Errorf("the CSV file has %q, %v", got, err)
	}
	if _, values, _ := n.parquetCells("SELECT title FROM films"); values[0] != "Léon" {
		t.Errorf("the Parquet file has %q", values)
	}
}

func TestResultWithFixedColumnsStopsAtAnUnknownField(t *testing.T) {
	n := start(t)
	usual := slices.Repeat([]string{`{"id":1}`}, 5001) // the sample has as many from each end
	n.topic("t", "", slices.Concat(usual, []string{`{"id":2,"coupon":"X"}`}, usual)...)
	n.check(
		outcome{script: "SELECT * FROM t WHERE id = 2", err: "t has the field coupon, which the sample lacked"},
		outcome{script: "SELECT * FROM t WHERE _offset IN (0, 5002)", rows: "1; 1"},
		outcome{script: "CREATE TEMPORARY TABLE t (coupon STRING); SELECT * FROM t WHERE id = 2", rows: "2 X"},
	)
}
