package record

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record/recordtest"
)

func TestFlawedBatches(t *testing.T) {
	for codec, name := range recordtest.Codecs {
		for _, flaw := range recordtest.Flaws(codec) {
			t.Run(name+"/"+flaw.Name, func(t *testing.T) {
				for seed := range uint64(5) {
					draft := recordtest.Random(rand.New(rand.NewPCG(seed, 0)), codec, now)
					flaw.Apply(draft)
					checkOutcome(t, draft, flaw.Outcome)
				}
			})
		}
	}
}

func checkOutcome(t *testing.T, draft *recordtest.Draft, want recordtest.Outcome) {
	sent, gate := TrimPadding(draft.Bytes()), memory.NewGate(16<<20)
	result := Validate(bytes.Clone(sent), permissiveLimits(), gate, now)
	if gate.Used() != 0 {
		t.Fatalf("%d bytes are still in use", gate.Used())
	}
	if refused := result.Code != kafka.None; refused != (want == recordtest.Refused) {
		t.Fatalf("%v: %s", result.Code, result.Message)
	} else if refused {
		return
	}
	if kept := bytes.Equal(result.Batch[HeaderSize:], sent[HeaderSize:]); kept != (want == recordtest.Kept) {
		t.Fatalf("the records have kept their bytes: %t", kept)
	}
	var records []plainRecord
	for i, r := range draft.Records {
		timestamp := draft.Header.FirstTimestamp + r.TimestampDelta64
		records = append(records, plainRecord{int64(i), timestamp, string(r.Key), string(r.Value), fmt.Sprint(r.Headers)})
	}
	if !slices.Equal(readRecords(t, result.Batch), records) {
		t.Fatal("the records have changed")
	}
	checkStorable(t, result.Batch)
}

var clientDecompressor = kgo.DefaultDecompressor()

// checkStorable checks that an accepted batch has a true header, needs no further repair, and that a client's
// libraries decompress it to the same bytes.
func checkStorable(t *testing.T, b Batch) {
	limits := permissiveLimits()
	d := DecompressionFor(limits.MaxBytes, nil)
	count, largest := int64(0), int64(NoTimestamp)
	err := b.Scan(d, func(r Record) error {
		if r.Offset != count {
			t.Fatalf("record %d has offset %d", count, r.Offset)
		}
		r.Headers()
		count, largest = count+1, max(largest, r.Timestamp)
		return nil
	})
	if err != nil || count != int64(b.Count()) || largest != b.MaxTimestamp() {
		t.Fatalf("read %d of %d records up to time %d of %d: %v", count, b.Count(), largest, b.MaxTimestamp(), err)
	}
	if _, horizon := b.DeleteHorizon(); horizon || b.LogAppendTime() {
		t.Fatalf("the batch has the attributes %#x", b.Attributes())
	}
	if again := Validate(bytes.Clone(b), limits, nil, now); !bytes.Equal(again.Batch, b) {
		t.Fatalf("a second validation changes the batch: %v", again.Code)
	}
	payload, z, err := b.payload(d)
	defer z.release()
	if err != nil || z != nil && z.irregular {
		t.Fatalf("the batch is irregular: %v", err)
	}
	theirs, err := clientDecompressor.Decompress(b[HeaderSize:], kgo.CompressionCodecType(b.Codec()))
	if err != nil || !bytes.Equal(theirs, payload) {
		t.Fatalf("a client reads other bytes: %v", err)
	}
}

// TestLargeBatchIsReadInParts uses a gate that allows 8 MiB at once.
func TestLargeBatchIsReadInParts(t *testing.T) {
	gate := memory.NewGate(16 << 20)
	large := func(codec Codec, records int) *recordtest.Draft {
		draft, value := recordtest.New(int(codec), slices.Repeat([]int64{now}, records)...), make([]byte, 1<<20)
		for i := range draft.Records {
			draft.Records[i].Value = value
		}
		draft.Records[records-2].TimestampDelta64 = 5
		return draft
	}
	for _, codec := range compressing {
		draft, limits := large(codec, 18), permissiveLimits()
		b := Batch(draft.Bytes())
		if got := b.LargestTime(DecompressionFor(limits.MaxBytes, gate), 0); got != now+5 {
			t.Errorf("%s: the largest time is %d", codec.testName(), got)
		}
		if got := Validate(b, limits, gate, now); got.Code != kafka.None || got.Batch.MaxTimestamp() != now+5 {
			t.Errorf("%s: %v %s", codec.testName(), got.Code, got.Message)
		}
		draft.Records = draft.Records[:17]
		if got := Validate(draft.Bytes(), limits, gate, now); got.Code != kafka.InvalidRecord {
			t.Errorf("%s without its last record: %v", codec.testName(), got.Code)
		}
		limits.Compacted = true // compaction could not read it
		if got := Validate(b, limits, gate, now); got.Code != kafka.InvalidRecord {
			t.Errorf("%s in a compacted topic: %v", codec.testName(), got.Code)
		}
	}
	if err := Batch(large(LZ4, 2*maxParts).Bytes()).Scan(Decompression{MaxBytes: 2 << 20}, func(Record) error { return nil }); err != ErrTooLarge {
		t.Errorf("a batch of too many parts: %v", err)
	}
	if gate.Used() != 0 {
		t.Errorf("%d bytes are still in use", gate.Used())
	}
}

// TestOrdinaryBatchDoesNotWaitForLargeOnes would hang if validation needed what a decompression bomb can hold.
func TestOrdinaryBatchDoesNotWaitForLargeOnes(t *testing.T) {
	readingParts.Lock()
	defer readingParts.Unlock()
	for _, size := range []int64{32 << 20, 2 << 30} {
		gate := memory.NewGate(size)
		bomb := int64(DecompressionFor(1<<20, gate).MaxBytes)
		for range gate.Max() / bomb {
			gate.Acquire(bomb)
		}
		for _, codec := range compressing {
			if got := Validate(jsonBatch(codec, 2000), permissiveLimits(), gate, now); got.Code != kafka.None {
				t.Errorf("%s: %s", codec.testName(), got.Message)
			}
		}
	}
}

const jsonBytes = 250

func jsonBatch(codec Codec, records int) Batch {
	draft, rng := recordtest.New(int(codec), slices.Repeat([]int64{now}, records)...), rand.New(rand.NewPCG(1, 0))
	for i := range draft.Records {
		draft.Records[i].Value = recordtest.JSON(rng, jsonBytes)
	}
	return draft.Bytes()
}

func TestValidationDoesNotAllocateForEachRecord(t *testing.T) {
	const records = 2000
	for _, codec := range compressing {
		b, limits := jsonBatch(codec, records), permissiveLimits()
		if allocations := testing.AllocsPerRun(10, func() { Validate(b, limits, nil, now) }); allocations > records/10 {
			t.Errorf("%s: %v allocations", codec.testName(), allocations)
		}
	}
}

func TestXXHashInPieces(t *testing.T) {
	text := []byte("Nobody inspects the spammish repetition")
	for size := 1; size <= len(text); size++ {
		var h xxhash32
		for piece := range slices.Chunk(text, size) {
			h.write(piece)
		}
		if h.sum() != 0xe2293b2f {
			t.Errorf("pieces of %d bytes: %#x", size, h.sum())
		}
	}
}

func BenchmarkValidateJSON(b *testing.B) {
	const records = 240
	for _, codec := range codecs {
		b.Run(codec.testName(), func(b *testing.B) {
			batch, limits := jsonBatch(codec, records), permissiveLimits()
			b.SetBytes(records * jsonBytes)
			b.ReportAllocs()
			for b.Loop() {
				if result := Validate(batch, limits, nil, now); result.Code != kafka.None {
					b.Fatal(result.Message)
				}
			}
			b.ReportMetric(records*jsonBytes/float64(len(batch)), "ratio")
		})
	}
}
