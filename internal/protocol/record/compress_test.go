package record

import (
	"sync"
	"testing"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

var compressing = []Codec{Gzip, Snappy, LZ4, Zstd}

// zeros returns a compressed batch with one record, whose value is all zeros and has the given size.
func zeros(codec Codec, size int) Batch {
	options := DefaultBatchOptions()
	options.Codec = codec
	b := NewBuilder(options)
	b.Add(1, nil, make([]byte, size))
	return b.Build()
}

// TestHighlyCompressedBatchesAreRead reads batches that are too large for the initial decompression buffer.
func TestHighlyCompressedBatchesAreRead(t *testing.T) {
	gate := memory.NewGate(128 << 20)
	for _, codec := range compressing {
		for _, size := range []int{1000, 3 << 20, 28 << 20} {
			found := 0
			err := zeros(codec, size).Records(DecompressionFor(1<<20, gate), func(r Record) error {
				found = len(r.Value)
				return nil
			})
			if err != nil || found != size {
				t.Errorf("codec %d, %d bytes: found %d bytes: %v", codec, size, found, err)
			}
		}
	}
	if gate.Used() != 0 {
		t.Errorf("%d bytes are still in use", gate.Used())
	}
}

// TestDecompressionHasLimit checks that a batch is not decompressed if it needs more memory than the gate allows
// for one batch.
func TestDecompressionHasLimit(t *testing.T) {
	gate := memory.NewGate(16 << 20)
	limits := permissiveLimits()
	limits.MaxBytes, limits.Compression = 1<<31-1, Uncompressed
	for _, codec := range compressing {
		if got := Validate(zeros(codec, 9<<20), limits, gate, 1); got.Code != kafka.InvalidRecord {
			t.Errorf("codec %d: %v %s", codec, got.Code, got.Message)
		}
	}
	if gate.Used() != 0 {
		t.Errorf("%d bytes are still in use", gate.Used())
	}
}

// An encoder for a high level of zstd takes about 40 MB, so a small node can afford only one.
func TestLargeEncodersTakeTurns(t *testing.T) {
	gate := memory.NewGate(16 << 20)
	limits := permissiveLimits()
	limits.MaxBytes, limits.Compression, limits.Levels.Zstd = 1<<20, Zstd, 19
	writers := &zstdWriters[zstdSpeed(19)]
	writers.idle = nil
	var all sync.WaitGroup
	for _, codec := range []Codec{Uncompressed, LZ4, Uncompressed, LZ4, Uncompressed, LZ4} {
		all.Go(func() {
			if got := Validate(zeros(codec, 500_000), limits, gate, 1); got.Code != kafka.None || got.Batch.Codec() != Zstd {
				t.Errorf("codec %d: %v %s", codec, got.Code, got.Message)
			}
		})
	}
	all.Wait()
	if len(writers.idle) != 1 || gate.Used() != 0 {
		t.Errorf("there are %d encoders, and %d bytes are still in use", len(writers.idle), gate.Used())
	}
}
