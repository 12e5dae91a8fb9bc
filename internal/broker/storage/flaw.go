package storage

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// A flaw is damage in the middle of a log: a batch with a wrong checksum, or a missing segment. Unlike damage at the
// end, it does not keep the log from working. Taking the log offline would turn one bad batch from last year into an
// outage, so the log only refuses to read the affected offsets. Package replica takes it offline if another replica
// can replace it.
//
// A small file next to the segment records the flaw, so that a restart does not hide it. The first scrub after the
// restart checks the segment again, and removes that file if an operator has restored the segment.

const flawSuffix = ".damaged"

// Flaw is a range of offsets that cannot be read. If a segment has several, its Flaw spans all of them.
type Flaw struct {
	From, To int64 // To is the first offset after the range
	Reason   string

	position int64 // where the valid batches before From end in the segment's file
}

// flaws records the flaws of a log's segments. Each segment's mu guards its own.
type flaws struct {
	*home
	seen atomic.Bool // some segment has or had a flaw
}

// Flaw returns the first flaw that affects readable offsets, or nil.
func (l *Log) Flaw() *Flaw { return l.flaws.first(l) }

func (all *flaws) first(log segmentSource) *Flaw {
	if !all.seen.Load() {
		return nil
	}
	for _, s := range log.list() {
		if f := s.flaw.Load(); f != nil && f.To > log.LogStart() {
			return f
		}
	}
	return nil
}

// Damage returns why the log is damaged, or "" if Damaged is false.
func (l *Log) Damage() string {
	if !l.Damaged() {
		return ""
	}
	return l.broken.Load().err.Error()
}

// suspension is the reason that TakeOffline was given.
type suspension struct{ error }

// TakeOffline marks the log as damaged.
func (l *Log) TakeOffline(reason string) { l.fail(suspension{errors.New(reason)}) }

// Suspended reports whether the log is offline only because of a flaw, so that it may work if it is opened again.
func (l *Log) Suspended() bool {
	if !l.Damaged() || l.Flaw() == nil {
		return false
	}
	err := l.broken.Load().err
	return errors.Is(err, errCorruptLog) || errors.As(err, new(suspension))
}

// set records a flaw, unless the segment no longer belongs to the log.
func (all *flaws) set(s *segment, f Flaw) {
	if !all.record(s, f) {
		return
	}
	all.dir.logger.Error("records are damaged and cannot be read; see \"gregor status\"", "partition", all.tp.String(),
		"first_offset", f.From, "last_offset", f.To-1, "reason", f.Reason)
}

// record is like set, but logs nothing. It reports whether the flaw is new.
func (all *flaws) record(s *segment, f Flaw) bool {
	s.mu.Lock() // a retired segment's name may belong to another segment
	defer s.mu.Unlock()
	if known := s.flaw.Load(); s.retired || known != nil && *known == f {
		return false
	}
	s.flaw.Store(&f)
	all.seen.Store(true)
	line := fmt.Sprintf("%d %d %d %q", f.From, f.To, f.position, f.Reason)
	_ = vfs.WriteFile(all.dir.essential, s.path+flawSuffix, encodeCheckpoint([]string{line})) // a scrub finds it again
	return true
}

// flawFrom returns a flaw that extends from a position to the end of a segment, whose last offset is to-1.
func flawFrom(from, to, position int64, reason string) Flaw {
	return Flaw{From: from, To: max(to, from+1), Reason: reason, position: position}
}

// clear forgets a segment's flaw after a scrub has found the segment intact.
func (all *flaws) clear(s *segment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.retired && s.flaw.Swap(nil) != nil {
		_ = all.dir.fs.Remove(s.path + flawSuffix) // otherwise, the next process checks the segment again
		all.dir.logger.Info("damaged segment is intact again", "partition", all.tp.String(), "segment", s.path+logSuffix)
	}
}

// load reads the flaw that an earlier process recorded for a segment. It ignores an unreadable record.
func (all *flaws) load(s *segment) {
	data, _ := vfs.ReadFile(all.dir.fs, s.path+flawSuffix, 1<<20)
	lines, err := decodeCheckpoint(data)
	if err != nil || len(lines) != 1 {
		return
	}
	var f Flaw
	if _, err := fmt.Sscanf(lines[0], "%d %d %d", &f.From, &f.To, &f.position); err != nil {
		return
	}
	f.Reason, _ = strconv.Unquote(lines[0][max(strings.IndexByte(lines[0], '"'), 0):])
	f.position = min(f.position, s.size.Load())
	s.flaw.Store(&f)
	all.seen.Store(true)
}

func gapReason(s *segment, from, to int64) string {
	return fmt.Sprintf("offsets %d to %d are missing after %s", from, to-1, s.path+logSuffix)
}
