package record

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"io"
	"sync"

	"github.com/klauspost/compress/flate"
	"github.com/klauspost/compress/zlib"
)

// A gzip stream (RFC 1952) is a series of members. Each has a header, data in the deflate format, and a trailer with
// the CRC-32 and the size of the content. Go's gzip reader refuses headers that Kafka accepts, so this file reads them.
const (
	gzipHeaderSize  = 10 // without the optional fields
	gzipTrailerSize = 8
	gzipFlagsAt     = 3

	// The flags of the optional fields.
	gzipHeaderCRC = 0x02
	gzipExtra     = 0x04
	gzipName      = 0x08
	gzipComment   = 0x10
)

var gzipMagic = []byte{0x1f, 0x8b, 8}

func (z *decoder) decodeGzip(src []byte) error {
	data, ok := skipGzipHeader(src)
	if !ok {
		return z.decodeZlib(src)
	}
	z.irregular = src[gzipFlagsAt] != 0
	for ok {
		rest, err := z.decodeGzipMember(data)
		if err != nil {
			return err
		}
		z.irregular = z.irregular || len(rest) > 0
		data, ok = skipGzipHeader(rest) // Kafka ignores trailing bytes that are no member
	}
	return nil
}

// skipGzipHeader returns what follows the header of a member. ok is false if src does not start with one.
func skipGzipHeader(src []byte) (rest []byte, ok bool) {
	if len(src) < gzipHeaderSize+gzipTrailerSize || !bytes.HasPrefix(src, gzipMagic) {
		return nil, false
	}
	flags, rest := src[gzipFlagsAt], src[gzipHeaderSize:]
	if flags&gzipExtra != 0 {
		size := 2 + int(binary.LittleEndian.Uint16(rest))
		rest = rest[min(size, len(rest)):]
	}
	if flags&gzipName != 0 {
		_, rest, _ = bytes.Cut(rest, []byte{0})
	}
	if flags&gzipComment != 0 {
		_, rest, _ = bytes.Cut(rest, []byte{0})
	}
	if flags&gzipHeaderCRC != 0 {
		rest = rest[min(2, len(rest)):]
	}
	return rest, len(rest) > 0
}

var inflaters = sync.Pool{New: func() any { return flate.NewReader(new(bytes.Reader)) }}

// decodeGzipMember decodes the data and the trailer of a member, and returns what follows them.
func (z *decoder) decodeGzipMember(src []byte) (rest []byte, err error) {
	inflater := inflaters.Get()
	defer inflaters.Put(inflater)
	z.source.Reset(src)
	if inflater.(flate.Resetter).Reset(&z.source, nil) != nil {
		return nil, ErrCorrupt
	}
	var crc, size uint32
	err = z.readFrom(inflater.(io.Reader), func(content []byte) {
		crc = crc32.Update(crc, crc32.IEEETable, content)
		size += uint32(len(content))
	})
	if err != nil {
		return nil, err
	}
	rest = src[len(src)-z.source.Len():]
	if len(rest) < gzipTrailerSize || binary.LittleEndian.Uint32(rest) != crc || binary.LittleEndian.Uint32(rest[4:]) != size {
		return nil, ErrCorrupt
	}
	return rest[gzipTrailerSize:], nil
}

// decodeZlib decodes the same data with the framing of RFC 1950, which librdkafka takes for gzip.
func (z *decoder) decodeZlib(src []byte) error {
	z.irregular = true
	z.source.Reset(src)
	reader, err := zlib.NewReader(&z.source)
	if err != nil {
		return ErrCorrupt
	}
	if err := z.readFrom(reader, nil); err != nil {
		return err
	}
	if z.source.Len() > 0 {
		return ErrCorrupt
	}
	return nil
}
