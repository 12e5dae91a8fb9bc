package streamsapp

import (
	"encoding/base64"
	"encoding/binary"
)

// HoldsStreamTime reports whether the metadata of a commit starts like Java's TopicPartitionMetadata: a version and a time.
func HoldsStreamTime(metadata string) bool {
	_, ok := StreamTime(metadata)
	return ok
}

// StreamTime returns the time in such metadata.
func StreamTime(metadata string) (ms int64, ok bool) {
	b, err := base64.StdEncoding.DecodeString(metadata)
	if err != nil || len(b) < 9 {
		return 0, false
	}
	return int64(binary.BigEndian.Uint64(b[1:])), b[0] == 1 || b[0] == 2
}
