package records

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
)

// scanner splits input into fields. Fields alias the scanner's buffers, which are never reused, so callers can keep
// them. Only fields that span two buffers are copied.
type scanner struct {
	in    io.Reader
	data  []byte // data[start:end] has been read but not yet returned
	start int
	end   int
	err   error // why reading ended
	limit int   // maximum field length
	chunk int   // how much to read at a time; 0 for scanChunk
}

const scanChunk = 256 << 10

var (
	errTooLong  = errors.New("too long")
	errCutShort = errors.New("the input ends too early")
)

// until returns the bytes before the next delimiter and skips the delimiter. At the end of the input, it returns the
// remaining bytes, and found is false.
func (s *scanner) until(delimiter []byte) (field []byte, found bool, err error) {
	searched := 0
	for {
		at := -1
		if len(delimiter) == 1 {
			at = bytes.IndexByte(s.data[s.start+searched:s.end], delimiter[0])
		} else {
			at = bytes.Index(s.data[s.start+searched:s.end], delimiter)
		}
		if at >= 0 {
			at += s.start + searched
			field = s.data[s.start:at:at]
			s.start = at + len(delimiter)
			return field, true, s.bounded(field)
		}
		searched = max(0, s.end-s.start-len(delimiter)+1)
		if searched > s.limit {
			return nil, false, errTooLong
		}
		if !s.more() {
			field = s.data[s.start:s.end:s.end]
			s.start = s.end
			return field, false, s.failure()
		}
	}
}

// peekLine returns the rest of the current line, and leaves it unread.
func (s *scanner) peekLine() ([]byte, error) {
	line, found, err := s.until(newline)
	if s.start -= len(line); found {
		s.start--
	}
	return line, err
}

func (s *scanner) bounded(field []byte) error {
	if len(field) > s.limit {
		return errTooLong
	}
	return nil
}

// take returns exactly n bytes.
func (s *scanner) take(n int) ([]byte, error) {
	if n > s.limit {
		return nil, errTooLong
	}
	for s.end-s.start < n {
		if !s.more() {
			if err := s.failure(); err != nil {
				return nil, err
			}
			return nil, errCutShort
		}
	}
	field := s.data[s.start : s.start+n : s.start+n]
	s.start += n
	return field, nil
}

// finished reports whether all input has been consumed.
func (s *scanner) finished() bool {
	return s.start == s.end && !s.more()
}

// failure returns the error that ended reading, or nil at the end of the input.
func (s *scanner) failure() error {
	if s.err == io.EOF {
		return nil
	}
	return s.err
}

// more reads more input and reports whether there was any.
func (s *scanner) more() bool {
	if s.err != nil {
		return false
	}
	if s.chunk == 0 {
		s.chunk = scanChunk
	}
	if len(s.data)-s.end <= s.chunk/64 {
		fresh := make([]byte, max(s.chunk, 2*(s.end-s.start)))
		s.end = copy(fresh, s.data[s.start:s.end])
		s.data, s.start = fresh, 0
	}
	for {
		n, err := s.in.Read(s.data[s.end:])
		s.end += n
		if err != nil {
			s.err = err
		}
		if n > 0 || err != nil {
			return n > 0
		}
	}
}

// interruptibleReader reads ahead in a goroutine, so that canceling the context interrupts a wait on a terminal or
// pipe. If a read never returns, the goroutine lives until the process exits.
type interruptibleReader struct {
	ctx    context.Context
	chunks chan []byte
	done   chan error
	rest   []byte
	err    error
}

func newInterruptibleReader(ctx context.Context, in io.Reader) *interruptibleReader {
	r := &interruptibleReader{ctx: ctx, chunks: make(chan []byte, 4), done: make(chan error, 1)}
	go func() {
		for {
			chunk := make([]byte, scanChunk)
			n, err := in.Read(chunk)
			if n > 0 {
				select {
				case r.chunks <- chunk[:n]:
				case <-ctx.Done():
					return
				}
			}
			if err != nil {
				r.done <- err
				close(r.chunks)
				return
			}
		}
	}()
	return r
}

func (r *interruptibleReader) Read(p []byte) (int, error) {
	if len(r.rest) == 0 {
		select {
		case chunk, ok := <-r.chunks:
			if !ok {
				if r.err == nil {
					r.err = <-r.done
				}
				return 0, r.err
			}
			r.rest = chunk
		case <-r.ctx.Done():
			return 0, fmt.Errorf("interrupted: %w", r.ctx.Err())
		}
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
