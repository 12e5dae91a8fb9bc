package record

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math/bits"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/gregorhq/gregor/internal/base/memory"
)

// ErrTooLarge means that a batch would exceed the limit when decompressed.
var ErrTooLarge = errors.New("record: batch exceeds the limit when decompressed")

// Decompression limits the memory used to decompress batches.
type Decompression struct {
	// MaxBytes is the limit for one batch.
	MaxBytes int
	// Gate limits the total for all batches that are being decompressed at once. nil means no limit.
	Gate *memory.Gate
}

// maxDecompressed is the maximum size of a batch after decompression, regardless of its topic's configs.
const maxDecompressed = 1 << 30

// DecompressionFor returns the limits for a topic that allows batches of maxBytes. The limits are large enough for real
// data, but stop decompression bombs.
func DecompressionFor(maxBytes int, gate *memory.Gate) Decompression {
	limit := min(max(int64(maxBytes)*16, 64<<20), maxDecompressed)
	if gate != nil {
		limit = min(limit, gate.Max())
	}
	return Decompression{MaxBytes: int(limit), Gate: gate}
}

const (
	// A batch's decompressed size is not known in advance. The first attempt allows expectedRatio times the compressed
	// size, and at least minExpected. Each further attempt multiplies the limit by expectedGrowth.
	expectedRatio  = 32
	minExpected    = 1 << 20
	expectedGrowth = 8
	// A batch reserves at least recordWeight bytes from the gate for each record. Batches of tiny records need little
	// memory but a lot of CPU time. Without this minimum, the gate would admit enough of them to occupy all cores.
	recordWeight = 256
)

// decompress returns the decompressed payload of a batch, in a pooled buffer. The caller must call release when it no
// longer uses the payload.
func (d Decompression) decompress(codec Codec, src []byte, records int32) (out []byte, release func(), err error) {
	limit := min(d.MaxBytes, max(expectedRatio*len(src), minExpected))
	for {
		held := max(int64(limit), min(int64(records)*recordWeight, int64(d.MaxBytes)))
		d.Gate.Acquire(held)
		buffer := getBuffer(limit)
		out, err = decompress(codec, (*buffer)[:0], src, limit)
		if out != nil {
			*buffer = out[:0]
		}
		if err == nil {
			return out, func() { putBuffer(buffer); d.Gate.Release(held) }, nil
		}
		putBuffer(buffer)
		d.Gate.Release(held)
		if err != ErrTooLarge || limit == d.MaxBytes {
			return nil, nil, err
		}
		limit = min(d.MaxBytes, expectedGrowth*limit)
	}
}

// Buffers are reused. Those that are larger than largeBuffer have a separate pool. With a single pool, small batches
// would keep many large buffers in use.
const largeBuffer = 8 << 20

var buffers, largeBuffers = sync.Pool{New: newBuffer}, sync.Pool{New: newBuffer}

func newBuffer() any { return new([]byte) }

// getBuffer returns an empty buffer from the pool for buffers of this size. Its capacity may be smaller than size.
func getBuffer(size int) *[]byte {
	if size > largeBuffer {
		return largeBuffers.Get().(*[]byte)
	}
	return buffers.Get().(*[]byte)
}

func putBuffer(b *[]byte) {
	if cap(*b) > largeBuffer {
		largeBuffers.Put(b)
	} else {
		buffers.Put(b)
	}
}

// Decompress returns the decompressed src, or ErrTooLarge if the result exceeds limit bytes.
func Decompress(codec Codec, src []byte, limit int) ([]byte, error) {
	return decompress(codec, nil, src, limit)
}

// decompress appends the decompressed src to dst. It returns the buffer even if it fails, so that the caller can reuse
// it.
func decompress(codec Codec, dst, src []byte, limit int) ([]byte, error) {
	switch codec {
	case Gzip:
		return decompressGzip(dst, src, limit)
	case Snappy:
		return decompressSnappy(dst, src, limit)
	case LZ4:
		reader := lz4Readers.Get().(*lz4.Reader)
		defer lz4Readers.Put(reader)
		reader.Reset(bytes.NewReader(src))
		return readBounded(dst, reader, limit)
	case Zstd:
		return decompressZstd(dst, src, limit)
	}
	return dst, ErrCorrupt
}

var (
	gzipReaders sync.Pool // *gzip.Reader
	lz4Readers  = sync.Pool{New: func() any { return lz4.NewReader(nil) }}
)

func decompressGzip(dst, src []byte, limit int) ([]byte, error) {
	reader, ok := gzipReaders.Get().(*gzip.Reader)
	if !ok {
		reader = new(gzip.Reader)
	}
	defer gzipReaders.Put(reader)
	if err := reader.Reset(bytes.NewReader(src)); err != nil {
		return dst, ErrCorrupt
	}
	return readBounded(dst, reader, limit)
}

// readBounded appends the content of r to dst. It fails if the result is longer than limit bytes.
func readBounded(dst []byte, r io.Reader, limit int) ([]byte, error) {
	for {
		if len(dst) == cap(dst) {
			dst = append(dst, 0)[:len(dst)]
		}
		free := min(cap(dst)-len(dst), limit+1-len(dst))
		n, err := r.Read(dst[len(dst) : len(dst)+free])
		dst = dst[:len(dst)+n]
		switch {
		case len(dst) > limit:
			return dst, ErrTooLarge
		case err == io.EOF:
			return dst, nil
		case err != nil:
			return dst, ErrCorrupt
		}
	}
}

// The framing of snappy-java ("xerial"), which Java clients, franz-go and sarama use:
//
//	magic          82 53 4e 41 50 50 59 00
//	version        int32, 1
//	compatible     int32, 1: the lowest version that can read it
//	blocks         int32 length and a snappy block, repeated
//
// librdkafka sends a single block without framing, so readers accept both.
var xerialHeader = []byte{0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0, 0, 0, 0, 1, 0, 0, 0, 1}

const (
	xerialMagicSize = 8
	xerialBlockSize = 32 << 10 // before compression, snappy-java's default
)

func decompressSnappy(dst, src []byte, limit int) ([]byte, error) {
	if !bytes.HasPrefix(src, xerialHeader[:xerialMagicSize]) {
		return decompressSnappyBlock(dst, src, limit)
	}
	if len(src) < len(xerialHeader) {
		return dst, ErrCorrupt
	}
	for src = src[len(xerialHeader):]; len(src) > 0; {
		if len(src) < 4 {
			return dst, ErrCorrupt
		}
		size := int64(binary.BigEndian.Uint32(src))
		if size > int64(len(src)-4) {
			return dst, ErrCorrupt
		}
		var err error
		if dst, err = decompressSnappyBlock(dst, src[4:4+size], limit); err != nil {
			return dst, err
		}
		src = src[4+size:]
	}
	return dst, nil
}

func decompressSnappyBlock(dst, block []byte, limit int) ([]byte, error) {
	size, err := s2.DecodedLen(block)
	switch {
	case err != nil:
		return dst, ErrCorrupt
	case size > limit-len(dst):
		return dst, ErrTooLarge
	// Snappy blocks expand less than 64-fold, because a copy takes at least two bytes and produces at most 64. If a
	// block claims more, it is rejected before any memory is allocated.
	case size > 64*len(block):
		return dst, ErrCorrupt
	}
	start := len(dst)
	dst = grow(dst, size)
	if _, err := s2.Decode(dst[start:start+size], block); err != nil {
		return dst, ErrCorrupt
	}
	return dst[:start+size], nil
}

// grow makes space to append n more bytes to dst.
func grow(dst []byte, n int) []byte {
	if cap(dst)-len(dst) >= n {
		return dst
	}
	grown := make([]byte, len(dst), max(len(dst)+n, 2*cap(dst)))
	copy(grown, dst)
	return grown
}

// zstdReaders contains a decoder for each output limit that is a power of two, because a decoder's limit cannot change.
// Decoders are safe for concurrent use.
var zstdReaders [40]struct {
	once    sync.Once
	decoder *zstd.Decoder
}

func decompressZstd(dst, src []byte, limit int) ([]byte, error) {
	class := bits.Len(uint(limit))
	if class >= len(zstdReaders) {
		return dst, ErrTooLarge
	}
	slot := &zstdReaders[class]
	slot.once.Do(func() {
		slot.decoder, _ = zstd.NewReader(nil, zstd.WithDecoderMaxMemory(1<<class), zstd.WithDecoderLowmem(true),
			zstd.WithDecoderConcurrency(0), zstd.WithDecoderMaxWindow(zstd.MaxWindowSize))
	})
	out, err := slot.decoder.DecodeAll(src, dst)
	switch {
	case errors.Is(err, zstd.ErrDecoderSizeExceeded), errors.Is(err, zstd.ErrWindowSizeExceeded), err == nil && len(out) > limit:
		return out, ErrTooLarge
	case err != nil:
		return out, ErrCorrupt
	}
	return out, nil
}

// compress appends the compressed src to dst. Level 0 is the codec's default.
func compress(codec Codec, level int, dst, src []byte) []byte {
	switch codec {
	case Gzip:
		return compressGzip(level, dst, src)
	case Snappy:
		return compressSnappy(dst, src)
	case LZ4:
		return compressLZ4(level, dst, src)
	case Zstd:
		return zstdWriter(level).EncodeAll(src, dst)
	}
	return append(dst, src...)
}

var gzipWriters [gzip.BestCompression + 1]sync.Pool // by level; 0 is the default

func compressGzip(level int, dst, src []byte) []byte {
	if level < gzip.BestSpeed || level > gzip.BestCompression {
		level = 0
	}
	out := bytes.NewBuffer(dst)
	writer, ok := gzipWriters[level].Get().(*gzip.Writer)
	if ok {
		writer.Reset(out)
	} else if level == 0 {
		writer = gzip.NewWriter(out)
	} else {
		writer, _ = gzip.NewWriterLevel(out, level)
	}
	defer gzipWriters[level].Put(writer)
	_, _ = writer.Write(src) // a bytes.Buffer returns no errors
	_ = writer.Close()
	return out.Bytes()
}

func compressSnappy(dst, src []byte) []byte {
	dst = append(dst, xerialHeader...)
	for len(src) > 0 {
		n := min(len(src), xerialBlockSize)
		dst = grow(dst, 4+s2.MaxEncodedLen(n))
		start := len(dst)
		block := s2.EncodeSnappy(dst[start+4:cap(dst)], src[:n])
		dst = dst[:start+4+len(block)]
		binary.BigEndian.PutUint32(dst[start:], uint32(len(block)))
		copy(dst[start+4:], block) // does nothing unless the encoder allocated its own buffer
		src = src[n:]
	}
	return dst
}

var lz4Writers = sync.Pool{New: func() any { return lz4.NewWriter(nil) }}

func compressLZ4(level int, dst, src []byte) []byte {
	out := bytes.NewBuffer(dst)
	writer := lz4Writers.Get().(*lz4.Writer)
	defer lz4Writers.Put(writer)
	writer.Reset(out)
	_ = writer.Apply(lz4.CompressionLevelOption(lz4Level(level)), lz4.BlockSizeOption(lz4.Block64Kb),
		lz4.ChecksumOption(false), lz4.ConcurrencyOption(1))
	_, _ = writer.Write(src)
	_ = writer.Close()
	return out.Bytes()
}

// lz4Level translates compression.lz4.level (KIP-390) to the library's level. That config's default, 9, selects the
// fast compressor, and all other positive levels select the high compression mode.
func lz4Level(level int) lz4.CompressionLevel {
	switch {
	case level <= 0 || level == 9:
		return lz4.Fast
	case level > 9:
		return lz4.Level9
	}
	return 1 << (8 + level) // lz4.Level1 is 1<<9
}

// zstdWriters has one encoder for each of the library's four speeds. Encoders are safe for concurrent use.
var zstdWriters [zstd.SpeedBestCompression + 1]struct {
	once    sync.Once
	encoder *zstd.Encoder
}

func zstdWriter(level int) *zstd.Encoder {
	speed := zstd.SpeedDefault
	if level != 0 {
		speed = zstd.EncoderLevelFromZstd(level)
	}
	slot := &zstdWriters[speed]
	slot.once.Do(func() {
		slot.encoder, _ = zstd.NewWriter(nil, zstd.WithEncoderLevel(speed), zstd.WithLowerEncoderMem(true))
	})
	return slot.encoder
}
