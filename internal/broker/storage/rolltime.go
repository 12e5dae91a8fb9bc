package storage

// A quiet segment ages by the node's clock, from its first append. That time must survive a restart, or a node that
// restarts often would never seal the segment, and never compact it. The file's time does not tell it, because each
// append and each replay of the journal changes that. The timestamp of the first batch nearly always does, and costs
// nothing. But a backfill or a producer with a wrong clock can state any time.
//
// So the periodic check compares the two, and stores the node's time in a small file only if they differ. If the node
// stops before that check, or a power cut loses the file, one segment is sealed too early, or begins to age again.

import (
	"fmt"
	"path"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// beginningFile holds a segment's base offset, its first timestamp, and the time of its first append.
const beginningFile = "segment.time"

// beginning is the time of the first append to the active segment.
type beginning struct {
	ms     int64
	known  bool // if not, ms is when the segment was opened
	stored bool // in beginningFile
}

// RollIfDue starts a new segment if the active one is older than segment.ms or max.compaction.lag.ms allows. The caller
// must hold the partition's mutex.
func (l *Log) RollIfDue(nowMs int64) error {
	if err := l.usable(); err != nil {
		return err
	}
	s := l.active()
	if s.size.Load() == 0 {
		return nil
	}
	if nowMs-l.beganMs(nowMs) >= l.Options().maxSegmentMs()-s.jitterMs {
		return l.roll(l.end.Load(), nowMs)
	}
	l.storeBeginning(s)
	return nil
}

// beganMs returns the time of the first append to the active segment.
func (l *Log) beganMs(nowMs int64) int64 {
	s := l.active()
	if !s.began.known {
		s.began = l.loadBeginning(s)
	}
	if s.began.ms > nowMs { // the clock was set back
		s.began = beginning{ms: nowMs, known: true}
	}
	return s.began.ms
}

// beginningKey tells a segment's entry in beginningFile from that of an earlier segment.
func (s *segment) beginningKey() string { return fmt.Sprintf("%d %d ", s.base, s.firstTimestamp) }

func (l *Log) loadBeginning(s *segment) beginning {
	data, _ := vfs.ReadFile(l.dir.fs, path.Join(l.path, beginningFile), 4096)
	if lines, _ := decodeCheckpoint(data); len(lines) == 1 {
		text, ours := strings.CutPrefix(lines[0], s.beginningKey())
		if ms, err := strconv.ParseInt(text, 10, 64); ours && err == nil {
			return beginning{ms: ms, known: true, stored: true}
		}
	}
	if s.firstTimestamp < 0 {
		return beginning{ms: s.began.ms, known: true}
	}
	return beginning{ms: min(s.began.ms, s.firstTimestamp), known: true}
}

// storeBeginning writes beginningFile, unless the first timestamp is right to a second, or to 1% of the segment's life.
func (l *Log) storeBeginning(s *segment) {
	tolerance := max(l.Options().maxSegmentMs()/100, 1000)
	difference := max(s.began.ms-s.firstTimestamp, s.firstTimestamp-s.began.ms)
	agrees := s.firstTimestamp >= 0 && difference <= tolerance
	if agrees || s.began.stored {
		return
	}
	data := encodeCheckpoint([]string{s.beginningKey() + strconv.FormatInt(s.began.ms, 10)})
	err := vfs.ReplaceFile(l.dir.fs, path.Join(l.path, beginningFile), data, false)
	s.began.stored = err == nil // otherwise, the next check tries again
}

// rollByTime reports whether segment.ms or max.compaction.lag.ms requires a new segment for a batch. The age of a
// segment is measured by the timestamps of its batches, or by the clock if they have none. For a backfill,
// max.compaction.lag.ms goes by the clock, too: its batches may all be further apart than that.
func (w *appender) rollByTime(b record.Batch) bool {
	s := w.segment
	if w.position == 0 {
		return false
	}
	limit := w.options.maxSegmentMs() - s.jitterMs
	oldByClock := w.nowMs-s.began.ms > limit
	first, ms := s.firstTimestamp, b.MaxTimestamp()
	if first < 0 || ms < 0 {
		return oldByClock
	}
	if backfill := w.nowMs-ms > limit; backfill && !oldByClock {
		limit = w.options.SegmentMs - s.jitterMs
	}
	return ms-first > limit
}
