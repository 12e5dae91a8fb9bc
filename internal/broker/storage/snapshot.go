package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// A producer snapshot, <offset>.snapshot, holds the producer state as of that offset. Without a snapshot, recovery
// would read the whole log to rebuild the state. The format is Kafka's, with big-endian integers:
//
//	version  int16   1
//	crc      uint32  CRC-32C of everything after it
//	count    int32
//	count × { producerId int64, epoch int16, lastSequence int32, lastOffset int64, offsetDelta int32, timestamp int64,
//	          coordinatorEpoch int32, currentTxnFirstOffset int64 }
//
// Kafka stores only the last batch of each producer. Gregor stores up to producerWindow batches, so that a restarted
// broker recognizes a retry of any of them as a duplicate instead of rejecting it as out of order. The extra batches
// are stored at the end of the file, where Kafka does not look:
//
//	count    int32
//	count × { producerId int64, lastSequence int32, lastOffset int64, offsetDelta int32, timestamp int64 }   oldest first
//	own      int8    1, only if the log has reached OwnEpoch
//
// Most files are not synced. A torn snapshot fails its checksum, and recovery falls back to an older snapshot or to
// reading the log.
const (
	snapshotVersion    = 1
	snapshotHeader     = 6
	snapshotEntrySize  = 46
	snapshotEarlier    = 32 // size of the entry for one of the extra batches
	snapshotEveryBytes = 16 << 20
)

var errBadSnapshot = errors.New("damaged producer snapshot")

func (p *producers) encode() []byte {
	list := p.sorted()
	out := make([]byte, snapshotHeader, snapshotHeader+8+len(list)*(snapshotEntrySize+4*snapshotEarlier))
	binary.BigEndian.PutUint16(out, snapshotVersion)
	out = binary.BigEndian.AppendUint32(out, uint32(len(list)))
	earlier := 0
	for _, s := range list {
		last := producerBatch{lastSequence: -1, lastOffset: -1, timestamp: s.lastTimestamp}
		if s.count > 0 {
			last = s.batches[s.count-1]
			earlier += int(s.count) - 1
		}
		out = binary.BigEndian.AppendUint64(out, uint64(s.id))
		out = binary.BigEndian.AppendUint16(out, uint16(s.epoch))
		out = binary.BigEndian.AppendUint32(out, uint32(last.lastSequence))
		out = binary.BigEndian.AppendUint64(out, uint64(last.lastOffset))
		out = binary.BigEndian.AppendUint32(out, uint32(last.offsetDelta))
		out = binary.BigEndian.AppendUint64(out, uint64(s.lastTimestamp))
		out = binary.BigEndian.AppendUint32(out, uint32(s.coordinatorEpoch))
		out = binary.BigEndian.AppendUint64(out, uint64(s.txnFirstOffset))
	}
	out = binary.BigEndian.AppendUint32(out, uint32(earlier))
	for _, s := range list {
		for i := range int(s.count) - 1 {
			b := &s.batches[i]
			out = binary.BigEndian.AppendUint64(out, uint64(s.id))
			out = binary.BigEndian.AppendUint32(out, uint32(b.lastSequence))
			out = binary.BigEndian.AppendUint64(out, uint64(b.lastOffset))
			out = binary.BigEndian.AppendUint32(out, uint32(b.offsetDelta))
			out = binary.BigEndian.AppendUint64(out, uint64(b.timestamp))
		}
	}
	if p.own {
		out = append(out, 1)
	}
	binary.BigEndian.PutUint32(out[2:], crc32.Checksum(out[snapshotHeader:], record.Castagnoli))
	return out
}

func decodeProducers(data []byte) (*producers, error) {
	if len(data) < snapshotHeader+4 || binary.BigEndian.Uint16(data) != snapshotVersion ||
		binary.BigEndian.Uint32(data[2:]) != crc32.Checksum(data[snapshotHeader:], record.Castagnoli) {
		return nil, errBadSnapshot
	}
	count := int64(int32(binary.BigEndian.Uint32(data[snapshotHeader:])))
	rest := data[snapshotHeader+4:]
	if count < 0 || count*snapshotEntrySize > int64(len(rest)) {
		return nil, errBadSnapshot
	}
	p := newProducers()
	for range count {
		s := &producerState{
			id:               int64(binary.BigEndian.Uint64(rest)),
			epoch:            int16(binary.BigEndian.Uint16(rest[8:])),
			lastTimestamp:    int64(binary.BigEndian.Uint64(rest[26:])),
			coordinatorEpoch: int32(binary.BigEndian.Uint32(rest[34:])),
			txnFirstOffset:   int64(binary.BigEndian.Uint64(rest[38:])),
		}
		last := producerBatch{
			lastSequence: int32(binary.BigEndian.Uint32(rest[10:])),
			lastOffset:   int64(binary.BigEndian.Uint64(rest[14:])),
			offsetDelta:  int32(binary.BigEndian.Uint32(rest[22:])),
			timestamp:    s.lastTimestamp,
		}
		if last.lastSequence >= 0 && last.offsetDelta >= 0 {
			s.batches[0], s.count = last, 1
		}
		p.byID[s.id] = s
		if s.txnFirstOffset >= 0 {
			p.open = append(p.open, s.txnFirstOffset)
		}
		rest = rest[snapshotEntrySize:]
	}
	slices.Sort(p.open)
	return p, p.decodeEarlier(rest)
}

func (p *producers) decodeEarlier(rest []byte) error {
	if len(rest) < 4 {
		return nil // written by Kafka
	}
	count := int64(int32(binary.BigEndian.Uint32(rest)))
	rest = rest[4:]
	if count < 0 || count*snapshotEarlier > int64(len(rest)) {
		return errBadSnapshot
	}
	for range count {
		s := p.byID[int64(binary.BigEndian.Uint64(rest))]
		if s == nil || s.count == 0 || s.count == producerWindow {
			return errBadSnapshot
		}
		s.batches[s.count] = s.batches[s.count-1]
		s.batches[s.count-1] = producerBatch{
			lastSequence: int32(binary.BigEndian.Uint32(rest[8:])),
			lastOffset:   int64(binary.BigEndian.Uint64(rest[12:])),
			offsetDelta:  int32(binary.BigEndian.Uint32(rest[20:])),
			timestamp:    int64(binary.BigEndian.Uint64(rest[24:])),
		}
		s.count++
		rest = rest[snapshotEarlier:]
	}
	p.own = len(rest) > 0
	return nil
}

func snapshotName(dir string, offset int64) string {
	return path.Join(dir, fmt.Sprintf("%020d%s", offset, snapshotSuffix))
}

func parseSnapshotName(name string) (int64, bool) {
	digits, ok := strings.CutSuffix(name, snapshotSuffix)
	if !ok {
		return 0, false
	}
	offset, err := strconv.ParseInt(digits, 10, 64)
	return offset, err == nil && offset >= 0
}

// writeSnapshot writes a snapshot for the log end offset.
func (l *Log) writeSnapshot(end int64) error {
	if err := vfs.ReplaceFile(l.dir.fs, snapshotName(l.path, end), l.producers.encode(), l.Options().Tiered && end == l.list()[0].base); err != nil {
		return err
	}
	if n := len(l.snapshots); n == 0 || l.snapshots[n-1] != end {
		l.snapshots = append(l.snapshots, end)
	}
	l.sinceSnapshot = 0
	return l.pruneSnapshots()
}

// keepSnapshot makes the snapshot at the base of a segment durable, before a tiered log drops the segments that it could
// be rebuilt from. Their records live on in the bucket, so their retries must still be recognized.
func (l *Log) keepSnapshot(base int64) error {
	name := snapshotName(l.path, base)
	if _, found, _ := l.loadSnapshot(base); found == base {
		file, err := l.dir.fs.Open(name)
		if err != nil {
			return err
		}
		return errors.Join(file.Sync(), file.Release(), l.dir.fs.SyncDir(l.path))
	}
	state, err := l.ProducersAt(base)()
	if err == nil {
		err = vfs.WriteFile(l.dir.essential, name, state)
	}
	if i, known := slices.BinarySearch(l.snapshots, base); err == nil && !known {
		l.snapshots = slices.Insert(l.snapshots, i, base)
	}
	return err
}

// snapshotIfDue writes a snapshot each time the log has grown by snapshotEveryBytes. This limits how much data recovery
// must read to rebuild the producer state.
func (l *Log) snapshotIfDue() {
	if l.sinceSnapshot < snapshotEveryBytes {
		return
	}
	if err := l.writeSnapshot(l.end.Load()); err != nil {
		l.dir.health.diskError(err) // the append itself succeeded: the batches are in the log
	}
}

// pruneSnapshots removes snapshots that are no longer useful. It keeps the last two, and those at the start of a
// segment, which are needed to rebuild the producer state after a truncation. Of the snapshots at or below the log
// start offset, it keeps only the last.
func (l *Log) pruneSnapshots() error {
	list := l.list()
	start := l.logStart.Load()
	if l.Options().Tiered {
		start = list[0].base // see keepSnapshot
	}
	var keep []int64
	for i, offset := range l.snapshots {
		needed := i >= len(l.snapshots)-2
		if at := findSegment(list, offset); list[at].base == offset {
			needed = true
		}
		if offset <= start && i+1 < len(l.snapshots) && l.snapshots[i+1] <= start {
			needed = false
		}
		if needed {
			keep = append(keep, offset)
			continue
		}
		if offset < start && l.Options().Tiered { // until the next checkpoint, a crash brings back the segments that start from it
			l.dir.deletions.add(deletion{name: snapshotName(l.path, offset)})
			continue
		}
		if err := l.dir.fs.Remove(snapshotName(l.path, offset)); err != nil && !errors.Is(err, vfs.ErrNotExist) {
			return err
		}
	}
	l.snapshots = keep
	return nil
}

// dropSnapshotsAfter removes the snapshots for offsets above end, which is the new end of the log. The caller must sync
// the directory.
func (l *Log) dropSnapshotsAfter(end int64) error {
	for _, offset := range slices.Backward(l.snapshots) {
		if offset <= end {
			break
		}
		if err := l.dir.fs.Remove(snapshotName(l.path, offset)); err != nil && !errors.Is(err, vfs.ErrNotExist) {
			return err
		}
		l.snapshots = l.snapshots[:len(l.snapshots)-1]
	}
	return nil
}

// loadSnapshot returns the newest usable snapshot at or below the given offset, along with the snapshot's offset. If
// there is none, it returns an empty state and the log's first offset.
func (l *Log) loadSnapshot(most int64) (*producers, int64, error) {
	for _, offset := range slices.Backward(l.snapshots) {
		if offset > most {
			continue
		}
		data, err := vfs.ReadFile(l.dir.fs, snapshotName(l.path, offset), 1<<30)
		if err != nil && !errors.Is(err, vfs.ErrNotExist) {
			return nil, 0, err
		}
		if p, err := decodeProducers(data); err == nil {
			if offset < l.list()[0].base { // their markers may be gone; later records open them again
				for _, s := range p.byID { // any order
					p.setFirstOffset(s, -1)
				}
			}
			return p, offset, nil
		}
		l.dir.logger.Warn("producer snapshot is missing or damaged; using an older snapshot or rebuilding from the log",
			"partition", l.tp.String(), "offset", offset)
	}
	return newProducers(), l.list()[0].base, nil
}
