package journal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// A journal file is a sequence of frames. Each frame starts at a multiple of 4 KiB, so that writing one cannot damage
// another. All numbers are big-endian.
//
//	 0  magic     "gjf1"
//	 4  checksum  CRC-32C of the rest of the header and of the list of entries
//	 8  number    frame number; at least 1 higher than the previous frame's number
//	16  previous  number of the previous frame
//	24  synced    frames up to this number were synced before this one was written
//	32  first     the oldest frame that recovery needs
//	40  length of the entries
//	44  length of the records
//	48  checksum of the records
//	52  entries, then records
//
// An entry describes a byte range of a segment. The frame's records are these ranges, concatenated in entry order:
//
//	partition int32, topic id [16]byte, base offset of the segment int64, position int64, length int32,
//	end int64 (the log end offset after these bytes), topic name length uint8, topic name
//
// If the highest bit of the length is set, the frame has the range as one S2 block, and the other bits are that block's length.
//
// An entry with position -1 has no records. It tells recovery to ignore the partition's entries in all frames up to the
// frame number stored in its end field.

const (
	journalMagic       = "gjf1"
	BlockSize          = 4096
	journalHeaderSize  = 52
	journalEntrySize   = 4 + 16 + 8 + 8 + 4 + 8 + 1 // excluding the topic name
	maxJournalFrame    = 64 << 20                   // any larger frame must be corrupt
	forgottenEntry     = -1
	compressedBit      = 1 << 31 // of an entry's length
	journalSuffix      = ".journal"
	journalNamePattern = "%08d" + journalSuffix
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// journalHeader is the header of a frame.
type journalHeader struct {
	number, previous, synced, first uint64
}

// journalEntry is the part of a frame that concerns one log.
type journalEntry struct {
	kafka.TopicPartition
	id         kafka.TopicID
	base       int64 // base offset of the segment
	position   int64 // position in the segment file, or forgottenEntry
	length     int   // in the frame
	compressed bool
	end        int64 // the log end offset after these bytes; for a forgottenEntry, the last frame to ignore
}

// appendEntries appends a placeholder for the frame header, which sealFrame fills in later, followed by the entries.
func appendEntries(b []byte, entries []journalEntry) []byte {
	b = append(b, make([]byte, journalHeaderSize)...)
	for i := range entries {
		e := &entries[i]
		length := uint32(e.length)
		if e.compressed {
			length |= compressedBit
		}
		b = binary.BigEndian.AppendUint32(b, uint32(e.Partition))
		b = append(b, e.id[:]...)
		b = binary.BigEndian.AppendUint64(b, uint64(e.base))
		b = binary.BigEndian.AppendUint64(b, uint64(e.position))
		b = binary.BigEndian.AppendUint32(b, length)
		b = binary.BigEndian.AppendUint64(b, uint64(e.end))
		b = append(b, byte(len(e.Topic)))
		b = append(b, e.Topic...)
	}
	return b
}

// sealFrame fills in the frame header and pads the frame with zeros to a block boundary. The frame's record data starts
// at b[records].
func sealFrame(b []byte, records int, h journalHeader) []byte {
	copy(b, journalMagic)
	binary.BigEndian.PutUint64(b[8:], h.number)
	binary.BigEndian.PutUint64(b[16:], h.previous)
	binary.BigEndian.PutUint64(b[24:], h.synced)
	binary.BigEndian.PutUint64(b[32:], h.first)
	binary.BigEndian.PutUint32(b[40:], uint32(records-journalHeaderSize))
	binary.BigEndian.PutUint32(b[44:], uint32(len(b)-records))
	binary.BigEndian.PutUint32(b[48:], crc32.Checksum(b[records:], castagnoli))
	binary.BigEndian.PutUint32(b[4:], crc32.Checksum(b[8:records], castagnoli))
	return append(b, make([]byte, roundUp(len(b))-len(b))...)
}

// roundUp returns the number of bytes that a frame of n bytes occupies in the file.
func roundUp(n int) int { return (n + BlockSize - 1) &^ (BlockSize - 1) }

// journalFrame is a frame that recovery has read.
type journalFrame struct {
	journalHeader
	file     vfs.File
	position int64
	records  int64 // position of the records in the file
	intact   bool  // the checksum of the records matches
	size     int64 // size of the frame, including padding
}

var errNoFrame = errors.New("no valid frame")

// readFrame reads and checks the frame at the given position. It returns errNoFrame if the header or the entries are
// invalid. If only the records are damaged, it returns the frame with intact set to false. It reads into buffer,
// growing it if necessary, and returns the buffer for reuse.
func readFrame(file vfs.File, position int64, buffer []byte) (*journalFrame, []byte, error) {
	if cap(buffer) < BlockSize {
		buffer = make([]byte, BlockSize)
	}
	b := buffer[:journalHeaderSize]
	if n, err := file.ReadAt(b, position); n < len(b) {
		if err == io.EOF {
			err = errNoFrame
		}
		return nil, buffer, err
	}
	entries, records := int64(binary.BigEndian.Uint32(b[40:])), int64(binary.BigEndian.Uint32(b[44:]))
	size := journalHeaderSize + entries + records
	if string(b[:4]) != journalMagic || size > maxJournalFrame {
		return nil, buffer, errNoFrame
	}
	if int64(cap(buffer)) < size {
		buffer = make([]byte, size)
	}
	b = buffer[:size]
	if n, err := file.ReadAt(b, position); n < len(b) {
		if err == io.EOF {
			err = errNoFrame
		}
		return nil, buffer, err
	}
	start := journalHeaderSize + entries
	if crc32.Checksum(b[8:start], castagnoli) != binary.BigEndian.Uint32(b[4:]) {
		return nil, buffer, errNoFrame
	}
	frame := &journalFrame{
		journalHeader: journalHeader{
			number: binary.BigEndian.Uint64(b[8:]), previous: binary.BigEndian.Uint64(b[16:]),
			synced: binary.BigEndian.Uint64(b[24:]), first: binary.BigEndian.Uint64(b[32:]),
		},
		file: file, position: position, records: position + start, size: int64(roundUp(int(size))),
		intact: crc32.Checksum(b[start:], castagnoli) == binary.BigEndian.Uint32(b[48:]),
	}
	return frame, buffer, nil
}

// readEntries returns the frame's entries. Topic names are interned in the names map, so that all entries for a topic
// share one string.
func (f *journalFrame) readEntries(buffer *[]byte, names map[string]string) ([]journalEntry, error) {
	*buffer = extend((*buffer)[:0], int(f.records-f.position))
	b := *buffer
	if n, err := f.file.ReadAt(b, f.position); n < len(b) {
		return nil, err
	}
	entries, err := parseEntries(b[journalHeaderSize:], int64(binary.BigEndian.Uint32(b[44:])), names)
	if err != nil || crc32.Checksum(b[8:], castagnoli) != binary.BigEndian.Uint32(b[4:]) {
		return nil, fmt.Errorf("%s at %d: %w", f.file.Name(), f.position, errNoFrame)
	}
	return entries, nil
}

func parseEntries(b []byte, records int64, names map[string]string) ([]journalEntry, error) {
	var entries []journalEntry
	for len(b) > 0 {
		if len(b) < journalEntrySize || len(b) < journalEntrySize+int(b[journalEntrySize-1]) {
			return nil, errNoFrame
		}
		size := journalEntrySize + int(b[journalEntrySize-1])
		topic, known := names[string(b[journalEntrySize:size])]
		if !known {
			topic = string(b[journalEntrySize:size])
			names[topic] = topic
		}
		length := binary.BigEndian.Uint32(b[36:])
		e := journalEntry{
			TopicPartition: kafka.TopicPartition{Topic: topic, Partition: int32(binary.BigEndian.Uint32(b))},
			id:             kafka.TopicID(b[4:20]),
			base:           int64(binary.BigEndian.Uint64(b[20:])), position: int64(binary.BigEndian.Uint64(b[28:])),
			length: int(length &^ compressedBit), compressed: length&compressedBit != 0, end: int64(binary.BigEndian.Uint64(b[40:])),
		}
		if records -= int64(e.length); records < 0 || e.position < forgottenEntry {
			return nil, errNoFrame
		}
		entries = append(entries, e)
		b = b[size:]
	}
	if records != 0 {
		return nil, errNoFrame
	}
	return entries, nil
}
