package s3

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"math/big"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/parquet-go/parquet-go"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/rows"
	"github.com/gregorhq/gregor/internal/connect/testkit/recorded"
)

// writeFile returns a file with the given rows, or the first error.
func writeFile(class string, rows ...*connect.Struct) ([]byte, error) {
	f, err := newFormat(connect.Config{"format.class": class + "Format", "avro.codec": "null", "schema.compatibility": "NONE"})
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	e, err := f.open(&b, rows[0].Schema)
	for _, row := range rows {
		if err == nil {
			err = e.Write(row.Schema, row)
		}
	}
	if err == nil {
		err = e.Close()
	}
	return b.Bytes(), err
}

// checkRestored writes rows to a file, and compares what the source reads.
func checkRestored(t *testing.T, class string, structs ...*connect.Struct) {
	t.Helper()
	content, err := writeFile(class, structs...)
	if err != nil {
		t.Fatalf("%s: %v", class, err)
	}
	var d decoder
	if class == "Parquet" {
		d, err = rows.OpenArchive(bytes.NewReader(content), int64(len(content)))
	} else {
		d, err = newDecoder(&body{file: "a." + strings.ToLower(class), stream: io.NopCloser(bytes.NewReader(content))}, nil)
	}
	if err != nil {
		t.Fatalf("%s: %v", class, err)
	}
	for _, row := range structs {
		_, value, _, err := d.Next()
		if got, want := recorded.Text(nil, value), recorded.Text(nil, row); got != want {
			t.Fatalf("%s: %v\n got %s\nwant %s", class, err, got, want)
		}
	}
}

// rowOf returns a struct with the single field "a".
func rowOf(s *connect.Schema, value any) *connect.Struct {
	return &connect.Struct{Schema: structOf(connect.Field{Name: "a", Schema: s}), Values: []any{value}}
}

func generate(seed uint64, fields, n int) (rows []*connect.Struct) {
	g := recorded.NewGenerator(seed)
	schema := g.Row(fields)
	for range n {
		rows = append(rows, g.Value(schema).(*connect.Struct))
	}
	return rows
}

func TestGeneratedRowsAreRestored(t *testing.T) {
	for seed := range uint64(40) {
		rows := generate(seed, 8, 30)
		checkRestored(t, "Parquet", rows...)
		checkRestored(t, "Avro", rows...)
	}
}

func TestEdgeValuesInParquet(t *testing.T) {
	micros, zoned := debezium.Named(connect.TypeInt64, "time.MicroTimestamp"), debezium.Named(connect.TypeString, "time.ZonedTimestamp")
	date, clock := debezium.Named(connect.TypeInt32, "time.Date"), debezium.Named(connect.TypeInt64, "time.MicroTime")
	counts := &connect.Schema{Type: connect.TypeMap, Keys: optional(of(connect.TypeString)), Items: of(connect.TypeInt32)}
	for _, row := range []*connect.Struct{
		rowOf(counts, map[string]any{"a": int32(1)}), rowOf(clock, int64(24*3600e6)), rowOf(date, int32(-2147472692)), rowOf(date, int32(-2147472691)),
		rowOf(micros, int64(debezium.InfiniteTimestamp)), rowOf(micros, int64(debezium.MinusInfiniteTimestamp)),
		rowOf(zoned, "infinity"), rowOf(zoned, "-infinity"), rowOf(zoned, "-0043-03-15T00:00:00.000000Z"), rowOf(zoned, "+10000-01-01T00:00:00.000000Z"),
	} {
		checkRestored(t, "Parquet", row)
	}
	for want, row := range map[string]*connect.Struct{
		"null as a key":     rowOf(counts, map[any]any{nil: int32(1)}),
		"not a time of day": rowOf(clock, int64(-3600e6)),
		"not a timestamp":   rowOf(zoned, "2026-01-02T03:04:05.123456789Z"),
		"not valid UTF-8":   rowOf(of(connect.TypeString), "M\xfcller"),
		"more than 2 digit": rowOf(debezium.DecimalSchema(2, 0), connect.Decimal{Unscaled: big.NewInt(100)}),
	} {
		if _, err := writeFile("Parquet", row); err == nil || !strings.HasPrefix(err.Error(), "a: ") || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
	if _, err := writeFile("Parquet", rowOf(debezium.DecimalSchema(2, -3), connect.Decimal{Unscaled: big.NewInt(99), Scale: -3})); err != nil {
		t.Errorf("negative scale: %v", err)
	}
}

// order compares two values of a column as the Parquet format defines it.
func order(column parquet.Type, a, b parquet.Value) int {
	switch column.Kind() {
	case parquet.Boolean:
		return cmp.Compare(a.Byte(), b.Byte())
	case parquet.Int32:
		return cmp.Compare(a.Int32(), b.Int32())
	case parquet.Int64:
		return cmp.Compare(a.Int64(), b.Int64())
	case parquet.Float:
		return cmp.Compare(a.Float(), b.Float())
	case parquet.Double:
		return cmp.Compare(a.Double(), b.Double())
	case parquet.FixedLenByteArray:
		return convert.DecimalOf(a.ByteArray(), 0).Unscaled.Cmp(convert.DecimalOf(b.ByteArray(), 0).Unscaled)
	}
	return bytes.Compare(a.ByteArray(), b.ByteArray())
}

func isNaN(v parquet.Value) bool {
	return v.Kind() == parquet.Float && math.IsNaN(float64(v.Float())) || v.Kind() == parquet.Double && math.IsNaN(v.Double())
}

// TestStatisticsIncludeAllValues checks the bounds in the footer and in the page index, which readers use to skip data.
func TestStatisticsIncludeAllValues(t *testing.T) {
	severalPages := 0
	for seed, rows := range []int{1500, 1500, 1, 2, 3} {
		content, err := writeFile("Parquet", generate(uint64(seed), 70, rows)...)
		if err != nil {
			t.Fatal(err)
		}
		file, err := parquet.OpenFile(bytes.NewReader(content), int64(len(content)))
		if err != nil {
			t.Fatal(err)
		}
		for _, chunk := range file.RowGroups()[0].ColumnChunks() {
			if checkStatistics(t, chunk.(*parquet.FileColumnChunk)) > 1 {
				severalPages++
			}
		}
	}
	if severalPages < 50 {
		t.Errorf("only %d columns have several pages", severalPages)
	}
}

// checkStatistics checks one column, and returns its number of pages.
func checkStatistics(t *testing.T, chunk *parquet.FileColumnChunk) int {
	t.Helper()
	index, err := chunk.ColumnIndex()
	if err != nil {
		t.Fatal(err)
	}
	pages := chunk.Pages()
	defer pages.Close()
	least, most, bounded := chunk.Bounds()
	for i := range index.NumPages() {
		page, err := pages.ReadPage()
		if err != nil {
			t.Fatal(err)
		}
		values, nulls := make([]parquet.Value, page.NumValues()), int64(0)
		if n, _ := page.Values().ReadValues(values); n != len(values) {
			t.Fatalf("read %d of %d values", n, len(values))
		}
		for _, v := range values {
			within := func(least, most parquet.Value) bool { // readers ignore bounds that are NaN
				return isNaN(v) || (isNaN(least) || order(chunk.Type(), least, v) <= 0) && (isNaN(most) || order(chunk.Type(), v, most) <= 0)
			}
			if v.IsNull() {
				nulls++
			} else if index.NullPage(i) || !within(index.MinValue(i), index.MaxValue(i)) || bounded && !within(least, most) {
				t.Fatalf("%s: page %d has %q; the index says %q to %q, and the footer %q to %q", chunk.Type(), i, v, index.MinValue(i), index.MaxValue(i), least, most)
			}
		}
		if index.NullCount(i) != nulls {
			t.Errorf("%s: page %d has %d nulls, but the index says %d", chunk.Type(), i, nulls, index.NullCount(i))
		}
	}
	return index.NumPages()
}

func TestNullIsNotReplacedWithTheDefault(t *testing.T) {
	row := rowOf(&connect.Schema{Type: connect.TypeInt32, Optional: true, Default: int32(1)}, nil)
	checkRestored(t, "Avro", row)
	checkRestored(t, "Parquet", row)
	if got, err := writeFile("Json", row); string(got) != "{\"a\":null}\n" {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestRecordsWithTheSeparatorAreRefused(t *testing.T) {
	for _, c := range []struct {
		record, separator string
		valid             bool
	}{{"a\nb", "\n", false}, {"a\nb", "--", true}, {"a-", "--", false}, {"-a", "--", true}, {"", "\n", true}} {
		f, err := newFormat(connect.Config{"format.class": "ByteArrayFormat", "format.bytearray.separator": c.separator})
		if err != nil {
			t.Fatal(err)
		}
		e, err := f.open(io.Discard, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := e.Write(nil, []byte(c.record)); (err == nil) != c.valid {
			t.Errorf("%q with the separator %q: %v", c.record, c.separator, err)
		}
	}
}

func TestWiderDecimalStartsNewFile(t *testing.T) {
	narrow, wide := debezium.DecimalSchema(5, 2), debezium.DecimalSchema(12, 2)
	if rows.FitsInto(narrow, wide, true) || rows.FitsInto(narrow, wide, false) || rows.FitsInto(wide, connect.DecimalSchema(2), true) || !rows.FitsInto(wide, narrow, true) {
		t.Error("a file accepts the wrong precisions")
	}
}

func TestFoldersFollowLogicalTypes(t *testing.T) {
	zone, err := time.LoadLocation("America/New_York")
	if err != nil {
		t.Fatal(err)
	}
	l, err := newLayout(connect.Config{"partitioner.class": "HourlyPartitioner", "timestamp.extractor": "RecordField", "timestamp.field": "a"}, zone)
	if err != nil {
		t.Fatal(err)
	}
	at := time.Date(2026, 1, 2, 3, 4, 0, 0, time.UTC)
	for _, c := range []struct {
		name  string
		value any
		want  string
	}{
		{"MicroTimestamp", at.UnixMicro(), "day=02/hour=03"}, {"NanoTimestamp", at.UnixNano(), "day=02/hour=03"}, {"Date", int32(at.Unix() / 86400), "day=02/hour=00"},
		{"ZonedTimestamp", "2026-01-02T03:04:00Z", "day=01/hour=22"}, {"MicroTime", int64(1), ""}, {"MicroTimestamp", int64(debezium.InfiniteTimestamp), ""},
	} {
		got, err := l.time(&connect.Record{Value: rowOf(&connect.Schema{Name: "io.debezium.time." + c.name}, c.value)})
		if (err != nil) != (c.want == "") || err == nil && l.timeFolder(got) != "year=2026/month=01/"+c.want {
			t.Errorf("%s %v: got %s, %v", c.name, c.value, l.timeFolder(got), err)
		}
	}
}

func TestTemporaryErrorsAreRetried(t *testing.T) {
	for code, c := range map[string]struct {
		status    int
		temporary bool
	}{"RequestTimeout": {400, true}, "ExpiredToken": {400, true}, "SlowDown": {503, true}, "InvalidArgument": {400, false}, "PermanentRedirect": {301, false}, "NotImplemented": {501, false}} {
		var retry *connect.RetryError
		if err := (&store{}).Explain(minio.ErrorResponse{Code: code, StatusCode: c.status}); err == nil || errors.As(err, &retry) != c.temporary {
			t.Errorf("%s: got %T", code, err)
		}
	}
}

// broken is an encoder that panics when its file is completed.
type broken struct{ encoder }

func (broken) Close() error { panic("broken") }

func TestPanicDuringUploadIsAnError(t *testing.T) {
	s := &sink{partitions: map[connect.Partition]*partition{{}: {full: true, files: map[string]*file{"": {encoder: broken{}}}}}}
	if err := s.complete(t.Context()); err == nil || !strings.Contains(err.Error(), "broken") {
		t.Errorf("got %v", err)
	}
}

// TestFilesAreCreatedWithEncryption checks both kinds of request that create a file.
func TestFilesAreCreatedWithEncryption(t *testing.T) {
	headers := make(chan string, 2)
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodHead {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		headers <- fmt.Sprint(r.Header["X-Amz-Server-Side-Encryption"], r.Header["X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id"], r.Header["X-Amz-Acl"])
		w.WriteHeader(http.StatusForbidden)
	}))
	defer web.Close()
	for want, config := range map[string]connect.Config{
		"[AES256] [] [private]": {"s3.ssea.name": "AES256", "s3.acl.canned": "private"}, "[aws:kms] [k] []": {"s3.ssea.name": "aws:kms", "s3.sse.kms.key.id": "k"},
	} {
		config["store.url"], config["s3.region"], config["s3.bucket.name"], config["aws.access.key.id"], config["aws.secret.access.key"] = web.URL, "us-east-1", "files", "key", "secret"
		s, err := newStore(host.Host{}, config)
		if err != nil {
			t.Fatal(err)
		}
		o := &object{store: s, name: "a"}
		if o.complete(t.Context()) == nil || o.uploadPart(t.Context()) == nil || len(headers) != 2 {
			t.Fatalf("the store got %d requests", len(headers))
		}
		if whole, parts := <-headers, <-headers; whole != want || parts != want {
			t.Errorf("got %s and %s, want %s", whole, parts, want)
		}
	}
}
