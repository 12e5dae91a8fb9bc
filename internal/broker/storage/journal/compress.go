package journal

import "github.com/klauspost/compress/s2"

// Each entry's records are compressed by themselves. A whole frame would shrink a little more. But recovery restores one
// log at a time, and would decompress each frame again for every log in it.

// maxCompressed is the most bytes that a compressed entry stands for, and so the most that recovery allocates for one.
const maxCompressed = frameRecords

// scratchSize returns how much memory compress needs for records of a length.
func scratchSize(length int) int { return s2.MaxEncodedLen(length) }

// compress returns the compressed form of records, which is in scratch. Unless that saves an eighth, it returns the records.
func compress(records, scratch []byte) []byte {
	if len(records) > maxCompressed {
		return records
	}
	//lint:ignore SA1019 S2 is the stored format, which the previous release must read too.
	block := s2.Encode(scratch, records)
	if len(block) >= len(records)-len(records)/8 {
		return records
	}
	return block
}

// appendDecompressed appends the records in a block to b. A damaged block adds nothing.
func appendDecompressed(b, block []byte) []byte {
	length, err := s2.DecodedLen(block)
	if err != nil || length > maxCompressed {
		return b
	}
	whole := extend(b, length)
	if _, err := s2.Decode(whole[len(b):], block); err != nil {
		return b
	}
	return whole
}
