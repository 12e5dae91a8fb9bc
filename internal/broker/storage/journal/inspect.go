package journal

import (
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Contents is what the next start will restore from a journal. The zero value is empty.
type Contents struct {
	logs  map[kafka.TopicPartition]*earlierLog
	files []*journalFile
}

// Part is a byte range of a segment that the journal has.
type Part struct {
	Base     int64 // base offset of the segment
	Position int64 // in the segment's file
	stored   journalPart
}

// Read returns the part's bytes, or none if they are damaged.
func (p Part) Read() ([]byte, error) { return p.stored.appendTo(nil, new([]byte)) }

// Inspect reads the journal in dir without changing it. The caller must close the result.
func Inspect(fs vfs.FS, dir string) (Contents, error) {
	j := &Journal{Config: Config{FS: fs, Path: dir}}
	files, frames, err := j.readFiles()
	if err != nil {
		return Contents{}, err
	}
	chain, err := findChain(frames)
	if err != nil {
		releaseJournalFiles(files)
		return Contents{}, j.damaged(err)
	}
	logs, err := collectParts(chain)
	if err != nil {
		releaseJournalFiles(files)
		return Contents{}, err
	}
	return Contents{logs, files}, nil
}

// Parts returns the intact parts of a log, in the order they were written.
func (c Contents) Parts(tp kafka.TopicPartition, id kafka.TopicID) (parts []Part) {
	l := c.logs[tp]
	if l == nil || l.id != id {
		return nil
	}
	for _, p := range l.parts {
		if p.frame.intact {
			parts = append(parts, Part{Base: p.base, Position: p.position, stored: p})
		}
	}
	return parts
}

// Close releases the files.
func (c Contents) Close() { releaseJournalFiles(c.files) }
