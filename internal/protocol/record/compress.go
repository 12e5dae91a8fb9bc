package record

import (
	"bytes"
	"encoding/binary"
	"runtime"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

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
		return compressZstd(level, dst, src)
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

// zstdWriters has the idle encoders of each of zstdSpeed's four speeds. The library's own pool takes its encoders in turn, and a
// sync.Pool keeps one for each core, although one encoder can take 40 MB. These stacks have no more than were in use at once.
var zstdWriters [zstd.SpeedBestCompression + 1]encoderStack

type encoderStack struct {
	mu       sync.Mutex
	returned sync.Cond
	running  int
	idle     []*zstd.Encoder
}

// take returns an idle encoder, or nil if the caller should make one. It waits while each core has one.
func (s *encoderStack) take() (encoder *zstd.Encoder) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.returned.L == nil {
		s.returned.L = &s.mu
	}
	for len(s.idle) == 0 && s.running >= runtime.GOMAXPROCS(0) {
		s.returned.Wait()
	}
	s.running++
	if last := len(s.idle) - 1; last >= 0 {
		encoder, s.idle = s.idle[last], s.idle[:last]
	}
	return encoder
}

func (s *encoderStack) put(encoder *zstd.Encoder) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running--
	s.idle = append(s.idle, encoder)
	s.returned.Signal()
}

func zstdSpeed(level int) zstd.EncoderLevel {
	if level == 0 {
		return zstd.SpeedDefault
	}
	return min(zstd.EncoderLevelFromZstd(level), zstd.SpeedBestCompression) // the next takes up to 40 times as long
}

// encoderBytes returns the memory that compress needs for itself, if that is more than a few megabytes; otherwise 0.
func encoderBytes(codec Codec, level int) int64 {
	switch {
	case codec == Zstd && zstdSpeed(level) == zstd.SpeedBestCompression:
		return 48 << 20
	case codec == Zstd && zstdSpeed(level) == zstd.SpeedBetterCompression:
		return 12 << 20
	}
	return 0
}

func compressZstd(level int, dst, src []byte) []byte {
	speed := zstdSpeed(level)
	encoder := zstdWriters[speed].take()
	if encoder == nil { // the options are valid
		encoder, _ = zstd.NewWriter(nil, zstd.WithEncoderLevel(speed), zstd.WithLowerEncoderMem(true), zstd.WithEncoderConcurrency(1))
	}
	defer zstdWriters[speed].put(encoder)
	return encoder.EncodeAll(src, dst)
}
