package storage

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// InspectedEnd is the end of a log on disk.
type InspectedEnd struct {
	TopicID   kafka.TopicID
	Partition int32
	Epoch     int32 // of the last batch; -1 if there is none
	End       int64
}

// InspectEnds returns where the logs in a log directory end, without changing any file. A log ends at the first invalid
// batch of its last segment, unless the journal has the batches from there on. A directory that does not exist has no
// logs.
func InspectEnds(fs vfs.FS, dir string) (ends []InspectedEnd, err error) {
	names, err := fs.List(dir)
	if errors.Is(err, vfs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("list %s: %w", dir, err)
	}
	journaled, files, err := inspectJournal(fs, dir)
	defer func() {
		for _, f := range files {
			_ = f.file.Release() // it was only read
		}
	}()
	if err != nil {
		return nil, fmt.Errorf("read the journal in %s: %w", dir, err)
	}
	for _, name := range names {
		name, isDirectory := strings.CutSuffix(name, "/")
		tp, ok := parsePartitionDirectory(name)
		if !isDirectory || !ok {
			continue
		}
		id, err := readTopicID(fs, path.Join(dir, name))
		if errors.Is(err, vfs.ErrNotExist) || errors.Is(err, ErrTopicIDMismatch) {
			continue // no node would serve this log
		}
		end := InspectedEnd{TopicID: id, Partition: tp.Partition, Epoch: noEpoch}
		var parts []journalPart
		if l := journaled[tp]; l != nil && l.id == id {
			parts = l.parts
		}
		if err == nil {
			err = end.find(fs, path.Join(dir, name), parts)
		}
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", path.Join(dir, name), err)
		}
		ends = append(ends, end)
	}
	return ends, nil
}

// inspectJournal returns what the next start will restore from a directory's journal. The caller must release the files.
func inspectJournal(fs vfs.FS, dir string) (map[kafka.TopicPartition]*earlierLog, []*journalFile, error) {
	if meta, _, err := ReadMeta(fs, dir); err != nil || !meta.Journal {
		return nil, nil, err // see identity.loadMeta
	}
	j := journal{directory: &Directory{fs: fs, path: dir}}
	files, frames, err := j.readFiles()
	if err != nil {
		return nil, nil, err
	}
	chain, _ := findChain(frames) // a damaged journal restores nothing: the node starts only without it
	logs, err := collectParts(chain)
	return logs, files, err
}

// find reads the newest segment that has a valid batch, in its file or in the journal's parts.
func (e *InspectedEnd) find(fs vfs.FS, dir string, parts []journalPart) error {
	names, err := fs.List(dir)
	if err != nil {
		return err
	}
	for _, name := range slices.Backward(names) {
		base, ok := parseSegmentName(name)
		if !ok {
			continue
		}
		var size int64 // of the valid batches so far
		visit := func(_ int64, b record.Batch) error {
			if b.ComputeCRC() != b.CRC() {
				return errCorruptLog
			}
			e.Epoch, e.End, size = b.LeaderEpoch(), b.LastOffset()+1, size+b.Size()
			return nil
		}
		if err := InspectLog(fs, path.Join(dir, name), visit); err != nil && !errors.Is(err, errCorruptLog) {
			return err
		}
		for _, part := range parts {
			known := size - part.position
			if part.base != base || !part.frame.intact || known < 0 || known >= int64(part.length) {
				continue
			}
			at := part.frame.records + int64(part.at)
			w := newScanner(part.frame.file, at+known, at+int64(part.length))
			err := w.each(visit)
			if w.close(); err != nil && !errors.Is(err, errCorruptLog) {
				return err
			}
		}
		if e.Epoch != noEpoch {
			break
		}
	}
	return nil
}
