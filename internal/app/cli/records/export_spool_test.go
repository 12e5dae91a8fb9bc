package records

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"math"
	"math/big"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/rows"
	"github.com/gregorhq/gregor/internal/connect/testkit/rowtest"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// spoolValues spools values as if they were decoded from that many bytes. It returns how many come back decoded.
func spoolValues(t *testing.T, size int, values ...any) (decodedCount int) {
	s, err := newSpool()
	check(t, err)
	defer s.close()
	original := &kgo.Record{Topic: "t", Partition: 3, Offset: 4, Timestamp: time.UnixMilli(5), Value: make([]byte, size)}
	for _, value := range values {
		check(t, s.add(original, &connect.Record{Value: value}))
	}
	check(t, s.drain(func(r *kgo.Record, decoded *connect.Record) error {
		want := withoutData(original)
		want.Value, values = values[0], values[1:]
		if decoded == nil {
			if !reflect.DeepEqual(r, original) {
				t.Errorf("got %+v, want %+v", r, original)
			}
			return nil
		}
		decodedCount++
		if !reflect.DeepEqual(*decoded, want) {
			t.Errorf("got %#v, want %#v", *decoded, want)
		}
		return nil
	}))
	if len(values) > 0 {
		t.Errorf("%d values are missing", len(values))
	}
	return decodedCount
}

func TestSpoolKeepsDecodedValuesExactly(t *testing.T) {
	values := []any{
		nil, true, false, int8(-128), int16(300), int32(-1), int64(math.MinInt64), float32(0.1), math.Inf(-1),
		"", "é", []byte{}, []byte{0},
		connect.Decimal{Unscaled: new(big.Int).Lsh(big.NewInt(-3), 200), Scale: -2}, time.Unix(-1e12, 999).UTC(),
		[]any{}, []any{nil, []any{"a"}}, map[string]any{"": nil, "a": map[any]any{int32(1): "b"}},
		&connect.Struct{Schema: new(connect.Schema), Values: []any{nil, int64(1)}},
		&rows.Object{Fields: []rows.Field{{Name: "a", Value: rows.NestedJSON(`[1]`)}, {Name: "b"}}},
		&rows.Object{Fields: []rows.Field{{Name: "b", Value: "c"}}},
	}
	if got := spoolValues(t, 100, values...); got != len(values) {
		t.Errorf("%d of %d values stay decoded", got, len(values))
	}
}

func TestSpoolKeepsTheBytesOfOtherValues(t *testing.T) {
	zoned, large := time.Unix(0, 0).In(time.FixedZone("", 3600)), strings.Repeat("a default ", 100)
	if got := spoolValues(t, 100, []any{uint8(1)}, zoned, large, "last"); got != 1 {
		t.Errorf("%d values stay decoded", got)
	}
}

func TestGrowthOfSpoolWithNewSchemasAndNames(t *testing.T) {
	var structs, objects []any
	for i := range 2 * maxNumbered {
		structs = append(structs, &connect.Struct{Schema: &connect.Schema{Name: fmt.Sprint(i)}, Values: []any{}})
		objects = append(objects, &rows.Object{Fields: []rows.Field{{Name: fmt.Sprint(i)}}})
	}
	for _, values := range [][]any{structs, objects} {
		if got := spoolValues(t, 100, values...); got > maxNumbered {
			t.Errorf("the spool remembers the schemas or names of %d values", got)
		}
	}
}

// The judge is an export that has only the converters' maps, and decodes each record again to make its row.
func TestExportAgreesWithTheConverters(t *testing.T) {
	for seed := range uint64(40) {
		generated, topic := rowtest.Generate(seed), new(testTopic)
		for _, v := range generated.Versions {
			var id []byte
			if generated.Format != rowtest.PlainJSON {
				id = topic.register(t, schema.Format(generated.Format), v.Schema)
			}
			for _, r := range v.Records {
				topic.add(r.Key(), slices.Concat(id, r.Value))
			}
		}
		for _, value := range []string{
			`{"f1":[1.0,{"b":2,"a":null}],"f2":{"f3":1},"_key":"=1"}`, `{"z":1,"z":"twice"}`, `{"z":`, `text`, ``,
			`{"schema":{"type":"struct","fields":[{"field":"list","type":"array","items":{"type":"int8"}}]},"payload":{"list":[1]}}`,
			`{"list":[2,3]}`, `{"list":[0.5]}`,
		} {
			topic.add(nil, []byte(value))
		}
		for _, output := range []string{"csv", "parquet"} {
			o := topic.options(output)
			o.inferTypes = seed%8 < 4
			var got, want bytes.Buffer
			gotNotices, err := topic.export(t, o, &got)
			check(t, err)
			wantNotices := topic.exportWithConverters(t, o, &want)
			if !bytes.Equal(got.Bytes(), want.Bytes()) || !slices.Equal(gotNotices, wantNotices) {
				t.Errorf("seed %d, %s: got %.500q, %q; want %.500q, %q", seed, output, &got, gotNotices, &want, wantNotices)
			}
		}
	}
}

func (topic *testTopic) exportWithConverters(t *testing.T, o *consumeOptions, out io.Writer) (notices []string) {
	e, err := newExport(o, bufio.NewWriter(out), false)
	check(t, err)
	defer e.spool.close()
	e.decoder.asJSON = e.decoder.plain.Decode
	e.spool.packer.schemas.items = slices.Repeat([]*connect.Schema{{}}, maxNumbered) // so that nothing can be packed
	for _, r := range topic.records {
		check(t, e.add(t.Context(), r))
	}
	check(t, e.convert(t.Context(), func() {}))
	return e.notices()
}
