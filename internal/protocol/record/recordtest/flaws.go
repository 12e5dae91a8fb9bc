package recordtest

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zlib"
	"github.com/pierrec/lz4/v4"
)

// Outcome is what a broker must do with a batch.
type Outcome int

const (
	Kept      Outcome = iota // the records keep their bytes, and at most the header changes
	Rewritten                // the same records are encoded again
	Refused
)

// Flaw is a mistake or an unusual choice of a producer.
type Flaw struct {
	Name    string
	Outcome Outcome
	Apply   func(*Draft) // to a draft from Random
}

// Flaws returns the flaws that a batch with a codec can have.
func Flaws(codec int) []Flaw {
	return slices.Concat(contentFlaws, [][]Flaw{nil, gzipFlaws, snappyFlaws, lz4Flaws, zstdFlaws}[codec])
}

const day = 24 * 3_600_000

var contentFlaws = []Flaw{
	{"no flaw", Kept, func(*Draft) {}},
	{"largest time -1", Kept, func(d *Draft) { d.Header.MaxTimestamp = -1 }},
	{"largest time 0", Kept, func(d *Draft) { d.Header.MaxTimestamp = 0 }},
	{"largest time too high", Kept, func(d *Draft) { d.Header.MaxTimestamp += 30 * day }},
	{"largest time of the first record", Kept, func(d *Draft) { d.Header.MaxTimestamp = d.Header.FirstTimestamp }},
	{"largest time of an old last record", Kept, func(d *Draft) {
		d.Records[len(d.Records)-1].TimestampDelta64 = -8 * day
		d.Header.MaxTimestamp = d.Header.FirstTimestamp - 8*day
	}},
	{"a record from 1969", Kept, func(d *Draft) { d.Records[1].TimestampDelta64 = -day - d.Header.FirstTimestamp }},
	{"a record without a time", Kept, func(d *Draft) { d.Records[1].TimestampDelta64 = -1 - d.Header.FirstTimestamp }},
	{"a record weeks ahead", Refused, func(d *Draft) { d.Records[1].TimestampDelta64 = 30 * day }},
	{"LogAppendTime bit", Kept, func(d *Draft) { d.Header.Attributes |= 0x08 }},
	{"delete horizon bit", Kept, func(d *Draft) { d.Header.Attributes |= 0x40 }},
	{"zeros after the batch", Kept, func(d *Draft) { d.padding = make([]byte, 3) }},
	{"deltas 0, 0, 0", Rewritten, deltas(func(int32) int32 { return 0 })},
	{"deltas 1, 2, 3", Rewritten, deltas(func(i int32) int32 { return i + 1 })},
	{"deltas 0, 1000, 2", Rewritten, func(d *Draft) { d.Records[1].OffsetDelta = 1000 }},
	{"count too low", Refused, miscount(-1)},
	{"count too high", Refused, miscount(1)},
	{"last offset too high", Refused, func(d *Draft) { d.Header.LastOffsetDelta++ }},
	{"header count -1", Refused, headers(1)},
	{"null header key", Refused, headers(2, 1, 1)},
	{"padded header count", Rewritten, headers(0x80, 0x80, 0x80, 0x80, 0x80, 0)},
	{"null with the length -2", Rewritten, func(d *Draft) {
		d.Records[0].Value = nil
		d.first = func(body []byte) []byte { return append(body[:len(body)-2], 3, 0) }
	}},
	{"no payload", Refused, encoded(func([]byte) []byte { return nil })},
	{"cut in half", Refused, edited(func(b []byte) []byte { return b[:len(b)/2] })},
	{"last byte missing", Refused, edited(func(b []byte) []byte { return b[:len(b)-1] })},
}

var (
	notCompressed = Flaw{"not compressed", Refused, encoded(bytes.Clone)}
	trailingZeros = Flaw{"zeros after the stream", Rewritten, edited(func(b []byte) []byte { return append(b, 0, 0, 0) })}
	skippable     = Flaw{"skippable frame", Rewritten, edited(func(b []byte) []byte {
		return append([]byte("\x50\x2a\x4d\x18\x01\x00\x00\x00x"), b...)
	})}
	twoStreams = Flaw{"two streams", Rewritten, func(d *Draft) {
		one := d.Compress
		d.Compress = func(p []byte) []byte { return append(one(p[:len(p)/2]), one(p[len(p)/2:])...) }
	}}
)

var gzipFlaws = []Flaw{notCompressed, trailingZeros, twoStreams,
	{"zlib", Rewritten, encoded(func(p []byte) []byte { return written(p, zlib.NewWriter) })},
	{"wrong checksum", Refused, flipped(-8, 1)},
	{"wrong size", Refused, flipped(-4, 1)},
	{"reserved flag", Rewritten, flipped(3, 0x80)},
	{"long file name", Rewritten, edited(func(b []byte) []byte {
		b[3] |= 0x08
		return slices.Concat(b[:10], bytes.Repeat([]byte("n"), 600), []byte{0}, b[10:])
	})},
}

var snappyFlaws = []Flaw{notCompressed, trailingZeros, twoStreams,
	{"one bare block", Kept, encoded(func(p []byte) []byte { return s2.EncodeSnappy(nil, p) })},
	{"stream format", Rewritten, encoded(func(p []byte) []byte { return written(p, snappy.NewBufferedWriter) })},
	{"version 0", Rewritten, flipped(11, 1)},
	{"S2 block", Rewritten, func(d *Draft) {
		d.Records[1].Value = make([]byte, 1000) // S2 encodes a long match as a repeat
		//lint:ignore SA1019 The flaw is that the data is S2.
		d.Compress = func(p []byte) []byte { return s2.Encode(nil, p) }
	}},
}

var lz4Flaws = []Flaw{notCompressed, trailingZeros, twoStreams, skippable,
	{"all options", Kept, encoded(func(p []byte) []byte {
		return lz4With(p, lz4.BlockChecksumOption(true), lz4.SizeOption(uint64(len(p))), lz4.BlockSizeOption(lz4.Block4Mb))
	})},
	{"content checksum", Kept, encoded(func(p []byte) []byte { return lz4With(p) })},
	{"wrong content checksum", Rewritten, func(d *Draft) {
		d.Compress = func(p []byte) []byte { return lz4With(p) }
		flipped(-1, 1)(d)
	}},
	{"legacy frame", Rewritten, encoded(func(p []byte) []byte { return lz4With(p, lz4.LegacyOption(true)) })},
	{"wrong header checksum", Refused, flipped(6, 1)},
	{"no end mark", Refused, edited(func(b []byte) []byte { return b[:len(b)-4] })},
	{"no frame", Refused, edited(func(b []byte) []byte { return b[11 : len(b)-4] })},
	// The last block repeats a zero of the block before it 15 times, and ends with 5 literals.
	{"linked blocks", Rewritten, lz4Ending("\x40\x40\xc0", 20, "\x0b\x01\x00\x50\x00\x00\x00\x00\x00")},
	// The last block has a zero, repeats it 18 times, and ends with only one literal.
	{"short end of a block", Rewritten, lz4Ending("\x60\x40\x82", 20, "\x1e\x00\x01\x00\x10\x00")},
}

var zstdFlaws = []Flaw{notCompressed, trailingZeros, twoStreams, skippable,
	{"window of 128 MiB", Kept, zstdWindow(27)},
	{"window of 256 MiB", Rewritten, zstdWindow(28)},
}

func deltas(delta func(int32) int32) func(*Draft) {
	return func(d *Draft) {
		for i := range d.Records {
			d.Records[i].OffsetDelta = delta(int32(i))
		}
	}
}

func miscount(by int32) func(*Draft) {
	return func(d *Draft) {
		d.Header.NumRecords += by
		d.Header.LastOffsetDelta += by
	}
}

// headers replaces the header count of the first record, which has no headers.
func headers(encoding ...byte) func(*Draft) {
	return func(d *Draft) {
		d.first = func(body []byte) []byte { return append(body[:len(body)-1], encoding...) }
	}
}

func encoded(compress func(payload []byte) []byte) func(*Draft) {
	return func(d *Draft) { d.Compress = compress }
}

func edited(edit func(compressed []byte) []byte) func(*Draft) {
	return func(d *Draft) {
		compress := d.Compress
		d.Compress = func(payload []byte) []byte { return edit(compress(payload)) }
	}
}

// flipped inverts bits in a byte of the compressed records. A negative position counts from the end.
func flipped(position int, bits byte) func(*Draft) {
	return edited(func(b []byte) []byte {
		b[(position%len(b)+len(b))%len(b)] ^= bits
		return b
	})
}

// Flip inverts bits in a byte of the compressed records. The position wraps around.
func (d *Draft) Flip(position int, bits byte) { flipped(position, bits)(d) }

// lz4Ending gives a frame another descriptor, and a last block that decodes to some zeros.
func lz4Ending(descriptor string, zeros int, block string) func(*Draft) {
	return func(d *Draft) {
		last := &d.Records[len(d.Records)-1]
		last.Value, last.Headers = make([]byte, 2*zeros), nil
		d.Compress = func(p []byte) []byte {
			frame := plainLZ4(p[:len(p)-zeros])
			copy(frame[4:], descriptor)
			frame = binary.LittleEndian.AppendUint32(frame[:len(frame)-4], uint32(len(block)))
			return append(append(frame, block...), 0, 0, 0, 0)
		}
	}
}

// zstdWindow writes a frame of uncompressed blocks that states a window and no size, as Java does at high levels.
func zstdWindow(log byte) func(*Draft) {
	return encoded(func(p []byte) []byte {
		frame := []byte{0x28, 0xb5, 0x2f, 0xfd, 0, (log - 10) << 3}
		for block := range slices.Chunk(p, 4096) {
			frame = binary.LittleEndian.AppendUint16(frame, uint16(len(block)<<3))
			frame = append(append(frame, 0), block...)
		}
		return append(frame, 1, 0, 0)
	})
}
