package flink

import (
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
)

const ignoresErrors = "'format' = 'json', 'json.ignore-parse-errors' = 'true'"

func valuesOf(t testing.TB, columns, options string) *Part {
	statements, err := syntax.Parse("CREATE TABLE t (" + columns + ") WITH ('connector' = 'kafka', 'topic' = 't', " + options + ")")
	if err != nil {
		t.Fatal(err)
	}
	return &New(statements[0].(*syntax.Declaration), 0).Value
}

// A mask can hide card.pin, or a column whose errors would say something about its values.
func TestGuardedReaderLooksOnlyAtItsColumns(t *testing.T) {
	isUsed := func(path []string) bool { return !slices.Contains(path, "secret") }
	for _, c := range []struct{ options, record, want string }{
		{ignoresErrors, `{"card":{"pin":1234},"secret":1}`, `{"card":null}`},
		{"'format' = 'json'", `{"card":1,"secret":1234}`, `{"card":1}`},
	} {
		r := valuesOf(t, "card INT, pin INT, secret TINYINT", c.options).NewReader(isUsed, true)
		if err := r.Read([]byte(c.record)); err != nil || string(r.Row(0)) != c.want {
			t.Errorf("%s gives %s and the error %v, but should give %s", c.record, r.out, err, c.want)
		}
	}
}

func FuzzRowsAreValidJSON(f *testing.F) {
	const columns = "a INT, b BOOLEAN, s STRING, j JSON, d DECIMAL(5, 2), f FLOAT, y BYTES, t TIMESTAMP(3), " +
		"l ARRAY<ROW<a BIGINT, m MAP<STRING, DATE>>>"
	const row = `{"a":[1,{}],"b":{"s":"\ud83d"},"j":[1e999],"d":1e-999,"y":"AQ==","t":"2026-01-01 10:00:00","l":[{"m":{"k":[]}},7]}`
	for _, seed := range []string{row, "[" + row + ",1]", `{"op":"u","before":` + row + `,"after":{"f":"1f"},"source":{}}`, `{"s":{"a":`} {
		f.Add([]byte(seed))
	}
	var readers []*Reader
	for _, options := range []string{"'format' = 'json'", ignoresErrors, ignoresErrors + ", 'json.decode.json-parser.enabled' = 'false'",
		"'format' = 'debezium-json', 'debezium-json.ignore-parse-errors' = 'true'"} {
		for _, isGuarded := range []bool{false, true} {
			readers = append(readers, valuesOf(f, columns, options).NewReader(func([]string) bool { return true }, isGuarded))
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, r := range readers {
			if err := r.Read(data); err != nil && r.Rows() > 0 {
				t.Errorf("there are rows despite the error %v", err)
			}
			for i := range r.Rows() {
				if !jsonscan.Valid(r.Row(i)) {
					t.Errorf("%q gives %s", data, r.Row(i))
				}
			}
		}
	})
}

func BenchmarkReadJSON(b *testing.B) {
	const columns = "auction BIGINT, bidder BIGINT, price DECIMAL(10, 2), channel STRING, url STRING, at TIMESTAMP(3), extra STRING"
	record := []byte(`{"auction":512,"bidder":77,"price":9120,"channel":"apple","url":"https://www.example.org/item.htm?query=123456",` +
		`"at":"2026-01-01 10:00:00.123","extra":"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx"}`)
	isUsed := func(path []string) bool {
		return path == nil || slices.Contains([]string{"price", "channel", "at"}, path[0])
	}
	r := valuesOf(b, columns, "'format' = 'json'").NewReader(isUsed, false)
	for b.Loop() {
		if err := r.Read(record); err != nil {
			b.Fatal(err)
		}
	}
}
