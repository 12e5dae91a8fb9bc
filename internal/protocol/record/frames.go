package record

import "encoding/binary"

// Both lz4 and zstd allow a series of frames, and among them skippable frames: a magic number whose low four bits have
// any value, a size, and that many bytes.
const skippableMagic = 0x184d2a50

// decodeFrames calls decode for each frame in src. Only a single frame with nothing around it is regular.
func (z *decoder) decodeFrames(src []byte, magic uint32, decode func(*decoder, []byte) (rest []byte, err error)) (err error) {
	z.irregular = frameMagic(src) != magic
	src = skipFrames(src)
	if frameMagic(src) != magic {
		return ErrCorrupt
	}
	for frameMagic(src) == magic {
		if src, err = decode(z, src); err != nil {
			return err
		}
		z.irregular = z.irregular || len(src) > 0
		src = skipFrames(src)
	}
	return nil
}

// skipFrames removes the skippable frames from the start of src.
func skipFrames(src []byte) []byte {
	for frameMagic(src)&^0xf == skippableMagic {
		size, rest, _ := cutUint32(src[4:])
		src = rest[min(int64(size), int64(len(rest))):]
	}
	return src
}

// frameMagic returns the magic number at the start of src, or 0.
func frameMagic(src []byte) uint32 {
	magic, _, _ := cutUint32(src)
	return magic
}

// cutUint32 reads a little-endian integer.
func cutUint32(src []byte) (v uint32, rest []byte, ok bool) {
	if len(src) < 4 {
		return 0, nil, false
	}
	return binary.LittleEndian.Uint32(src), src[4:], true
}
