package delay

import (
	"bytes"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// appendSized appends a batch with one record of the given size, and a time in the given header unless that is "".
func (l *leader) appendSized(size int, header string) {
	var headers []record.Header
	if header != "" {
		headers = append(headers, record.Header{Key: header, Value: strconv.AppendInt(nil, l.now()+1000, 10)})
	}
	b := record.NewBuilder(record.DefaultBatchOptions())
	b.Add(l.now(), nil, bytes.Repeat([]byte{byte(l.log.End())}, size), headers...)
	result := record.Validate(b.Build(), &record.Limits{MaxBytes: 1 << 20, SegmentBytes: 1 << 20, Timed: true,
		MaxDelayMs: math.MaxInt64, Compression: record.KeepCodec}, nil, l.now())
	if result.Code != kafka.None {
		l.t.Fatal(result.Message)
	}
	_, err := l.Append(result.Batch)
	l.check(err)
}

func (l *leader) readAll() storage.Range {
	found, err := l.log.Read(0, math.MaxInt32, l.log.End(), true)
	l.check(err)
	return found
}

func (l *leader) bytesOf(r storage.Range) []byte {
	data := make([]byte, r.Size)
	l.check(readFull(r, data, 0))
	r.Release()
	return data
}

func newSingleSegment(t *testing.T) *leader {
	l := newLeader(t, 1, 100)
	l.log.SetOptions(storage.DefaultOptions())
	return l
}

func TestVisiblePartsHaveTheRightBytesAndLeaveLargeUnchangedBatchesInTheFile(t *testing.T) {
	for seed := range uint64(200) {
		l, random, large := newSingleSegment(t), rand.New(rand.NewPCG(seed, 1)), 0
		for range 1 + random.IntN(12) {
			size, header := []int{10, 3000, minSplice}[random.IntN(3)], []string{"", "", kafka.DeliverAt, kafka.ExpiresAt}[random.IntN(4)]
			if l.appendSized(size, header); size == minSplice && header == "" {
				large += size
			}
		}
		now := l.now() + 2000*random.Int64N(2)
		var want []byte
		stored := l.bytesOf(l.readAll())
		l.check(record.Split(stored, func(b record.Batch) error {
			visible, err := record.AppendVisible(nil, b, now)
			if err == nil && record.Batch(visible).Count() > 0 {
				want = append(want, visible...)
			}
			return err
		}))
		if want == nil {
			want = placeholder(l.log.End()-1, l.epoch, now)
		}
		parts, copied, err := VisibleParts(nil, l.log, l.readAll(), now)
		l.check(err)
		var got []byte
		inFile := 0
		for _, part := range parts {
			if _, ok := part.File.(*vfs.Buffer); !ok {
				inFile += part.Size
			}
			got = append(got, l.bytesOf(part)...)
		}
		whole, err := Visible(l.log, l.readAll(), now)
		l.check(err)
		if !bytes.Equal(got, want) || !bytes.Equal(l.bytesOf(whole), want) {
			t.Fatalf("seed %d: the visible bytes differ from those of the batches, filtered one by one", seed)
		}
		if inFile < large || inFile+copied != len(stored) {
			t.Fatalf("seed %d: of %d bytes, %d were copied and %d stayed in the file; want at least %d there", seed,
				len(stored), copied, inFile, large)
		}
		l.expectClosedAfterDeletion()
	}
}

// expectClosedAfterDeletion checks that exactly one reference to the segment's file is left: the log's own.
func (l *leader) expectClosedAfterDeletion() {
	found := l.readAll()
	found.Release()
	l.check(l.log.Directory().DeleteLog(l.log))
	if found.File.Retain() {
		l.t.Fatal("a reference to the file was not released")
	}
}

func TestDamageAfterAnUnchangedPartTakesTheLogOffline(t *testing.T) {
	l := newSingleSegment(t)
	for _, header := range []string{"", kafka.ExpiresAt, "", kafka.ExpiresAt} {
		l.appendSized(minSplice, header)
	}
	found := l.readAll()
	_, err := found.File.WriteAt([]byte("damage"), int64(found.Size)-100)
	l.check(err)
	if parts, _, err := VisibleParts(nil, l.log, found, l.now()); len(parts) > 0 || err == nil || !l.log.Damaged() {
		t.Fatalf("got %d parts and the error %v; damaged: %v", len(parts), err, l.log.Damaged())
	}
	l.check(l.log.Directory().DeleteLog(l.log))
	if found.File.Retain() {
		t.Fatal("a reference to the file was not released")
	}
}
