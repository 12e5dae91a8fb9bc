// Package payload makes the record values that the benchmarks send.
//
// A broker that compresses what it writes would gain from a load that repeats itself, as no user's does. Making a value can cost
// more than sending it, so the fast loads go round a pool of different values that is much larger than a compressor's window.
package payload

import (
	"encoding/binary"
	"math/rand/v2"
)

// Spec describes the values of a load.
type Spec struct {
	Size int  // of each value, in bytes
	JSON bool // orders of a shop, which gzip shrinks about four times; otherwise random bytes
}

// Generate returns different values back to back, with at least the given size in all. An order needs 200 bytes, and is cut
// off in a smaller value.
func (s Spec) Generate(bytes int) []byte {
	all := make([]byte, (bytes/s.Size+1)*s.Size)
	source := rand.NewChaCha8([32]byte{})
	if !s.JSON {
		_, _ = source.Read(all) // never fails
		return all
	}
	random := rand.New(source)
	var order []byte
	for n := range len(all) / s.Size {
		order = appendOrder(order[:0], random, n, s.Size)
		copy(all[n*s.Size:], order)
	}
	return all
}

// Random returns a new random value, for loads that are slow enough or that write into their values.
func Random(size int) []byte {
	value := make([]byte, 0, size+8)
	for len(value) < size {
		value = binary.LittleEndian.AppendUint64(value, rand.Uint64())
	}
	return value[:size]
}

// PoolBytes is how much a Pool hands out before it repeats itself.
const PoolBytes = 16 << 20

// Pool hands out values to all producers of a load. It is not safe for concurrent use.
type Pool struct {
	size      int
	all, rest []byte
}

// NewPool generates a pool's values.
func NewPool(s Spec) *Pool { return &Pool{size: s.Size, all: s.Generate(PoolBytes)} }

// Next returns the next value, which the caller must not change.
func (p *Pool) Next() []byte {
	if len(p.rest) == 0 {
		p.rest = p.all
	}
	value := p.rest[:p.size]
	p.rest = p.rest[p.size:]
	return value
}
