package s3

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/parquet-go/parquet-go"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

func optional(s *connect.Schema) *connect.Schema {
	s.Optional = true
	return s
}

func of(t connect.Type) *connect.Schema { return &connect.Schema{Type: t} }

func structOf(fields ...connect.Field) *connect.Schema {
	return &connect.Schema{Type: connect.TypeStruct, Fields: fields}
}

// TestParquetLevels writes nested values, and checks that the library reads them back into Go structs.
func TestParquetLevels(t *testing.T) {
	type inner struct {
		N    *int32   `parquet:"n,optional"`
		Tags []string `parquet:"tags,list"`
	}
	type row struct {
		ID    int64            `parquet:"id"`
		Items []inner          `parquet:"items,list"`
		Map   map[string]int64 `parquet:"map"`
		Maybe *inner           `parquet:"maybe,optional"`
	}
	innerSchema := func() *connect.Schema {
		return structOf(connect.Field{Name: "n", Schema: optional(of(connect.TypeInt32))}, connect.Field{Name: "tags", Schema: &connect.Schema{Type: connect.TypeArray, Items: of(connect.TypeString)}})
	}
	items, maybe := innerSchema(), optional(innerSchema())
	schema := structOf(
		connect.Field{Name: "id", Schema: of(connect.TypeInt64)},
		connect.Field{Name: "items", Schema: &connect.Schema{Type: connect.TypeArray, Items: items}},
		connect.Field{Name: "map", Schema: &connect.Schema{Type: connect.TypeMap, Keys: of(connect.TypeString), Items: of(connect.TypeInt64)}},
		connect.Field{Name: "maybe", Schema: maybe},
	)
	n := int32(5)
	toStruct := func(schema *connect.Schema, i inner) *connect.Struct {
		s := connect.NewStruct(schema)
		if i.N != nil {
			s.Set("n", *i.N)
		}
		tags := []any{}
		for _, tag := range i.Tags {
			tags = append(tags, tag)
		}
		return s.Set("tags", tags)
	}
	var b bytes.Buffer
	e, err := rows.NewArchiveWriter(&b, schema, &parquet.Snappy, false)
	if err != nil {
		t.Fatal(err)
	}
	var want []row
	for i := range 100 {
		r := row{ID: int64(i), Items: []inner{}, Map: map[string]int64{}}
		for j := range i % 4 {
			r.Items = append(r.Items, inner{Tags: []string{}})
			if j%2 == 0 {
				r.Items[j].N = &n
			}
			for k := range (i + j) % 3 {
				r.Items[j].Tags = append(r.Items[j].Tags, fmt.Sprint(i, j, k))
			}
			r.Map[fmt.Sprint(j)] = int64(j)
		}
		if i%5 > 1 {
			r.Maybe = &inner{Tags: []string{"x"}}
		}
		want = append(want, r)
		list, entries := []any{}, map[string]any{}
		for _, item := range r.Items {
			list = append(list, toStruct(items, item))
		}
		for key, value := range r.Map {
			entries[key] = value
		}
		s := connect.NewStruct(schema).Set("id", r.ID).Set("items", list).Set("map", entries)
		if r.Maybe != nil {
			s.Set("maybe", toStruct(maybe, *r.Maybe))
		}
		if err := e.Write(schema, s); err != nil {
			t.Fatal(err)
		}
		if err := e.Write(schema, connect.NewStruct(schema).Set("id", r.ID).Set("items", []any{"invalid"})); err == nil {
			t.Fatal("a value of the wrong type was accepted")
		}
	}
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	got, err := parquet.Read[row](bytes.NewReader(b.Bytes()), int64(b.Len()))
	if err != nil {
		t.Fatal(err)
	}
	for i := range want {
		if i >= len(got) || fmt.Sprintf("%+v", flat(got[i])) != fmt.Sprintf("%+v", flat(want[i])) {
			t.Fatalf("row %d:\n got %+v\nwant %+v", i, flat(got[min(i, len(got)-1)]), flat(want[i]))
		}
	}
}

// flat replaces pointers with what they point to, so that values can be compared as strings.
func flat(v any) any {
	r := reflect.ValueOf(v)
	switch r.Kind() {
	case reflect.Pointer:
		if r.IsNil() {
			return nil
		}
		return flat(r.Elem().Interface())
	case reflect.Struct:
		var fields []any
		for i := range r.NumField() {
			fields = append(fields, flat(r.Field(i).Interface()))
		}
		return fields
	case reflect.Slice:
		items := []any{}
		for i := range r.Len() {
			items = append(items, flat(r.Index(i).Interface()))
		}
		return items
	}
	return v
}

// TestFilesAreReadBack writes files of all formats, and checks that the source reads back the same records.
func TestFilesAreReadBack(t *testing.T) {
	inner := structOf(connect.Field{Name: "n", Schema: optional(of(connect.TypeInt16))}, connect.Field{Name: "tags", Schema: optional(&connect.Schema{Type: connect.TypeArray, Items: of(connect.TypeString)})})
	schema := structOf(
		connect.Field{Name: "id", Schema: of(connect.TypeInt64)},
		connect.Field{Name: "small", Schema: of(connect.TypeInt8)},
		connect.Field{Name: "price", Schema: optional(connect.DecimalSchema(2))},
		connect.Field{Name: "day", Schema: connect.DateSchema()},
		connect.Field{Name: "at", Schema: connect.TimestampSchema()},
		connect.Field{Name: "data", Schema: of(connect.TypeBytes)},
		connect.Field{Name: "ratio", Schema: of(connect.TypeFloat64)},
		connect.Field{Name: "yes", Schema: of(connect.TypeBoolean)},
		connect.Field{Name: "items", Schema: &connect.Schema{Type: connect.TypeArray, Items: inner}},
		connect.Field{Name: "counts", Schema: &connect.Schema{Type: connect.TypeMap, Keys: of(connect.TypeString), Items: optional(of(connect.TypeInt32))}},
	)
	record := func(i int) *connect.Struct {
		s := connect.NewStruct(schema).Set("id", int64(i)).Set("small", int8(i)).Set("day", time.Unix(int64(i)*86400, 0).UTC()).Set("at", time.UnixMilli(int64(i)*1001).UTC()).
			Set("data", []byte{byte(i)}).Set("ratio", float64(i)/3).Set("yes", i%2 == 0)
		if i%3 > 0 {
			s.Set("price", connect.Decimal{Unscaled: big.NewInt(int64(-i)), Scale: 2})
		}
		items, counts := []any{}, map[string]any{}
		for j := range i % 4 {
			item := connect.NewStruct(inner)
			if j%2 == 0 {
				item.Set("n", int16(j)).Set("tags", []any{"a", fmt.Sprint(i)}[:i%3])
			}
			items, counts[fmt.Sprint(j)] = append(items, item), int32(i)
		}
		counts["null"] = nil
		return s.Set("items", items).Set("counts", counts)
	}
	text := func(schema *connect.Schema, value any) string {
		converter, err := convert.New("JsonConverter", map[string]string{"schemas.enable": "false"}, convert.Options{})
		if err != nil {
			t.Fatal(err)
		}
		encoded, err := converter.Encode(schema, value)
		var fields map[string]any // JSON files do not preserve field order
		if err == nil {
			err = json.Unmarshal(encoded, &fields)
		}
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprint(fields)
	}
	const records = 300
	for name, config := range map[string]connect.Config{
		"a.json": {"format.class": "JsonFormat"}, "snappy.avro": {"format.class": "AvroFormat", "avro.codec": "snappy"}, "deflate.avro": {"format.class": "AvroFormat", "avro.codec": "deflate"},
		"null.avro": {"format.class": "AvroFormat", "avro.codec": "null"}, "snappy.parquet": {"format.class": "ParquetFormat", "parquet.codec": "snappy"},
	} {
		config["schema.compatibility"] = "NONE"
		f, err := newFormat(config)
		if err != nil {
			t.Fatal(err)
		}
		var b bytes.Buffer
		e, err := f.open(&b, schema)
		for i := range records {
			if err == nil {
				err = e.Write(schema, record(i))
			}
		}
		if err == nil {
			err = e.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
		open := func(content []byte) (decoder, error) {
			if strings.HasSuffix(name, ".parquet") {
				return rows.OpenArchive(bytes.NewReader(content), int64(len(content)))
			}
			return newDecoder(&body{file: name, stream: io.NopCloser(bytes.NewReader(content))}, config)
		}
		d, err := open(b.Bytes())
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		for i := range records {
			readSchema, value, _, err := d.Next()
			if err != nil {
				t.Fatalf("%s: record %d: %v", name, i, err)
			}
			if got, want := text(readSchema, value), text(schema, record(i)); got != want {
				t.Fatalf("%s: record %d:\n got %s\nwant %s", name, i, got, want)
			}
		}
		if _, _, _, err := d.Next(); !errors.Is(err, io.EOF) {
			t.Errorf("%s: got %v after the last record", name, err)
		}
		// A corrupt file must cause an error, at the latest when its end is reached, and never a crash.
		for i := range 100 {
			damaged := bytes.Clone(b.Bytes()[:b.Len()-i%2])
			damaged[i*7919%len(damaged)] ^= byte(1 + i)
			d, err := open(damaged)
			for n := 0; err == nil && n <= 2*records; n++ {
				_, _, _, err = d.Next()
			}
		}
	}
}

// TestBatchesHaveLimitedSize reads large records from a file that is small because it is compressed.
func TestBatchesHaveLimitedSize(t *testing.T) {
	var file bytes.Buffer
	w := gzip.NewWriter(&file)
	for range 20 {
		if _, err := fmt.Fprintf(w, "%q\n", strings.Repeat("x", 1<<20)); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	config := connect.Config{"record.batch.max.size": "1000"}
	b := &body{file: "a.json.gz", stream: io.NopCloser(&file)}
	d, err := newDecoder(b, config)
	if err != nil {
		t.Fatal(err)
	}
	s := &source{config: config, done: map[string]progress{}, open: &openFile{found: found{series: &series{topic: "orders"}}, body: b, decoder: d}}
	if records, err := s.Poll(t.Context()); len(records) != 9 || err != nil {
		t.Errorf("got %d records, want 9 (8 data records and 1 position record): %v", len(records), err)
	}
}

// interrupted is a decoder whose first attempt to read the second record fails.
type interrupted struct{ calls int }

func (i *interrupted) Next() (*connect.Schema, any, int, error) {
	if i.calls++; i.calls == 2 {
		return nil, nil, 0, io.ErrUnexpectedEOF
	}
	return nil, "", 0, nil
}

func TestNoRecordIsReadAfterAnInterruption(t *testing.T) {
	f := &openFile{decoder: &interrupted{}}
	f.skip(5)
	if _, _, _, err := f.decoder.Next(); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("got error %v", err)
	}
}

func TestInterruptedLineIsNotARecord(t *testing.T) {
	broken := io.MultiReader(strings.NewReader("whole\npar"), iotest.ErrReader(io.ErrUnexpectedEOF))
	lines := newLines(broken, "\n", func(data []byte) (*connect.Schema, any, error) { return nil, string(data), nil })
	if _, value, _, err := lines.Next(); value != "whole" || err != nil {
		t.Fatalf("the first line is %v, with error %v", value, err)
	}
	if _, value, _, err := lines.Next(); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("the incomplete line is %v, with error %v", value, err)
	}
}

func TestPendingListKeepsEarliestFilesWhenFull(t *testing.T) {
	for _, step := range []int{1, 37, 99} { // the order in which the store lists the files
		s, one := &source{}, &series{}
		for i := range 100 {
			if s.add(found{one, int64(i * step % 100)}, 10); len(s.pending) > 20 {
				t.Fatalf("the list has %d files", len(s.pending))
			}
		}
		if s.keepFirst(10); len(s.pending) != 10 {
			t.Fatalf("step %d: the list has %d files, want 10", step, len(s.pending))
		}
		for i, f := range s.pending {
			if f.offset != int64(i) {
				t.Errorf("step %d: got the file at offset %d, want %d", step, f.offset, i)
			}
		}
	}
}

// TestRemovedFile checks that a task lists the files again if one is removed or replaced after the task has found it.
func TestRemovedFile(t *testing.T) {
	for _, response := range []minio.ErrorResponse{{Code: "NoSuchKey", StatusCode: http.StatusNotFound}, {Code: "PreconditionFailed", StatusCode: http.StatusPreconditionFailed}} {
		var retry *connect.RetryError
		if err := (&store{}).Explain(response); !errors.As(err, &retry) {
			t.Errorf("%v is not retried", err)
		}
	}
}

func TestInternalTopicsAreNotRestored(t *testing.T) {
	all, some := &source{}, &source{topics: []string{"orders"}}
	if !all.restores("orders") || !all.restores("other") || all.restores("__consumer_offsets") || !some.restores("orders") || some.restores("other") {
		t.Error("the source restores the wrong topics")
	}
}

// TestMixedFilesLoseNothing checks which schemas a record may have in order to be written to an open file, both when
// schema.compatibility lets a file mix schemas and when it does not.
func TestMixedFilesLoseNothing(t *testing.T) {
	id, note := connect.Field{Name: "id", Schema: of(connect.TypeInt64)}, connect.Field{Name: "note", Schema: optional(of(connect.TypeString))}
	narrow := connect.Field{Name: "id", Schema: of(connect.TypeInt32)}
	must := connect.Field{Name: "must", Schema: of(connect.TypeString)}
	for _, c := range []struct {
		name          string
		file, record  *connect.Schema
		fits, matches bool
	}{
		{"same", structOf(id, note), structOf(id, note), true, true},
		{"record lacks an optional field", structOf(id, note), structOf(id), true, false},
		{"record has another field", structOf(id), structOf(id, note), false, false},
		{"file has a wider type", structOf(id), structOf(narrow), true, false},
		{"file has a narrower type", structOf(narrow), structOf(id), false, false},
		{"record lacks a required field", structOf(id, must), structOf(id), false, false},
		{"other order", structOf(id, note), structOf(note, id), true, false},
	} {
		if got := rows.FitsInto(c.file, c.record, true); got != c.fits {
			t.Errorf("%s: with mixed schemas: got %t", c.name, got)
		}
		if got := rows.FitsInto(c.file, c.record, false); got != c.matches {
			t.Errorf("%s: without mixed schemas: got %t", c.name, got)
		}
	}
}

func TestFolders(t *testing.T) {
	at := time.Date(2026, 3, 29, 23, 59, 59, 0, time.UTC)
	for _, c := range []struct {
		class, zone, path, duration, want string
	}{
		{"DailyPartitioner", "UTC", "", "", "year=2026/month=03/day=29"},
		{"HourlyPartitioner", "Europe/Paris", "", "", "year=2026/month=03/day=30/hour=01"},
		{"TimeBasedPartitioner", "UTC", "yy-MMM/'it''s' D/HH:mm", "900000", "26-Mar/it's 88/23:45"},
	} {
		zone, err := time.LoadLocation(c.zone)
		if err != nil {
			t.Fatal(err)
		}
		l, err := newLayout(connect.Config{"partitioner.class": partitioners + c.class, "path.format": c.path, "partition.duration.ms": c.duration}, zone)
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := l.folder(nil, at); got != c.want {
			t.Errorf("%s: got %s, want %s", c.class, got, c.want)
		}
	}
	l := &layout{config: connect.Config{"directory.delim": "/"}, fields: []string{"a", "b.c"}}
	r := &connect.Record{Value: map[string]any{"a": "x/y=z", "b": map[string]any{"c": nil}}}
	if got, err := l.folder(r, at); got != "a=x%2Fy%3Dz/b.c=__HIVE_DEFAULT_PARTITION__" {
		t.Errorf("got %s, %v", got, err)
	}
	for _, path := range []string{"'open", "zz", "year"} {
		if _, err := parsePath(path); err == nil {
			t.Errorf("%s was accepted", path)
		}
	}
}

func BenchmarkParquet(b *testing.B) {
	schema := structOf(connect.Field{Name: "id", Schema: of(connect.TypeInt64)}, connect.Field{Name: "name", Schema: of(connect.TypeString)},
		connect.Field{Name: "price", Schema: of(connect.TypeFloat64)}, connect.Field{Name: "at", Schema: connect.TimestampSchema()}, connect.Field{Name: "note", Schema: optional(of(connect.TypeString))})
	structs := make([]*connect.Struct, 10000)
	size := 0
	for i := range structs {
		name, note := fmt.Sprintf("a product with the number %d", i), fmt.Sprintf("ordered by customer %d, who wants it to arrive on day %d", i*7919%5000, i%31)
		structs[i] = connect.NewStruct(schema).Set("id", int64(i)).Set("name", name).Set("price", float64(i)/100).Set("at", time.UnixMilli(int64(1.7e12)+int64(i))).Set("note", note)
		size += 24 + len(name) + len(note)
	}
	b.SetBytes(int64(size))
	for b.Loop() {
		var out bytes.Buffer
		e, err := rows.NewArchiveWriter(&out, schema, &parquet.Snappy, false)
		if err != nil {
			b.Fatal(err)
		}
		for _, row := range structs {
			if err := e.Write(schema, row); err != nil {
				b.Fatal(err)
			}
		}
		if err := e.Close(); err != nil {
			b.Fatal(err)
		}
	}
}

func TestDamagedFileIsNotTakenAsComplete(t *testing.T) {
	var b bytes.Buffer
	if _, err := newAvro(&b, structOf(), connect.Config{"avro.codec": "null"}, false); err != nil {
		t.Fatal(err)
	}
	b.WriteByte(2) // the file ends after the record count of its first block
	truncated, err := openAvro(&b)
	if err != nil {
		t.Fatal(err)
	}
	converter, err := convert.New("JsonConverter", map[string]string{"schemas.enable": "false"}, convert.Options{})
	if err != nil {
		t.Fatal(err)
	}
	blankLine := newLines(strings.NewReader("1\n \n2\n"), "\n", converter.Decode)
	for _, d := range []decoder{truncated, blankLine} {
		s := &source{config: connect.Config{"record.batch.max.size": "10", "behavior.on.error": "fail"},
			done: map[string]progress{}, open: &openFile{found: found{series: &series{}}, body: &body{}, decoder: d}}
		if records, err := s.Poll(t.Context()); err == nil {
			t.Errorf("%T: got %d records and no error", d, len(records))
		}
	}
}
