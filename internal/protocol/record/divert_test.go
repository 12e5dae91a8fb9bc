package record

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// divertLimits returns limits whose Check function refuses every record with a non-empty value.
func divertLimits() *Limits {
	return &Limits{MaxBytes: 1 << 20, SegmentBytes: 1 << 20, BeforeMaxMs: 1000, AfterMaxMs: 1000, Compression: KeepCodec,
		Check: func(_, value []byte) (string, bool) { return string(value), false }}
}

func TestDivertKeepsOffsetsAndTimestamps(t *testing.T) {
	for _, codec := range []Codec{Uncompressed, Gzip, Snappy, LZ4, Zstd} {
		options := DefaultBatchOptions()
		options.Codec = codec
		b := NewBuilder(options)
		for i, value := range []string{"a", "", "bb", "", "c"} {
			b.Add(100+int64(i), []byte{'0' + byte(i)}, []byte(value), Header{Key: "h"})
		}
		got := ""
		result := Divert(b.Build(), divertLimits(), nil, 100, func(_ Record, reason string) bool {
			got += reason + " "
			return true
		})
		if result.Code != kafka.None {
			t.Fatal(result.Message)
		}
		err := result.Batch.Records(DecompressionFor(0, nil), func(r Record) error {
			got += fmt.Sprintf("%d@%d:%s/%d ", r.Offset, r.Timestamp, r.Key, len(r.Headers()))
			return nil
		})
		intact := result.Batch.CRC() == result.Batch.ComputeCRC()
		got += fmt.Sprint(result.Batch.LastOffset(), result.MaxTimestamp, intact)
		if want := "a bb c 1@101:1/1 3@103:3/1 4 103 true"; err != nil || got != want || result.Batch.Codec() != codec {
			t.Errorf("%v: got %q, %v; want %q", codec, got, err, want)
		}
	}
}

func TestEachDivertedRecordIsCountedOnce(t *testing.T) {
	const invalid = 2*maxRecordErrors + 1
	b, limits, counted := NewBuilder(DefaultBatchOptions()), divertLimits(), 0
	limits.Refused = func() { counted++ }
	for range invalid {
		b.Add(100, nil, []byte("x"))
		b.Add(100, []byte("valid"), nil)
	}
	batch := b.Build()
	sent := string(batch)
	if code := Validate(batch, limits, nil, 100).Code; code != kafka.InvalidRecord {
		t.Fatal(code)
	}
	result := Divert(batch, limits, nil, 100, func(Record, string) bool { return true })
	if result.Code != kafka.None || result.Batch.Count() != invalid || counted != invalid {
		t.Errorf("counted %d of %d invalid records; %v", counted, invalid, result.Code)
	}
	if string(batch) != sent {
		t.Error("Divert has changed the request")
	}
}

func TestCopyingARecordDoesNotDecodeItsHeaders(t *testing.T) {
	b := NewBuilder(DefaultBatchOptions())
	b.Add(100, nil, nil, make([]Header, 400_000)...)
	batch, copied := b.Build(), NewBuilder(DefaultBatchOptions())
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	err := batch.Records(Decompression{}, func(r Record) error { copied.AddRecord(r); return nil })
	runtime.ReadMemStats(&after)
	if n := after.TotalAlloc - before.TotalAlloc; err != nil || n > 10*uint64(len(batch)) {
		t.Errorf("copying a batch of %d bytes allocated %d bytes; error: %v", len(batch), n, err)
	}
	if string(copied.Build()) != string(batch) {
		t.Error("the copy differs")
	}
}
