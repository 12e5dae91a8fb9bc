package records

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/schema"
)

func check(t testing.TB, err error) {
	if err != nil {
		t.Helper() // would show in a benchmark
		t.Fatal(err)
	}
}

// testTopic is records with the schemas of their values. A schema's id is its index plus one.
type testTopic struct {
	schemas []*schema.Schema
	records []*kgo.Record
}

// register returns the start of a value with that schema.
func (topic *testTopic) register(t testing.TB, format schema.Format, text string) []byte {
	parsed, err := schema.Parse(schema.Source{Format: format, Text: text})
	check(t, err)
	topic.schemas = append(topic.schemas, parsed)
	return schema.AppendID(nil, len(topic.schemas))
}

func (topic *testTopic) add(key, value []byte) {
	offset := int64(len(topic.records))
	at := time.UnixMilli(1_800_000_000_000 + offset)
	topic.records = append(topic.records, &kgo.Record{Topic: "t", Offset: offset, Timestamp: at, Key: key, Value: value})
}

func (topic *testTopic) options(output string) *consumeOptions {
	o := &consumeOptions{count: int64(len(topic.records))}
	o.Output = output
	o.decoder.Format = browse.Schema
	o.decoder.Schemas = func(_ context.Context, identity schema.Identity) (*schema.Schema, error) {
		for i, s := range topic.schemas {
			if identity == schema.IdentityIn("t", false, i+1) || identity == schema.IdentityIn("t", true, i+1) {
				return s, nil
			}
		}
		return nil, nil
	}
	return o
}

func (topic *testTopic) export(t testing.TB, o *consumeOptions, out io.Writer) (notices []string, err error) {
	e, err := newExport(o, bufio.NewWriter(out), false)
	check(t, err)
	defer e.spool.close()
	for _, r := range topic.records {
		check(t, e.add(t.Context(), r))
	}
	err = e.convert(t.Context(), func() {})
	return e.notices(), err
}

// benchmarkTopic returns records with random values in a form: json, nested, envelope or avro.
func benchmarkTopic(b *testing.B, form string, columns, records int) *testTopic {
	random := rand.New(rand.NewPCG(1, 2))
	kinds := []struct {
		avro, connect string
		draw          func() string
	}{
		{"long", "int64", func() string { return fmt.Sprint(random.IntN(1e9)) }},
		{"string", "string", func() string { return fmt.Sprintf(`"user %d"`, random.IntN(1e5)) }},
		{"double", "double", func() string { return fmt.Sprint(float64(random.IntN(1e6)) / 100) }},
		{"string", "string", func() string { return fmt.Sprintf(`"c%d"`, random.IntN(300)) }},
		{"boolean", "boolean", func() string { return fmt.Sprint(random.IntN(2) == 0) }},
	}
	each := func(field func(column, kind int) string) string {
		var fields []string
		for i := range columns {
			fields = append(fields, field(i, i%len(kinds)))
		}
		return strings.Join(fields, ",")
	}
	topic := new(testTopic)
	avroFields := each(func(i, k int) string { return fmt.Sprintf(`{"name":"field%d","type":%q}`, i, kinds[k].avro) })
	connectFields := each(func(i, k int) string { return fmt.Sprintf(`{"field":"field%d","type":%q}`, i, kinds[k].connect) })
	id := topic.register(b, schema.Avro, `{"type":"record","name":"R","fields":[`+avroFields+`]}`)
	for n := range records {
		value := fmt.Appendf(nil, "{%s}", each(func(i, k int) string { return fmt.Sprintf(`"field%d":%s`, i, kinds[k].draw()) }))
		switch form {
		case "nested":
			value = fmt.Appendf(nil, `{"id":%d,"tags":["a","b"],"detail":%s}`, n, value)
		case "envelope":
			value = fmt.Appendf(nil, `{"schema":{"type":"struct","fields":[%s]},"payload":%s}`, connectFields, value)
		case "avro":
			encoded, err := topic.schemas[0].Encode(value, 0)
			check(b, err)
			value = append(id[:len(id):len(id)], encoded...)
		}
		topic.add(fmt.Append(nil, "key", n), value)
	}
	return topic
}

func BenchmarkExport(b *testing.B) {
	for _, form := range []string{"json", "nested", "envelope", "avro"} {
		for _, columns := range []int{8, 60} {
			b.Run(fmt.Sprint(form, "-", columns), func(b *testing.B) {
				topic := benchmarkTopic(b, form, columns, 400_000/columns)
				for _, output := range []string{"csv", "parquet"} {
					b.Run(output, func(b *testing.B) {
						for b.Loop() {
							_, err := topic.export(b, topic.options(output), io.Discard)
							check(b, err)
						}
						b.ReportMetric(float64(b.Elapsed())/float64(b.N*len(topic.records)), "ns/record")
					})
				}
			})
		}
	}
}
