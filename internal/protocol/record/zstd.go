package record

import (
	"sync"

	"github.com/klauspost/compress/zstd"
)

// A zstd frame (RFC 8878) has a header, blocks and an optional checksum. The header of a block has a bit for the last
// block, two bits for its type, and its size.
const (
	zstdMagic           = 0xfd2fb528
	zstdBlockHeaderSize = 3
	zstdRunBlock        = 1 // one byte, repeated
	zstdCompressedBlock = 2
	zstdMaxBlock        = 128 << 10 // of content

	// zstdMaxWindow is the largest window that the C library, and so Java, accepts.
	zstdMaxWindow = 1 << 27
	// zstdSlack is the spare room in the output that the library needs for its fastest code.
	zstdSlack = zstdMaxBlock + 64
)

// zstdDecoders do not limit their output. Each serves one batch at a time, so that batches do not wait for each other.
var zstdDecoders = sync.Pool{New: func() any {
	d, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true)) // the options are valid
	return d
}}

func (z *decoder) decodeZstd(src []byte) error {
	if len(src) == 0 {
		return nil // unlike the other codecs, zstd needs no frame for no content
	}
	return z.decodeFrames(src, zstdMagic, (*decoder).decodeZstdFrame)
}

func (z *decoder) decodeZstdFrame(src []byte) (rest []byte, err error) {
	var header zstd.Header
	if header.Decode(src) != nil {
		return nil, ErrCorrupt
	}
	size, maxContent := measureZstdFrame(src, &header)
	if size > len(src) || header.FrameContentSize > maxContent {
		return nil, ErrCorrupt
	}
	frame, rest := src[:size], src[size:]
	if header.HasFCS {
		maxContent = header.FrameContentSize
	}
	window := header.WindowSize
	if header.SingleSegment {
		window = maxContent
	}
	z.irregular = z.irregular || window > zstdMaxWindow
	switch {
	case maxContent <= uint64(z.limit-len(z.out)):
		return rest, z.decodeZstdAtOnce(frame, int(maxContent))
	case header.HasFCS && z.drain == nil, window > uint64(z.limit):
		return nil, ErrTooLarge
	}
	return rest, z.streamZstd(frame)
}

// measureZstdFrame returns the size of the frame at the start of src, which exceeds len(src) if the frame is cut off,
// and an upper bound for the size of its content. Java's frames do not state that size.
func measureZstdFrame(src []byte, header *zstd.Header) (size int, maxContent uint64) {
	size = header.HeaderSize
	for last := false; !last; {
		at := size
		size += zstdBlockHeaderSize
		if size > len(src) {
			return size, 0
		}
		block := int(src[at]) | int(src[at+1])<<8 | int(src[at+2])<<16
		last = block&1 != 0
		stored, content := block>>3, block>>3
		switch block >> 1 & 3 {
		case zstdRunBlock:
			stored = 1
		case zstdCompressedBlock:
			content = zstdMaxBlock
		}
		size += stored
		maxContent += uint64(content)
	}
	if header.HasCheckSum {
		size += 4
	}
	return size, maxContent
}

// decodeZstdAtOnce uses the output as the window, so the window's size does not matter.
func (z *decoder) decodeZstdAtOnce(frame []byte, maxContent int) error {
	d := zstdDecoders.Get().(*zstd.Decoder)
	defer zstdDecoders.Put(d)
	if z.pool != nil { // other buffers stay with the caller, and must not be larger than necessary
		z.reserve(maxContent + zstdSlack)
	}
	out, err := d.DecodeAll(frame, z.out)
	if err != nil {
		return ErrCorrupt
	}
	z.out = out
	return nil
}

// streamZstd decodes a frame that may exceed the limit.
func (z *decoder) streamZstd(frame []byte) error {
	if z.zstdStream == nil {
		z.zstdStream = zstdDecoders.New().(*zstd.Decoder)
	}
	z.source.Reset(frame)
	if z.zstdStream.Reset(&z.source) != nil {
		return ErrCorrupt
	}
	return z.readFrom(z.zstdStream, nil)
}
