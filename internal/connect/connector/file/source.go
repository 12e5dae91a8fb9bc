package file

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// pollPause is how often the source checks a file for new lines.
const pollPause = 200 * time.Millisecond

// maxLine is the maximum line length. It is below the brokers' default maximum record size.
const maxLine = 1_000_000

// maxBatch is the size, in bytes, at which a batch is full.
const maxBatch = 8 << 20

var errLongLine = errors.New("the file has a line longer than 1,000,000 bytes")

// source reads lines. Its position is the number of bytes before the next line.
type source struct {
	name, topic string
	id          map[string]any // the source partition
	batch       int
	logger      *slog.Logger
	position    int64
	mark        mark     // of the file to which the position belongs
	file        *os.File // nil while the file does not exist
	reader      *bufio.Reader
	skipping    bool // the position is inside a line that is too long
}

var lineSchema = &connect.Schema{Type: connect.TypeString}

func newSource(ctx context.Context, config connect.Config, positions func(map[string]any) map[string]any) (connect.Source, error) {
	s := &source{name: config["file"], topic: config["topic"], batch: max(config.Int("batch.size"), 1), logger: cmp.Or(host.Of(ctx).Logger, slog.Default())}
	s.id, s.reader = map[string]any{"filename": s.name}, bufio.NewReaderSize(nil, maxLine+2)
	stored := positions(s.id)
	s.position, _ = stored["position"].(int64)
	s.mark = parseMark(stored[markField])
	return s, nil
}

func (s *source) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	for {
		records, err := s.read()
		if len(records) > 0 || err != nil {
			return records, err
		}
		select {
		case <-ctx.Done():
			return nil, nil
		case <-time.After(pollPause):
		}
	}
}

// read returns the next lines. If the file has been replaced by a new one with the same name, read first finishes the
// old file, then reads those that came in between, and then the new one.
func (s *source) read() (records []connect.SourceRecord, err error) {
	if s.file != nil && !s.mark.isIn(s.file) { // the file was truncated, perhaps after it had been copied
		_ = s.Close()
	}
	if s.file == nil {
		if err := s.open(); err != nil || s.file == nil {
			return nil, err
		}
	}
	opened, err := s.file.Stat()
	if err != nil {
		return nil, err
	}
	if opened.Size() < s.position {
		s.position = 0
	}
	named, err := os.Stat(s.name)
	isRotated := err != nil || !os.SameFile(opened, named)
	if records, err = s.lines(false); len(records) > 0 || err != nil || !isRotated {
		return records, err
	}
	next, err := s.successor(opened)
	if next == nil {
		return nil, err
	}
	if records, err = s.lines(true); len(records) > 0 || err != nil {
		return records, errors.Join(err, next.Close())
	}
	s.begin(next)
	if next.Name() != s.name {
		return s.read()
	}
	// Store the position now, so that the next task does not look for the old file.
	return []connect.SourceRecord{{Source: s.id, Position: map[string]any{"position": s.position}}}, nil
}

// begin moves the position to the start of a file.
func (s *source) begin(file *os.File) {
	_ = s.Close() // it was only read
	s.file, s.position, s.mark, s.skipping = file, 0, mark{}, false
}

// lines returns a batch of the lines after the position. The last line needs a line break unless the file is final.
func (s *source) lines(final bool) (records []connect.SourceRecord, err error) {
	if _, err := s.file.Seek(s.position, io.SeekStart); err != nil {
		return nil, err
	}
	s.reader.Reset(s.file)
	order, byteOrderMark := byteOrder(s.file)
	for start := s.position; len(records) < s.batch && (len(records) == 0 || s.position-start < maxBatch); {
		line, err := readLine(s.reader, order)
		long := errors.Is(err, bufio.ErrBufferFull)
		if err == io.EOF && (!final || len(line) == 0) {
			break
		} else if err != nil && err != io.EOF && !long {
			return nil, err
		}
		r := connect.SourceRecord{Record: connect.Record{Topic: s.topic}}
		if long {
			r.Err = fmt.Errorf("%s, at byte %d: %w", s.name, s.position, errLongLine)
		} else if text, invalid := lineText(line, byteOrderMark, s.position == 0); invalid != nil {
			r.Err = fmt.Errorf("%s, at byte %d: %w", s.name, s.position, invalid)
		} else {
			r.ValueSchema, r.Value = lineSchema, text
		}
		skipped := s.skipping
		s.position, s.skipping = s.position+int64(len(line)), long
		if !long { // a restart must not begin inside a line
			r.Source, r.Position = s.id, map[string]any{"position": s.position}
		}
		if !skipped {
			records = append(records, r)
		} else if !long {
			records = append(records, connect.SourceRecord{Source: r.Source, Position: r.Position})
		}
	}
	if len(records) == 0 {
		return nil, nil
	}
	s.mark, err = markOf(s.file, s.position)
	for i := len(records) - 1; i >= 0; i-- {
		if last := records[i].Position; last != nil {
			last[markField] = s.mark.String()
			break
		}
	}
	return records, err
}

// byteOrder returns the byte order of a UTF-16 file and its mark, or nil for any other file.
func byteOrder(file *os.File) (binary.ByteOrder, []byte) {
	start := make([]byte, 2)
	_, _ = file.ReadAt(start, 0)
	order, _ := textfile.Mark(start)
	if order == nil {
		return nil, nil
	}
	return order, start
}

// readLine is like r.ReadSlice('\n'), but also reads UTF-16.
func readLine(r *bufio.Reader, order binary.ByteOrder) ([]byte, error) {
	if order == nil {
		return r.ReadSlice('\n')
	}
	for n := 2; ; n += 2 {
		line, err := r.Peek(n)
		if err != nil || order.Uint16(line[n-2:]) == '\n' {
			_, _ = r.Discard(len(line))
			return line, err
		}
	}
}

// lineText returns a line without its line break, and the first line without a byte order mark.
func lineText(line, byteOrderMark []byte, first bool) (text string, err error) {
	if _, size := textfile.Mark(line); first {
		line = line[size:]
	}
	if byteOrderMark == nil {
		text = string(line)
	} else {
		text, err = textfile.Unchanged(slices.Concat(byteOrderMark, line))
	}
	if invalid, ok := errors.AsType[*textfile.Error](err); ok {
		return "", invalid.Err // without the number of the line, which is always 1
	}
	return strings.TrimSuffix(strings.TrimSuffix(text, "\n"), "\r"), err
}

func (s *source) Close() error {
	file := s.file
	if s.file = nil; file == nil {
		return nil
	}
	return file.Close()
}
