// Package layout encodes and decodes what Kafka Streams stores in its internal topics: window and session keys, table
// updates, foreign-key join messages, buffered records and offset metadata.
//
// The encodings match those of Apache Kafka's Java library, so that an application can move from Java to Go and back,
// and keep its state. Callers pass keys and values that are already encoded.
//
// The comments show each format as a list of fields. The number after a field is its size in bytes, and "..." stands
// for any size.
package layout

import (
	"encoding/binary"
	"errors"
)

var errShort = errors.New("layout: unexpected end of data")

var be = binary.BigEndian

// WindowKey is the key of a window in a changelog:
//
//	key ... | start of the window, 8 | sequence number, 4
//
// The sequence number is 0 unless the store keeps several rows for the same key and start time.
func WindowKey(key []byte, start int64, seq int32) []byte {
	b := make([]byte, 0, len(key)+12)
	b = append(b, key...)
	b = be.AppendUint64(b, uint64(start))
	return be.AppendUint32(b, uint32(seq))
}

// ParseWindowKey decodes a [WindowKey].
func ParseWindowKey(b []byte) (key []byte, start int64, seq int32, err error) {
	n := len(b) - 12
	if n < 0 {
		return nil, 0, 0, errShort
	}
	return b[:n], int64(be.Uint64(b[n:])), int32(be.Uint32(b[n+8:])), nil
}

// TimeWindowed is a windowed key in a topic (Java's TimeWindowedSerializer, KIP-393). It does not contain the end of
// the window.
//
//	key ... | start, 8
func TimeWindowed(key []byte, start int64) []byte {
	b := append(make([]byte, 0, len(key)+8), key...)
	return be.AppendUint64(b, uint64(start))
}

// ParseTimeWindowed decodes a [TimeWindowed] key.
func ParseTimeWindowed(b []byte) (key []byte, start int64, err error) {
	n := len(b) - 8
	if n < 0 {
		return nil, 0, errShort
	}
	return b[:n], int64(be.Uint64(b[n:])), nil
}

// SessionKey is the key of a session in topics and changelogs (Java's SessionWindowedSerializer).
//
//	key ... | end, 8 | start, 8
func SessionKey(key []byte, start, end int64) []byte {
	b := append(make([]byte, 0, len(key)+16), key...)
	b = be.AppendUint64(b, uint64(end))
	return be.AppendUint64(b, uint64(start))
}

// ParseSessionKey decodes a [SessionKey].
func ParseSessionKey(b []byte) (key []byte, start, end int64, err error) {
	n := len(b) - 16
	if n < 0 {
		return nil, 0, 0, errShort
	}
	return b[:n], int64(be.Uint64(b[n+8:])), int64(be.Uint64(b[n:])), nil
}

// TimeFirstKey is the key of a record buffered by a stream-table join with a grace period (KIP-923).
//
//	zero, 1 | time, 8 | key ... | sequence number, 4
func TimeFirstKey(time int64, key []byte, seq int32) []byte {
	b := be.AppendUint64(append(make([]byte, 0, len(key)+13), 0), uint64(time))
	b = append(b, key...)
	return be.AppendUint32(b, uint32(seq))
}

// ParseTimeFirstKey decodes a [TimeFirstKey].
func ParseTimeFirstKey(b []byte) (time int64, key []byte, seq int32, err error) {
	n := len(b) - 4
	if n < 9 {
		return 0, nil, 0, errShort
	}
	return int64(be.Uint64(b[1:])), b[9:n], int32(be.Uint32(b[n:])), nil
}

// WithTimestamp prefixes a value with its timestamp. Only stores contain values in this form. A changelog record has
// the plain value, and carries the time in its own timestamp.
//
//	time, 8 | value ...
func WithTimestamp(time int64, value []byte) []byte {
	b := be.AppendUint64(make([]byte, 0, len(value)+8), uint64(time))
	return append(b, value...)
}

// ParseWithTimestamp decodes a value that was encoded with [WithTimestamp].
func ParseWithTimestamp(b []byte) (time int64, value []byte) {
	return int64(be.Uint64(b)), b[8:]
}
