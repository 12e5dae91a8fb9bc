package storage

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/kafka"
	"github.com/gregorhq/gregor/internal/record"
	"github.com/gregorhq/gregor/internal/vfs"
)

// InspectedEnd is the end of a log on disk.
type InspectedEnd struct {
	TopicID   kafka.TopicID
	Partition int32
	Epoch     int32 // of the last batch; -1 if there is none
	End       int64
}

// InspectEnds returns where the logs in a log directory end, without changing any file. A log ends at the first invalid
// batch of its last segment. Records that are only in the journal do not count. A directory that does not exist has no
// logs.
func InspectEnds(fs vfs.FS, dir string) (ends []InspectedEnd, err error) {
	names, err := fs.List(dir)
	if errors.Is(err, vfs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("list %s: %w", dir, err)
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
		if err == nil {
			err = end.find(fs, path.Join(dir, name))
		}
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", path.Join(dir, name), err)
		}
		ends = append(ends, end)
	}
	return ends, nil
}

// find reads the newest segment that has a valid batch.
func (e *InspectedEnd) find(fs vfs.FS, dir string) error {
	names, err := fs.List(dir)
	if err != nil {
		return err
	}
	for _, name := range slices.Backward(names) {
		if !strings.HasSuffix(name, logSuffix) {
			continue
		}
		err := InspectLog(fs, path.Join(dir, name), func(_ int64, b record.Batch) error {
			if b.ComputeCRC() != b.CRC() {
				return errCorruptLog
			}
			e.Epoch, e.End = b.LeaderEpoch(), b.LastOffset()+1
			return nil
		})
		if err != nil && !errors.Is(err, errCorruptLog) {
			return err
		}
		if e.Epoch != noEpoch {
			break
		}
	}
	return nil
}
