package storage

import (
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// journalContents is what the next start will restore from a journal. The zero value is empty.
type journalContents struct {
	logs  map[kafka.TopicPartition]*earlierLog
	files []*journalFile
}

// inspectedPart says where the journal has a byte range of a segment.
type inspectedPart struct {
	Base     int64 // base offset of the segment
	Position int64 // in the segment's file
	Length   int64
	File     vfs.File // of the journal
	At       int64    // position in that file
}

// readJournal reads the journal in dir without changing it. The caller must close the result, even after an error.
func readJournal(fs vfs.FS, dir string) (journalContents, error) {
	j := &journal{journalConfig: journalConfig{FS: fs, Path: dir}}
	files, frames, err := j.readFiles()
	if err != nil {
		return journalContents{}, err
	}
	chain, _ := findChain(frames) // a damaged journal restores nothing: the node starts only without it
	logs, err := collectParts(chain)
	return journalContents{logs, files}, err
}

// Parts returns the intact parts of a log, in the order they were written.
func (c journalContents) Parts(tp kafka.TopicPartition, id kafka.TopicID) (parts []inspectedPart) {
	l := c.logs[tp]
	if l == nil || l.id != id {
		return nil
	}
	for _, p := range l.parts {
		if p.frame.intact {
			at := p.frame.records + int64(p.at)
			parts = append(parts, inspectedPart{Base: p.base, Position: p.position, Length: int64(p.length), File: p.frame.file, At: at})
		}
	}
	return parts
}

// Close releases the files.
func (c journalContents) Close() { releaseJournalFiles(c.files) }
