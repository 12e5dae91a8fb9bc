package storage

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage/journal"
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
	journaled, err := inspectJournal(fs, dir)
	if err != nil {
		return nil, fmt.Errorf("read the journal in %s: %w", dir, err)
	}
	defer journaled.Close()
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
		if err == nil {
			err = end.find(fs, path.Join(dir, name), journaled.Parts(tp, id))
		}
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", path.Join(dir, name), err)
		}
		ends = append(ends, end)
	}
	return ends, nil
}

// inspectJournal returns what the next start will restore from a directory's journal. The caller must close it.
func inspectJournal(fs vfs.FS, dir string) (journal.Contents, error) {
	if meta, _, err := ReadMeta(fs, dir); err != nil || !meta.Journal {
		return journal.Contents{}, err // see identity.loadMeta
	}
	return journal.Inspect(fs, dir)
}

// find reads the newest segment that has a valid batch, in its file or in the journal's parts.
func (e *InspectedEnd) find(fs vfs.FS, dir string, parts []journal.Part) error {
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
			known := size - part.Position
			if part.Base != base || known < 0 {
				continue
			}
			if err := visitPart(part, known, visit); err != nil && !errors.Is(err, errCorruptLog) {
				return err
			}
		}
		if e.Epoch != noEpoch {
			break
		}
	}
	return nil
}

// visitPart visits the batches of a journal's part, from a position in it.
func visitPart(part journal.Part, from int64, visit func(int64, record.Batch) error) error {
	data, err := part.Read()
	if err != nil || from >= int64(len(data)) {
		return err
	}
	w := newScanner(partFile{reader: bytes.NewReader(data)}, from, int64(len(data)))
	defer w.close()
	return w.each(visit)
}

// partFile lets a walker read a journal's part.
type partFile struct {
	vfs.File
	reader *bytes.Reader
}

func (f partFile) Name() string                           { return "the journal" }
func (f partFile) ReadAt(p []byte, at int64) (int, error) { return f.reader.ReadAt(p, at) }
