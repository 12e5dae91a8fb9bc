package rows

import (
	"bufio"
	"encoding/binary"
	"io"
	"math"
	"os"
	"slices"
)

// Spool keeps entries until the last one has settled the columns of a file. It uses a temporary file that has no name, so
// that it vanishes with the process.
type Spool struct {
	file    *os.File
	out     *bufio.Writer
	in      *bufio.Reader
	count   int64
	entry   []byte
	explain func(error) error
}

// NewSpool creates a spool. Its file briefly has a name with that prefix. The function explain wraps the errors of that file.
func NewSpool(prefix string, explain func(error) error) (*Spool, error) {
	const bufferSize = 1 << 18
	file, err := os.CreateTemp("", prefix)
	if err != nil {
		return nil, explain(err)
	}
	if err := os.Remove(file.Name()); err != nil {
		file.Close()
		return nil, explain(err)
	}
	return &Spool{file: file, out: bufio.NewWriterSize(file, bufferSize), in: bufio.NewReaderSize(file, bufferSize), explain: explain}, nil
}

// Add appends a copy of an entry.
func (s *Spool) Add(entry []byte) error {
	s.count++
	s.entry = binary.AppendUvarint(s.entry[:0], uint64(len(entry)))
	_, _ = s.out.Write(s.entry) // the next write returns the error too
	if _, err := s.out.Write(entry); err != nil {
		return s.explain(err)
	}
	return nil
}

// Drain calls each for all entries, and leaves the spool empty. An entry is valid only during its call.
func (s *Spool) Drain(each func(entry []byte) error) error {
	if err := s.out.Flush(); err != nil {
		return s.explain(err)
	}
	s.in.Reset(io.NewSectionReader(s.file, 0, math.MaxInt64))
	for ; s.count > 0; s.count-- {
		if err := s.readEntry(); err != nil {
			return s.explain(err)
		}
		if err := each(s.entry); err != nil {
			return err
		}
	}
	if _, err := s.file.Seek(0, io.SeekStart); err != nil {
		return s.explain(err)
	}
	return nil
}

func (s *Spool) readEntry() error {
	size, err := binary.ReadUvarint(s.in)
	if err != nil {
		return err
	}
	s.entry = slices.Grow(s.entry[:0], int(size))[:size]
	_, err = io.ReadFull(s.in, s.entry)
	return err
}

// Close deletes the file.
func (s *Spool) Close() { s.file.Close() }
