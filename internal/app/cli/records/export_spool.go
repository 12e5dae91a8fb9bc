package records

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// spool keeps records, without their headers, in a file that has no name, so that it vanishes with the process.
type spool struct {
	file  *os.File
	out   *bufio.Writer
	in    *bufio.Reader
	entry []byte
	count int64
}

func spoolError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("keep the records in a temporary file: %w; set TMPDIR to a directory with room for them", err)
}

func newSpool() (*spool, error) {
	const bufferSize = 1 << 18
	file, err := os.CreateTemp("", "gregor-export-")
	if err != nil {
		return nil, spoolError(err)
	}
	if err := os.Remove(file.Name()); err != nil {
		file.Close()
		return nil, spoolError(err)
	}
	return &spool{file: file, out: bufio.NewWriterSize(file, bufferSize), in: bufio.NewReaderSize(file, bufferSize)}, nil
}

// add writes six numbers, the last three of which are the lengths of the topic, key and value that follow.
func (s *spool) add(r *kgo.Record) error {
	length := func(b []byte) int64 {
		if b == nil {
			return -1
		}
		return int64(len(b))
	}
	s.entry = s.entry[:0]
	for _, n := range [...]int64{int64(r.Partition), r.Offset, r.Timestamp.UnixNano(), int64(len(r.Topic)), length(r.Key), length(r.Value)} {
		s.entry = binary.AppendVarint(s.entry, n)
	}
	s.entry = append(s.entry, r.Topic...)
	s.entry = append(s.entry, r.Key...)
	s.entry = append(s.entry, r.Value...)
	s.count++
	_, err := s.out.Write(s.entry)
	return spoolError(err)
}

func (s *spool) next() (_ *kgo.Record, err error) {
	var numbers [6]int64
	for i := range numbers {
		if numbers[i], err = binary.ReadVarint(s.in); err != nil {
			return nil, err
		}
	}
	var parts [3][]byte
	for i, length := range numbers[3:] {
		if length >= 0 {
			parts[i] = make([]byte, length)
		}
		if _, err := io.ReadFull(s.in, parts[i]); err != nil {
			return nil, err
		}
	}
	return &kgo.Record{Partition: int32(numbers[0]), Offset: numbers[1], Timestamp: time.Unix(0, numbers[2]),
		Topic: string(parts[0]), Key: parts[1], Value: parts[2]}, nil
}

// drain calls each for all records, and leaves the spool empty.
func (s *spool) drain(each func(*kgo.Record) error) error {
	if err := s.out.Flush(); err != nil {
		return spoolError(err)
	}
	s.in.Reset(io.NewSectionReader(s.file, 0, math.MaxInt64))
	for ; s.count > 0; s.count-- {
		r, err := s.next()
		if err != nil {
			return spoolError(err)
		}
		if err := each(r); err != nil {
			return err
		}
	}
	_, err := s.file.Seek(0, io.SeekStart)
	return spoolError(err)
}

func (s *spool) close() { s.file.Close() }
