package record

import (
	"bytes"
	"encoding/binary"

	"github.com/golang/snappy"
	"github.com/klauspost/compress/s2"
)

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

// snappyStreamMagic starts snappy's own stream format, which Kafka does not use.
var snappyStreamMagic = []byte("\xff\x06\x00\x00sNaPpY")

func isXerial(src []byte) bool {
	return len(src) >= len(xerialHeader) && bytes.HasPrefix(src, xerialHeader[:xerialMagicSize])
}

func (z *decoder) decodeSnappy(src []byte) error {
	switch {
	case isXerial(src):
		return z.decodeXerial(src)
	case bytes.HasPrefix(src, snappyStreamMagic):
		z.irregular = true
		return z.readFrom(snappy.NewReader(bytes.NewReader(src)), nil)
	}
	return z.decodeSnappyBlock(src)
}

func (z *decoder) decodeXerial(src []byte) error {
	z.irregular = !bytes.HasPrefix(src, xerialHeader) // another version
	src = src[len(xerialHeader):]
	for len(src) >= 4 {
		if isXerial(src) { // another stream
			z.irregular = true
			src = src[len(xerialHeader):]
			continue
		}
		size := int64(binary.BigEndian.Uint32(src))
		if size > int64(len(src)-4) {
			return ErrCorrupt
		}
		if err := z.decodeSnappyBlock(src[4 : 4+size]); err != nil {
			return err
		}
		src = src[4+size:]
	}
	z.irregular = z.irregular || len(src) > 0
	return nil
}

func (z *decoder) decodeSnappyBlock(block []byte) error {
	size, err := s2.DecodedLen(block)
	// Snappy blocks expand less than 64-fold, because a copy takes at least two bytes and produces at most 64. If a
	// block claims more, it is rejected before any memory is allocated.
	if err != nil || size > 64*len(block) {
		return ErrCorrupt
	}
	out, err := z.extend(size)
	if err != nil {
		return err
	}
	if _, err := snappy.Decode(out, block); err == nil && size > 0 {
		return nil
	}
	// The block is empty, or uses S2, an extension of snappy that only Go clients read.
	z.irregular = true
	if _, err := s2.Decode(out, block); err != nil {
		return ErrCorrupt
	}
	return nil
}
