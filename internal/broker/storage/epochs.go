package storage

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// epochStart is the first offset of a leader epoch (KIP-101). A log has a list of these entries, in which both the
// epochs and the offsets increase.
//
// The list is stored in leader-epoch-checkpoint. After a crash the file may lack the latest epochs. It always has the
// epochs that start below the recovery point. Recovery finds the later epochs by reading the batches, each of which
// carries its epoch.
type epochStart struct {
	epoch int32
	start int64
}

const (
	noEpoch  = -1
	noOffset = -1
)

// epochs is a log's list of leader epochs. The log's writer changes it, and readers need no lock.
type epochs struct {
	starts atomic.Pointer[[]epochStart] // replaced, never modified
	file   sync.Mutex                   // held while leader-epoch-checkpoint is written
	dirty  atomic.Bool                  // some epochs have not been written to that file yet
}

func (e *epochs) list() []epochStart { return *e.starts.Load() }

func (e *epochs) set(list []epochStart) {
	e.starts.Store(&list)
	e.dirty.Store(true)
}

// begin records where an epoch starts. It drops any existing epochs that start at or after that offset, because
// they hold no records.
func (e *epochs) begin(epoch int32, start int64) {
	list := e.list()
	keep := len(list)
	for keep > 0 && (list[keep-1].epoch >= epoch || list[keep-1].start >= start) {
		keep--
	}
	e.set(append(list[:keep:keep], epochStart{epoch, start}))
}

// LatestEpoch returns the latest leader epoch of the log, or -1.
func (l *Log) LatestEpoch() int32 { return l.epochs.latest() }

func (e *epochs) latest() int32 {
	list := e.list()
	if len(list) == 0 {
		return noEpoch
	}
	return list[len(list)-1].epoch
}

// EpochAt returns the leader epoch that an offset belongs to, or -1.
func (l *Log) EpochAt(offset int64) int32 { return l.epochs.at(offset) }

func (e *epochs) at(offset int64) int32 {
	list := e.list()
	i := sort.Search(len(list), func(i int) bool { return list[i].start > offset })
	if i == 0 {
		return noEpoch
	}
	return list[i-1].epoch
}

// EndOffsetForEpoch returns the largest known epoch that is less than or equal to the requested epoch, along with the
// end offset of the returned epoch (KIP-101, KIP-279). It returns -1, -1 if the log has no epochs or the requested
// epoch is newer than all of them. If the requested epoch is older than all of them, it returns the requested epoch and
// the start offset of the first known epoch.
func (l *Log) EndOffsetForEpoch(epoch int32) (found int32, end int64) {
	list := l.epochs.list()
	if epoch < 0 || len(list) == 0 || epoch > list[len(list)-1].epoch {
		return noEpoch, noOffset
	}
	if epoch == list[len(list)-1].epoch {
		return epoch, l.end.Load()
	}
	above := sort.Search(len(list), func(i int) bool { return list[i].epoch > epoch })
	if above == 0 {
		return epoch, list[0].start
	}
	return list[above-1].epoch, list[above].start
}

// AssignEpochStart records that an epoch starts at the log end offset, unless the log already has this epoch or a later
// one. The caller must hold the partition's mutex.
func (l *Log) AssignEpochStart(epoch int32) error {
	if err := l.usable(); err != nil {
		return err
	}
	if l.producers.enter(epoch); epoch > l.LatestEpoch() {
		l.epochs.begin(epoch, l.end.Load())
	}
	return nil
}

// truncate drops the epochs that start at or after end.
func (e *epochs) truncate(end int64) {
	list := e.list()
	keep := sort.Search(len(list), func(i int) bool { return list[i].start >= end })
	if keep < len(list) {
		e.set(list[:keep:keep])
	}
}

// advance adjusts the list for a new log start offset. It drops the epochs that end before that offset, and moves
// the start of the first remaining epoch up to the offset.
func (e *epochs) advance(start int64) {
	list := e.list()
	first := sort.Search(len(list), func(i int) bool { return list[i].start > start }) - 1
	if first < 0 || first == 0 && list[0].start == start {
		return
	}
	moved := append([]epochStart{{list[first].epoch, start}}, list[first+1:]...)
	e.set(moved)
}

// encode returns the content of leader-epoch-checkpoint.
func (e *epochs) encode() []byte {
	var lines []string
	for _, one := range e.list() {
		lines = append(lines, fmt.Sprintf("%d %d", one.epoch, one.start))
	}
	return encodeCheckpoint(lines)
}

// writeEpochs writes the leader-epoch-checkpoint file of every log that has new epochs. The caller need not hold the
// partitions' mutexes.
func (d *Directory) writeEpochs(logs []*Log) error {
	dirty := slices.DeleteFunc(slices.Clone(logs), func(l *Log) bool { return !l.epochs.dirty.Load() })
	for group := range slices.Chunk(dirty, d.groupSize()) {
		if err := d.writeEpochsOf(group); err != nil {
			return err
		}
	}
	return nil
}

// writeEpochsOf writes the leader-epoch-checkpoint files of a group of logs. It holds all of their epochs.file locks
// while it does so. Only one checkpoint runs at a time, so this cannot deadlock.
func (d *Directory) writeEpochsOf(logs []*Log) error {
	var files []vfs.FileContent
	var written []*Log
	for _, l := range logs {
		l.epochs.file.Lock()
		defer l.epochs.file.Unlock()
		// If the log was deleted, its path may already belong to a new log.
		if !l.isClosed() && l.epochs.dirty.Swap(false) {
			files = append(files, vfs.FileContent{Name: path.Join(l.path, leaderEpochFile), Data: l.epochs.encode()})
			written = append(written, l)
		}
	}
	err := vfs.WriteFiles(d.essential, files)
	if err != nil {
		for _, l := range written {
			l.epochs.dirty.Store(true)
		}
	}
	return err
}

// readEpochs reads the leader-epoch-checkpoint file of a log. It returns nil if the file does not exist.
func readEpochs(fs vfs.FS, directory string) ([]epochStart, error) {
	name := path.Join(directory, leaderEpochFile)
	data, err := vfs.ReadFile(fs, name, checkpointMaxBytes)
	if errors.Is(err, vfs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	lines, err := decodeCheckpoint(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	list := make([]epochStart, 0, len(lines))
	for _, line := range lines {
		first, second, _ := strings.Cut(line, " ")
		epoch, err1 := strconv.ParseInt(first, 10, 32)
		start, err2 := strconv.ParseInt(second, 10, 64)
		if err1 != nil || err2 != nil ||
			len(list) > 0 && (int32(epoch) <= list[len(list)-1].epoch || start <= list[len(list)-1].start) {
			return nil, fmt.Errorf("%s: %w", name, errBadCheckpoint)
		}
		list = append(list, epochStart{int32(epoch), start})
	}
	return list, nil
}
