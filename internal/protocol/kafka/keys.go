package kafka

import (
	"crypto/sha256"
	"encoding/binary"
)

// The headers of a conditional append.
const (
	// ExpectedOffset holds the offset of the key's last record in decimal, or NoVersion.
	ExpectedOffset = "expected-offset"
	NoVersion      = "none"
	// AppendGroup holds ID:COUNT on each of the events that are appended together or not at all.
	AppendGroup = "append"
)

// ConflictPrefix begins the message of an INVALID_RECORD that a reload of the key can mend.
const ConflictPrefix = "conflict: "

// KeyHash stands for a key in one topic.
type KeyHash [16]byte

// HashKey returns a key's hash.
func HashKey(topic TopicID, key []byte) KeyHash {
	var buffer [128]byte
	sum := sha256.Sum256(append(append(buffer[:0], topic[:]...), key...))
	return KeyHash(sum[:])
}

// PartitionOf returns the partition that Java's producer chooses for a key, with MurmurHash2.
func PartitionOf(key []byte, partitions int) int32 {
	const seed, m = 0x9747b28c, 0x5bd1e995
	h := seed ^ uint32(len(key))
	for ; len(key) >= 4; key = key[4:] {
		k := binary.LittleEndian.Uint32(key) * m
		h = h*m ^ (k^k>>24)*m
	}
	if len(key) > 0 {
		var rest [4]byte
		copy(rest[:], key)
		h = (h ^ binary.LittleEndian.Uint32(rest[:])) * m
	}
	h = (h ^ h>>13) * m
	return int32((h^h>>15)&0x7fffffff) % int32(partitions)
}
