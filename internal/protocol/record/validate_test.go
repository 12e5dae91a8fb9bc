package record

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record/recordtest"
)

func TestValidBatchIsNotChanged(t *testing.T) {
	for _, codec := range codecs {
		b := kmsgBatch(codec, 10, 50, nil)
		before := bytes.Clone(b)
		result := Validate(b, permissiveLimits(), nil, now)
		if result.Code != kafka.None || result.MaxTimestamp != now+9 || !bytes.Equal(result.Batch, before) ||
			&result.Batch[0] != &b[0] {
			t.Fatalf("%s: %v %s", codec.testName(), result.Code, result.Message)
		}
	}
}

func TestValidate(t *testing.T) {
	type change = func(*kmsg.RecordBatch, []kmsg.Record)
	producer := func(id int64, sequence int32) change {
		return func(b *kmsg.RecordBatch, _ []kmsg.Record) {
			b.ProducerID, b.ProducerEpoch, b.FirstSequence = id, 0, sequence
		}
	}
	tests := []struct {
		name   string
		change change
		limits func(*Limits)
		after  func(Batch) Batch
		want   kafka.ErrorCode
		errors []int32
	}{
		{name: "base offset not 0", change: func(b *kmsg.RecordBatch, _ []kmsg.Record) { b.FirstOffset = 1 }, want: kafka.InvalidRecord},
		{name: "format v1", after: func(b Batch) Batch { b[offsetMagic] = 1; return b }, want: kafka.InvalidRecord},
		{name: "larger than max.message.bytes", limits: func(l *Limits) { l.MaxBytes = 100 }, want: kafka.MessageTooLarge},
		{name: "larger than segment.bytes", limits: func(l *Limits) { l.SegmentBytes = 100 }, want: kafka.RecordListTooLarge},
		{name: "checksum", after: func(b Batch) Batch { b[len(b)-1]++; return b }, want: kafka.CorruptMessage},
		{name: "truncated", after: func(b Batch) Batch { return b[:len(b)-1] }, want: kafka.CorruptMessage},
		{name: "empty", after: func(Batch) Batch { return nil }, want: kafka.CorruptMessage},
		{name: "zero records", change: func(b *kmsg.RecordBatch, _ []kmsg.Record) { b.NumRecords, b.LastOffsetDelta = 0, -1 }, want: kafka.InvalidRecord},
		{name: "count and last offset disagree", change: func(b *kmsg.RecordBatch, _ []kmsg.Record) { b.LastOffsetDelta++ }, want: kafka.InvalidRecord},
		{name: "control", change: func(b *kmsg.RecordBatch, _ []kmsg.Record) { b.Attributes |= attributeControl }, want: kafka.InvalidRecord},
		{name: "delete horizon", change: func(b *kmsg.RecordBatch, _ []kmsg.Record) { b.Attributes |= attributeDeleteHorizon }},
		{name: "idempotent without sequence", change: producer(5, -1), want: kafka.InvalidRecord},
		{name: "idempotent", change: producer(5, 0)},
		{name: "codec 5", after: func(b Batch) Batch { b.setAttributes(5); b.UpdateCRC(); return b }, want: kafka.InvalidRecord},
		{name: "fewer records than counted", change: func(b *kmsg.RecordBatch, _ []kmsg.Record) { b.NumRecords++; b.LastOffsetDelta++ }, want: kafka.InvalidRecord},
		{name: "more records than counted", change: func(b *kmsg.RecordBatch, _ []kmsg.Record) { b.NumRecords--; b.LastOffsetDelta-- }, want: kafka.InvalidRecord},
		{name: "log append time bit", change: func(b *kmsg.RecordBatch, _ []kmsg.Record) { b.Attributes |= attributeLogAppendTime }},
		{name: "log append time bit on a log append time topic", change: func(b *kmsg.RecordBatch, _ []kmsg.Record) { b.Attributes |= attributeLogAppendTime },
			limits: func(l *Limits) { l.LogAppendTime = true }, want: kafka.InvalidTimestamp},
		{name: "from the future", change: func(_ *kmsg.RecordBatch, r []kmsg.Record) { r[2].TimestampDelta64 = 3_600_001 }, want: kafka.InvalidTimestamp, errors: []int32{2}},
		{name: "from the future, log append time", change: func(_ *kmsg.RecordBatch, r []kmsg.Record) { r[2].TimestampDelta64 = 3_600_001 },
			limits: func(l *Limits) { l.LogAppendTime = true }},
		{name: "too old", change: func(_ *kmsg.RecordBatch, r []kmsg.Record) { r[1].TimestampDelta64 = -101 },
			limits: func(l *Limits) { l.BeforeMaxMs = 100 }, want: kafka.InvalidTimestamp, errors: []int32{1}},
		{name: "no timestamps", change: func(b *kmsg.RecordBatch, r []kmsg.Record) {
			b.FirstTimestamp, b.MaxTimestamp = -1, -1
			for i := range r {
				r[i].TimestampDelta64 = 0
			}
		}, limits: func(l *Limits) { l.BeforeMaxMs = 100 }},
		{name: "keyless", change: func(_ *kmsg.RecordBatch, r []kmsg.Record) { r[0].Key, r[2].Key = nil, nil }},
		{name: "keyless in a compacted topic", change: func(_ *kmsg.RecordBatch, r []kmsg.Record) { r[0].Key, r[2].Key = nil, nil },
			limits: func(l *Limits) { l.Compacted = true }, want: kafka.InvalidRecord, errors: []int32{0, 2}},
		{name: "empty key in a compacted topic", change: func(_ *kmsg.RecordBatch, r []kmsg.Record) { r[0].Key = []byte{} },
			limits: func(l *Limits) { l.Compacted = true }},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			b, limits := kmsgBatch(Uncompressed, 3, 200, test.change), permissiveLimits()
			if test.limits != nil {
				test.limits(limits)
			}
			if test.after != nil {
				b = test.after(b)
			}
			before := bytes.Clone(b)
			result := Validate(b, limits, nil, now)
			var indexes []int32
			for _, e := range result.RecordErrors {
				indexes = append(indexes, e.Index)
			}
			if result.Code != test.want || fmt.Sprint(indexes) != fmt.Sprint(test.errors) {
				t.Fatalf("%v %v %q, want %v %v", result.Code, indexes, result.Message, test.want, test.errors)
			}
			if test.want != kafka.None && (!bytes.Equal(b, before) || result.Message == "" || result.Batch != nil) {
				t.Fatalf("a rejected batch was changed, or the result has no message: %+v", result)
			}
		})
	}
}

func TestCompactedTopicsRequireKeysInCompressedBatches(t *testing.T) {
	limits := permissiveLimits()
	limits.Compacted = true
	for _, codec := range codecs {
		keyless := func(_ *kmsg.RecordBatch, r []kmsg.Record) { r[1].Key = nil }
		if result := Validate(kmsgBatch(codec, 3, 20, keyless), limits, nil, now); result.Code != kafka.InvalidRecord ||
			len(result.RecordErrors) != 1 || result.RecordErrors[0].Index != 1 {
			t.Errorf("%s: %+v", codec.testName(), result)
		}
		if result := Validate(kmsgBatch(codec, 3, 20, nil), limits, nil, now); result.Code != kafka.None {
			t.Errorf("%s with keys: %+v", codec.testName(), result)
		}
	}
}

func TestRecompression(t *testing.T) {
	for _, from := range codecs {
		for _, to := range codecs {
			limits := permissiveLimits()
			limits.Compression = to
			b := kmsgBatch(from, 30, 100, func(b *kmsg.RecordBatch, _ []kmsg.Record) {
				b.ProducerID, b.ProducerEpoch, b.FirstSequence, b.Attributes = 7, 2, 4, b.Attributes|attributeTransactional
			})
			want := readRecords(t, b)
			result := Validate(b, limits, nil, now)
			got := result.Batch
			if result.Code != kafka.None || got.Codec() != to || got.CRC() != got.ComputeCRC() || got.Size() != int64(len(got)) ||
				got.Producer() != b.Producer() || got.BaseSequence() != 4 || !got.Transactional() {
				t.Fatalf("%s to %s: %+v", from.testName(), to.testName(), result)
			}
			if fmt.Sprint(readRecords(t, got)) != fmt.Sprint(want) {
				t.Fatalf("%s to %s: records changed", from.testName(), to.testName())
			}
		}
	}
}

func TestRecordsWithoutOffsetsAreRenumbered(t *testing.T) {
	unnumbered := func(_ *kmsg.RecordBatch, r []kmsg.Record) {
		for i := range r {
			r[i].OffsetDelta = 0
		}
	}
	for _, to := range []Codec{KeepCodec, Uncompressed, Zstd} {
		limits := permissiveLimits()
		limits.Compression = to
		result := Validate(kmsgBatch(Uncompressed, 4, 20, unnumbered), limits, nil, now)
		want := readRecords(t, kmsgBatch(Uncompressed, 4, 20, nil))
		if result.Code != kafka.None || fmt.Sprint(readRecords(t, result.Batch)) != fmt.Sprint(want) {
			t.Fatalf("to %d: %+v", to, result)
		}
	}
}

func TestWrongMaxTimestampIsCorrected(t *testing.T) {
	for _, lie := range []int64{-1, now, now + 1_000_000} {
		b := kmsgBatch(Uncompressed, 4, 20, func(b *kmsg.RecordBatch, _ []kmsg.Record) { b.MaxTimestamp = lie })
		result := Validate(b, permissiveLimits(), nil, now)
		if result.MaxTimestamp != now+3 || result.Batch.MaxTimestamp() != now+3 || result.Batch.CRC() != result.Batch.ComputeCRC() {
			t.Fatalf("%+v", result)
		}
	}
}

func TestRecordErrorsOfCompressedBatches(t *testing.T) {
	for _, codec := range codecs {
		future := func(b *kmsg.RecordBatch, r []kmsg.Record) {
			b.MaxTimestamp, r[2].TimestampDelta64 = now+4_000_000, 4_000_000
		}
		result := Validate(kmsgBatch(codec, 3, 20, future), permissiveLimits(), nil, now)
		want := RecordError{2, "Timestamp 1700004000000 of message with offset 2 is out of range. The timestamp should be within [0, 1700003600000]"}
		if result.Code != kafka.InvalidTimestamp || len(result.RecordErrors) != 1 || result.RecordErrors[0] != want {
			t.Errorf("%s: %+v", codec.testName(), result)
		}
		// Here, only the largest timestamp in the header is wrong. Validate corrects it.
		b := kmsgBatch(codec, 3, 20, func(b *kmsg.RecordBatch, _ []kmsg.Record) { b.MaxTimestamp = now + 4_000_000 })
		if result := Validate(b, permissiveLimits(), nil, now); result.Code != kafka.None || result.Batch.MaxTimestamp() != now+2 {
			t.Errorf("%s: %+v", codec.testName(), result)
		}
	}
}

// As in Kafka, the limit on a record's decompressed size does not apply to uncompressed batches.
func TestMaxDecompressedMessageBytes(t *testing.T) {
	limits := permissiveLimits()
	limits.MaxRecordBytes = 100
	for _, codec := range codecs {
		want := kafka.InvalidRecord
		if codec == Uncompressed {
			want = kafka.None
		}
		if result := Validate(kmsgBatch(codec, 3, 200, nil), limits, nil, now); result.Code != want {
			t.Errorf("%s: %+v", codec.testName(), result)
		}
		if result := Validate(kmsgBatch(codec, 30, 20, nil), limits, nil, now); result.Code != kafka.None {
			t.Errorf("%s with small records: %+v", codec.testName(), result)
		}
	}
}

func TestSequencesWrapToZero(t *testing.T) {
	if got := AddSequence(1<<31-1, 1); got != 0 {
		t.Fatalf("largest + 1 = %d", got)
	}
}

func TestValidatingUncompressedBatchDoesNotAllocate(t *testing.T) {
	b, limits := kmsgBatch(Uncompressed, 100, 100, nil), permissiveLimits()
	if allocations := testing.AllocsPerRun(100, func() { Validate(b, limits, nil, now) }); allocations != 0 {
		t.Fatalf("%v allocations", allocations)
	}
}

func FuzzValidate(f *testing.F) {
	for _, codec := range codecs {
		f.Add([]byte(kmsgBatch(codec, 3, 20, nil)), byte(codec), true)
		for _, flaw := range recordtest.Flaws(int(codec)) {
			draft := recordtest.New(int(codec), now, now+2, now+1)
			flaw.Apply(draft)
			f.Add(draft.Bytes(), byte(0), false)
		}
	}
	f.Fuzz(func(t *testing.T, data []byte, to byte, compacted bool) {
		b := Batch(bytes.Clone(data))
		if len(b) >= HeaderSize { // correct the length and CRC, so that the fuzzer reaches the other checks
			binary.BigEndian.PutUint32(b[offsetLength:], uint32(len(b)-LengthOverhead))
			b.UpdateCRC()
		}
		limits := permissiveLimits()
		limits.Compression, limits.Compacted = Codec(to%6)-1, compacted
		result := Validate(b, limits, nil, now)
		if result.Code != kafka.None {
			return
		}
		got := result.Batch
		if got.Size() != int64(len(got)) || got.CRC() != got.ComputeCRC() || got.MaxTimestamp() != result.MaxTimestamp {
			t.Fatal("accepted an invalid batch")
		}
		checkStorable(t, got)
	})
}

func FuzzSplit(f *testing.F) {
	f.Add(append(append([]byte{}, kmsgBatch(LZ4, 2, 5, nil)...), kmsgBatch(Gzip, 2, 5, nil)...))
	f.Fuzz(func(t *testing.T, data []byte) {
		total := 0
		err := Split(data, func(b Batch) error {
			total += len(b)
			_ = b.Records(Decompression{MaxBytes: 1 << 16}, func(r Record) error { r.Headers(); return nil })
			return nil
		})
		if total > len(data) || err == nil && total != len(data) {
			t.Fatalf("split %d of %d bytes: %v", total, len(data), err)
		}
	})
}

func BenchmarkValidate(b *testing.B) {
	for _, codec := range codecs {
		for _, size := range []int{10, 100, 1000} {
			b.Run(fmt.Sprintf("%s/100x%dB", codec.testName(), size), func(b *testing.B) {
				batch, limits := kmsgBatch(codec, 100, size, nil), permissiveLimits()
				b.SetBytes(int64(len(batch)))
				b.ReportAllocs()
				for b.Loop() {
					if result := Validate(batch, limits, nil, now); result.Code != kafka.None {
						b.Fatal(result.Message)
					}
				}
				b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/100, "ns/record")
			})
		}
	}
}

// TestTopicsCanCheckRecords uses a Limits.Check function that rejects the value "bad", and is undecided about "new".
func TestTopicsCanCheckRecords(t *testing.T) {
	limits := permissiveLimits()
	limits.Check = func(_, value []byte) (string, bool) {
		if string(value) == "bad" {
			return "it is bad", false
		}
		return "", string(value) == "new"
	}
	for _, codec := range []Codec{Uncompressed, Zstd} {
		for _, c := range []struct {
			values    []string
			invalid   int
			undecided bool
		}{{[]string{"good"}, 0, false}, {[]string{"good", "new"}, 0, true}, {[]string{"bad", "new", "bad"}, 2, false}} {
			b := NewBuilder(BatchOptions{Codec: codec, Producer: kafka.NoProducer})
			for _, value := range c.values {
				b.Add(now, nil, []byte(value))
			}
			got := Validate(b.Build(), limits, nil, now)
			if len(got.RecordErrors) != c.invalid || (got.Code == kafka.InvalidRecord) != (c.invalid > 0) || got.Undecided != c.undecided {
				t.Errorf("%v with codec %d: %+v", c.values, codec, got)
			}
		}
	}
}
