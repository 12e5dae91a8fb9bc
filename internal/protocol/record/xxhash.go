package record

import (
	"encoding/binary"
	"math/bits"
)

// xxhash32 computes XXH32 with the seed 0, the checksum of lz4 frames, which the lz4 library does not export. The zero
// value is ready to use.
type xxhash32 struct {
	lanes   [4]uint32
	size    uint64
	pending [xxStripe]byte // starts with the size%xxStripe bytes that the lanes lack
}

const (
	xxStripe = 16

	xxPrime1 = 2654435761
	xxPrime2 = 2246822519
	xxPrime3 = 3266489917
	xxPrime4 = 668265263
	xxPrime5 = 374761393
)

func xxhash32Of(p []byte) uint32 {
	var h xxhash32
	h.write(p)
	return h.sum()
}

func (h *xxhash32) write(p []byte) {
	if h.size == 0 {
		h.lanes = [4]uint32{xxPrime1 + xxPrime2 - 1<<32, xxPrime2, 0, 1<<32 - xxPrime1}
	}
	pending := int(h.size % xxStripe)
	h.size += uint64(len(p))
	if pending > 0 {
		n := copy(h.pending[pending:], p)
		h.addStripes(h.pending[:pending+n])
		p = p[n:]
	}
	copy(h.pending[:], h.addStripes(p))
}

// addStripes adds the whole stripes in p to the lanes, and returns the rest.
func (h *xxhash32) addStripes(p []byte) []byte {
	a, b, c, d := h.lanes[0], h.lanes[1], h.lanes[2], h.lanes[3]
	for ; len(p) >= xxStripe; p = p[xxStripe:] {
		a = xxRound(a, p[0:4])
		b = xxRound(b, p[4:8])
		c = xxRound(c, p[8:12])
		d = xxRound(d, p[12:16])
	}
	h.lanes = [4]uint32{a, b, c, d}
	return p
}

func xxRound(lane uint32, word []byte) uint32 {
	return bits.RotateLeft32(lane+binary.LittleEndian.Uint32(word)*xxPrime2, 13) * xxPrime1
}

func (h *xxhash32) sum() uint32 {
	sum := uint32(h.size)
	if h.size < xxStripe {
		sum += xxPrime5
	} else {
		for i, rotation := range [4]int{1, 7, 12, 18} {
			sum += bits.RotateLeft32(h.lanes[i], rotation)
		}
	}
	rest := h.pending[:h.size%xxStripe]
	for ; len(rest) >= 4; rest = rest[4:] {
		sum = bits.RotateLeft32(sum+binary.LittleEndian.Uint32(rest)*xxPrime3, 17) * xxPrime4
	}
	for _, b := range rest {
		sum = bits.RotateLeft32(sum+uint32(b)*xxPrime5, 11) * xxPrime1
	}
	sum = (sum ^ sum>>15) * xxPrime2
	sum = (sum ^ sum>>13) * xxPrime3
	return sum ^ sum>>16
}
