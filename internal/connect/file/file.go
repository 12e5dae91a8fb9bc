// Package file implements connectors that read lines from a file, and write lines to a file.
package file

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

// Plugins returns the connectors. The version argument is the Kafka Connect version.
func Plugins(version string) []*connect.Plugin {
	return []*connect.Plugin{
		{
			Class: "org.apache.kafka.connect.file.FileStreamSourceConnector", Version: version, Source: newSource,
			Options: []connect.Option{
				{Name: "file", Required: true, Importance: "HIGH", File: connect.FileName, Doc: "The file to read. If it does not exist, the connector waits for it."},
				{Name: "topic", Required: true, Importance: "HIGH", Doc: "The topic for the lines."},
				{Name: "batch.size", Type: connect.IntOption, Default: "2000", Importance: "LOW", Doc: "The maximum number of lines that the connector writes at a time."},
			},
		},
		{
			Class: "org.apache.kafka.connect.file.FileStreamSinkConnector", Version: version, Sink: newSink,
			Options: []connect.Option{
				{Name: "file", Required: true, Importance: "HIGH", File: connect.FileName, Doc: "The file to which the connector appends record values, one per line."},
			},
		},
	}
}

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
	position    int64
	file        *os.File // nil while the file does not exist
	reader      *bufio.Reader
}

var lineSchema = &connect.Schema{Type: connect.TypeString}

func newSource(_ context.Context, config connect.Config, positions func(map[string]any) map[string]any) (connect.Source, error) {
	s := &source{name: config["file"], topic: config["topic"], batch: max(config.Int("batch.size"), 1)}
	s.id, s.reader = map[string]any{"filename": s.name}, bufio.NewReaderSize(nil, maxLine+1)
	s.position, _ = positions(s.id)["position"].(int64)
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
// old file, and then continues with the beginning of the new one.
func (s *source) read() (records []connect.SourceRecord, err error) {
	if s.file == nil {
		if s.file, err = os.Open(s.name); errors.Is(err, fs.ErrNotExist) {
			return nil, nil
		} else if err != nil {
			return nil, err
		}
	}
	opened, err := s.file.Stat()
	if err != nil {
		return nil, err
	}
	if opened.Size() < s.position { // the file was truncated
		s.position = 0
	}
	named, err := os.Stat(s.name)
	replaced := err == nil && !os.SameFile(opened, named)
	if records, err = s.lines(); len(records) > 0 || err != nil || !replaced {
		return records, err
	}
	err = s.file.Close()
	s.file, s.position = nil, 0
	// Store the position now, so that the next task does not apply the old file's position to the new file.
	return []connect.SourceRecord{{Source: s.id, Position: map[string]any{"position": s.position}}}, err
}

// lines returns a batch of the complete lines after the position.
func (s *source) lines() (records []connect.SourceRecord, err error) {
	if _, err := s.file.Seek(s.position, io.SeekStart); err != nil {
		return nil, err
	}
	s.reader.Reset(s.file)
	for start := s.position; len(records) < s.batch && s.position-start < maxBatch; {
		line, err := s.reader.ReadSlice('\n')
		if err == io.EOF { // the line is not complete yet
			break
		} else if errors.Is(err, bufio.ErrBufferFull) {
			return nil, errLongLine
		} else if err != nil {
			return nil, err
		}
		s.position += int64(len(line))
		text := string(bytes.TrimSuffix(line[:len(line)-1], []byte("\r")))
		records = append(records, connect.SourceRecord{
			Record: connect.Record{Topic: s.topic, ValueSchema: lineSchema, Value: text},
			Source: s.id, Position: map[string]any{"position": s.position},
		})
	}
	return records, nil
}

func (s *source) Close() error {
	if s.file == nil {
		return nil
	}
	return s.file.Close()
}

// sink appends record values to a file.
type sink struct{ file *os.File }

func newSink(_ context.Context, config connect.Config) (connect.Sink, error) {
	file, err := os.OpenFile(config["file"], os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	return &sink{file}, err
}

func (s *sink) Put(_ context.Context, records []*connect.Record) error {
	var b bytes.Buffer
	for _, r := range records {
		if r.Value == nil {
			b.WriteString("null\n")
		} else {
			b.WriteString(convert.FormatText(r.ValueSchema, r.Value) + "\n")
		}
	}
	_, err := s.file.Write(b.Bytes())
	return err
}

func (s *sink) Flush(context.Context) error { return s.file.Sync() }

func (s *sink) Close() error { return s.file.Close() }
