package record

import (
	"bytes"
	"encoding/binary"

	"github.com/pierrec/lz4/v4"
)

// An lz4 frame, with little-endian integers:
//
//	magic             uint32
//	flags             1 byte
//	block size        1 byte; bits 4 to 6 select the largest size of a block
//	content size      uint64, optional
//	header checksum   1 byte
//	blocks            uint32 size, the data and an optional uint32 checksum, repeated
//	end mark          uint32, 0
//	content checksum  uint32, optional
//
// The library's frame reader does not tell whether a frame is regular, and takes up to 8 MiB for a batch of any size.
// So this file reads the frames, and the library decodes their blocks straight into the output.
const (
	lz4Magic       = 0x184d2204
	lz4LegacyMagic = 0x184c2102

	lz4Version         = 0x40
	lz4Independent     = 0x20
	lz4BlockChecksum   = 0x10
	lz4ContentSize     = 0x08
	lz4ContentChecksum = 0x04
	lz4Options         = lz4Independent | lz4BlockChecksum | lz4ContentSize | lz4ContentChecksum

	lz4Uncompressed = 1 << 31  // in the size of a block
	lz4Window       = 64 << 10 // how far a linked block can refer back
)

func (z *decoder) decodeLZ4(src []byte) error {
	if frameMagic(src) == lz4LegacyMagic {
		z.irregular = true
		return z.readFrom(lz4.NewReader(bytes.NewReader(src)), nil)
	}
	return z.decodeFrames(src, lz4Magic, (*decoder).decodeLZ4Frame)
}

// lz4Frame is a frame that is being read.
type lz4Frame struct {
	flags       byte
	maxBlock    int
	contentSize uint64 // according to the header
	decoded     uint64
	checksum    xxhash32
}

func (f *lz4Frame) has(flag byte) bool { return f.flags&flag != 0 }

func parseLZ4Header(src []byte) (f lz4Frame, rest []byte, ok bool) {
	const flagsAt, blockSizeAt, contentSizeAt = 4, 5, 6
	if len(src) <= contentSizeAt {
		return f, nil, false
	}
	f.flags = src[flagsAt]
	blockSize := src[blockSizeAt]
	validBlockSize := blockSize&^0x30 == 0x40
	if f.flags&^lz4Options != lz4Version || !validBlockSize {
		return f, nil, false
	}
	f.maxBlock = 1 << (8 + 2*(blockSize>>4))
	end := contentSizeAt
	if f.has(lz4ContentSize) {
		end += 8
		if len(src) <= end {
			return f, nil, false
		}
		f.contentSize = binary.LittleEndian.Uint64(src[contentSizeAt:])
	}
	return f, src[end+1:], src[end] == byte(xxhash32Of(src[flagsAt:end])>>8)
}

func (z *decoder) decodeLZ4Frame(src []byte) (rest []byte, err error) {
	f, src, ok := parseLZ4Header(src)
	if !ok {
		return nil, ErrCorrupt
	}
	for {
		var size uint32
		if size, src, ok = cutUint32(src); !ok {
			return nil, ErrCorrupt
		}
		if size&^lz4Uncompressed == 0 {
			z.irregular = z.irregular || size != 0 // only Java takes an empty block for the end mark
		}
		if size == 0 || size == lz4Uncompressed && len(src) == 0 {
			break
		}
		if src, err = z.decodeLZ4Block(&f, size, src); err != nil {
			return nil, err
		}
	}
	// Kafka checks neither the size nor the checksum of the content, but other consumers do.
	if f.has(lz4ContentChecksum) {
		var checksum uint32
		if checksum, src, ok = cutUint32(src); !ok {
			return nil, ErrCorrupt
		}
		z.irregular = z.irregular || checksum != f.checksum.sum()
	}
	wrongSize := f.has(lz4ContentSize) && f.contentSize != f.decoded
	z.irregular = z.irregular || wrongSize || !f.has(lz4Independent)
	return src, nil
}

// decodeLZ4Block decodes the block at the start of src, and returns what follows it and its checksum.
func (z *decoder) decodeLZ4Block(f *lz4Frame, sizeField uint32, src []byte) (rest []byte, err error) {
	size, compressed := int(sizeField&^lz4Uncompressed), sizeField&lz4Uncompressed == 0
	if size > min(len(src), f.maxBlock) {
		return nil, ErrCorrupt
	}
	block, rest := src[:size], src[size:]
	if f.has(lz4BlockChecksum) {
		checksum, after, ok := cutUint32(rest)
		if !ok || checksum != xxhash32Of(block) {
			return nil, ErrCorrupt
		}
		rest = after
	}
	if compressed {
		var regular bool
		if size, regular = measureLZ4Block(block); size > f.maxBlock {
			return nil, ErrCorrupt
		}
		z.irregular = z.irregular || !regular
	}
	out, err := z.extend(size)
	if err != nil {
		return nil, err
	}
	var history []byte
	if !f.has(lz4Independent) {
		start := len(z.out) - size
		history = z.out[max(start-int(min(f.decoded, lz4Window)), 0):start]
	}
	if !compressed {
		copy(out, block)
	} else if n, err := lz4.UncompressBlockWithDict(block, out, history); err != nil || n != size {
		return nil, ErrCorrupt
	}
	f.decoded += uint64(size)
	if f.has(lz4ContentChecksum) {
		f.checksum.write(out)
	}
	return rest, nil
}

// A block is a series of sequences. Each has a token with two lengths, literals, and the distance of a match. The last
// one has only literals. The C library, which Java uses too, requires these margins at the end, and Go's does not.
const (
	lz4MinMatch     = 4
	lz4LastLiterals = 5  // after the last match
	lz4LastMatch    = 12 // from the start of the last match
	lz4LongLength   = 15 // in a token: more bytes of the length follow
)

// measureLZ4Block returns the size of a valid block's content, and whether the block ends as the format requires.
func measureLZ4Block(block []byte) (size int, regular bool) {
	match := 0
	for at := 0; at < len(block); {
		token := int(block[at])
		at++
		literals := token >> 4
		if literals == lz4LongLength {
			literals, at = longLZ4Length(block, at)
		}
		at += literals
		size += literals
		if at >= len(block) {
			hasMargins := literals >= lz4LastLiterals && match+literals >= lz4LastMatch
			return size, size > 0 && (match == 0 || hasMargins)
		}
		at += 2
		match = token & 0xf
		if match == lz4LongLength {
			match, at = longLZ4Length(block, at)
		}
		match += lz4MinMatch
		size += match
	}
	return size, false
}

func longLZ4Length(block []byte, at int) (length, next int) {
	length = lz4LongLength
	for more := true; more && at < len(block); at++ {
		length += int(block[at])
		more = block[at] == 0xff
	}
	return length, at
}
