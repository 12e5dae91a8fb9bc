package layout

import "github.com/twmb/murmur3"

// HashOf returns the 128-bit x64 Murmur3 hash of a row with Java's seed, 104729. A foreign-key join uses it to check
// whether a row of the left table has changed since the row subscribed to its foreign key.
func HashOf(data []byte) Hash {
	const seed = 104729
	h1, h2 := murmur3.SeedSum128(seed, seed, data)
	return Hash{Sum: [2]uint64{h1, h2}, Valid: true}
}
