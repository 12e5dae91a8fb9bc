package rows

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"math/big"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/testkit/rowtest"
	"github.com/gregorhq/gregor/internal/service/schema"
)

func decodeVersion(t *testing.T, f rowtest.Format, v rowtest.Version) (records []*connect.Record) {
	decode := func(data []byte) (*connect.Schema, any, error) {
		return nil, jsonRecords(t, string(data))[0].Value, nil
	}
	if f != rowtest.PlainJSON {
		parsed, err := schema.Parse(schema.Source{Format: schema.Format(f), Text: v.Schema})
		check(t, err)
		decode, err = convert.ExactDecoder(parsed)
		check(t, err)
	}
	for _, r := range v.Records {
		s, value, err := decode(r.Value)
		check(t, err)
		records = append(records, &connect.Record{
			Partition: new(int32), Offset: &r.Offset, Timestamp: r.Time(), Key: r.Key(), ValueSchema: s, Value: value,
		})
	}
	return records
}

func writeRecords(t *testing.T, m *Mapper, o WriterOptions, records []*connect.Record) ([]byte, FileStats) {
	var content bytes.Buffer
	w, err := NewWriter(&content, evolve(t, m, records...), o)
	check(t, err)
	var row Row
	for _, r := range records {
		if row, err = m.Map(row, r); err != nil {
			t.Fatal(err)
		}
		check(t, w.Write(row))
	}
	stats, err := w.Close()
	check(t, err)
	if stats.Bytes != int64(content.Len()) || stats.Rows != int64(len(records)) {
		t.Fatalf("%+v", stats)
	}
	return content.Bytes(), stats
}

func optionsFor(seed uint64) WriterOptions {
	return WriterOptions{
		Codec: []string{"zstd", "snappy", "gzip", "none", ""}[seed%5], PageBytes: []int{0, 20, 300}[seed%3], RowGroupBytes: int(seed%7) << 10,
	}
}

type countedFile struct {
	content      []byte
	reads, bytes int
	err          error
}

func (f *countedFile) ReadAt(p []byte, offset int64) (int, error) {
	if f.err != nil {
		return 0, f.err
	}
	f.reads++
	f.bytes += len(p)
	return bytes.NewReader(f.content).ReadAt(p, offset)
}

func openBytes(t *testing.T, content []byte) (*File, *countedFile) {
	source := &countedFile{content: content}
	f, err := OpenFile(source, int64(len(content)))
	check(t, err)
	source.reads, source.bytes = 0, 0
	return f, source
}

// checkReads compares what Scan and Pick find with what the mapper now makes of the records.
func checkReads(t *testing.T, m *Mapper, content []byte, records []*connect.Record) {
	t.Helper()
	f, _ := openBytes(t, content)
	expected := records
	compare := func(got Row) error {
		want, err := m.Map(nil, expected[0])
		if err != nil || !bytes.Equal(Pack(nil, got), Pack(nil, want)) {
			return fmt.Errorf("%v\n got %+v\nwant %+v", err, got, want)
		}
		expected = expected[1:]
		return nil
	}
	check(t, f.Scan(m.schema, compare))
	var positions []int64
	for i := 0; i < len(records); i += len(positions) % 7 * (1 + len(records)/100) {
		positions = append(positions, int64(i))
		expected = append(expected, records[i])
	}
	check(t, f.Pick(m.schema, positions, compare))
	if len(expected) > 0 {
		t.Fatalf("%d rows are missing", len(expected))
	}
}

func TestOldFilesReadAsIfWrittenWithTheLatestSchema(t *testing.T) {
	for seed := range uint64(100) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			topic, m := rowtest.Generate(seed), NewMapper(Options{})
			for _, v := range topic.Versions {
				records := decodeVersion(t, topic.Format, v)
				content, _ := writeRecords(t, m, optionsFor(seed), records)
				defer checkReads(t, m, content, records)
			}
		})
	}
}

func TestReadsFollowWhatIsAskedFor(t *testing.T) {
	m, records := NewMapper(Options{}), orders(30_000, true)
	content, stats := writeRecords(t, m, WriterOptions{PageBytes: 8 << 10, RowGroupBytes: 400 << 10}, records)
	checkReads(t, m, content, records)
	ignore := func(Row) error { return nil }

	f, source := openBytes(t, content)
	check(t, f.Scan(m.schema, ignore))
	if groups := len(stats.SplitOffsets); groups < 2 || source.reads != groups {
		t.Errorf("%d reads for %d row groups", source.reads, groups)
	}
	f, source = openBytes(t, content)
	check(t, f.Scan(&Schema{m.schema.Columns[1:2]}, ignore))
	if int64(source.bytes) != stats.Columns[1].Bytes {
		t.Errorf("read %d bytes for a column of %d", source.bytes, stats.Columns[1].Bytes)
	}
	f, source = openBytes(t, content)
	check(t, f.Pick(&Schema{m.schema.Columns[3:4]}, []int64{20_000}, ignore))
	if source.reads != 2 || source.bytes > 8<<10 {
		t.Errorf("%d reads of %d bytes for one value", source.reads, source.bytes)
	}

	source.err = os.ErrNotExist
	if err := f.Scan(m.schema, ignore); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
	source.err = nil
	content[500]++
	if f.Scan(m.schema, ignore) == nil {
		t.Error("a changed byte went unnoticed")
	}
}

func TestBounds(t *testing.T) {
	doubles, blobs := &connect.Schema{Type: connect.TypeFloat64}, &connect.Schema{Type: connect.TypeBytes}
	cents := func(n int64) any { return connect.Decimal{Unscaled: big.NewInt(n), Scale: 2} }
	const none = "none"
	long := strings.Repeat
	for _, c := range []struct {
		of           *connect.Schema
		values       []any
		lower, upper string
		nulls, nans  int64
	}{
		{int32s, []any{int32(1), nil, int32(-1)}, "\xff\xff\xff\xff", "\x01\x00\x00\x00", 1, 0},
		{doubles, []any{math.NaN(), 0.0}, long("\x00", 7) + "\x80", long("\x00", 8), 0, 1},
		{doubles, []any{math.NaN(), nil}, none, none, 1, 1},
		{debezium.DecimalSchema(9, 2), []any{cents(128), cents(-128)}, "\x80", "\x00\x80", 0, 0},
		{debezium.DecimalSchema(30, 2), []any{cents(0), cents(-129), cents(-1)}, "\xff\x7f", "\x00", 0, 0},
		{texts, []any{""}, "", "", 0, 0},
		{texts, []any{long("😀", 30)}, long("😀", 16), long("😀", 15) + "😁", 0, 0},
		{texts, []any{"a", long("\U0010ffff", 17)}, "a", none, 0, 0},
		{blobs, []any{[]byte("a" + long("\xff", 99))}, "a" + long("\xff", 15), "b", 0, 0},
	} {
		var records []*connect.Record
		for _, value := range c.values {
			records = append(records, structRecord(member{"f", c.of, value}))
		}
		is := func(bound []byte, want string) bool {
			return bound == nil && want == none || bound != nil && string(bound) == want
		}
		for _, o := range []WriterOptions{{}, {PageBytes: 1, RowGroupBytes: 1}} {
			_, stats := writeRecords(t, NewMapper(Options{}), o, records)
			if got := stats.Columns[0]; !is(got.Lower, c.lower) || !is(got.Upper, c.upper) || got.Nulls != c.nulls || got.NaNs != c.nans {
				t.Errorf("%v: got %+v", c.values, got)
			}
		}
	}
}

func TestBufferedIsTheMemoryOfOpenFiles(t *testing.T) {
	heap := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	m, records := NewMapper(Options{}), orders(50_000, true)
	s := evolve(t, m, records...)
	for _, files := range []int{1, 100, 1000} {
		before, buffered := heap(), 0
		var writers []*Writer
		for part := range slices.Chunk(records, len(records)/files) {
			w, err := NewWriter(io.Discard, s, WriterOptions{})
			check(t, err)
			for _, r := range part {
				row, err := m.Map(nil, r)
				check(t, cmp.Or(err, w.Write(row)))
			}
			writers = append(writers, w)
			buffered += w.Buffered()
		}
		if used := heap() - before; used > buffered*5/4 || buffered > 200*len(records) {
			t.Errorf("%d files use %d bytes, and report %d", files, used, buffered)
		}
		runtime.KeepAlive(writers)
	}
}
