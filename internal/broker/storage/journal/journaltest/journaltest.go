// Package journaltest lets tests see into the compressed records of a journal. It knows the stored format, and shares no
// code with the journal, so it also finds stale and damaged frames, which recovery ignores.
package journaltest

import (
	"bytes"
	"encoding/binary"

	"github.com/klauspost/compress/s2"
)

// Positions and sizes in a frame and in an entry; see docs/internals/formats/log.md.
const (
	blockSize, headerSize, entriesLength = 4096, 52, 40
	entryLength, topicLength             = 36, 48

	compressedBit = 1 << 31
	maxRecords    = 1 << 20
)

// Decompress returns the records of all compressed entries in a file's data, one after another.
func Decompress(data []byte) (records []byte) {
	for at := 0; at+headerSize <= len(data); at += blockSize {
		if bytes.HasPrefix(data[at:], []byte("gjf1")) {
			records = appendFrame(records, data[at:])
		}
	}
	return records
}

func appendFrame(records, frame []byte) []byte {
	entries, stored := split(frame[headerSize:], binary.BigEndian.Uint32(frame[entriesLength:]))
	for len(entries) > topicLength {
		var block []byte
		length := binary.BigEndian.Uint32(entries[entryLength:])
		block, stored = split(stored, length&^compressedBit)
		_, entries = split(entries, topicLength+1+uint32(entries[topicLength]))
		if size, err := s2.DecodedLen(block); length&compressedBit != 0 && err == nil && size <= maxRecords {
			plain := make([]byte, size)
			_, _ = s2.Decode(plain, block) // what precedes any damage is still readable
			records = append(records, plain...)
		}
	}
	return records
}

func split(b []byte, n uint32) (head, rest []byte) {
	at := min(int64(n), int64(len(b)))
	return b[:at], b[at:]
}
