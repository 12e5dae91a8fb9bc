package storage

// The default retention counts from a segment's last arrival, so that a backfill stays as long as live records do. A batch has no
// field for that time, and a file beside the segment would cost a write. But the time of the segment's file is the same thing, and
// the logs of all earlier releases have it.
//
// Only appends should change that time. Whatever else writes the file sets it back afterwards: sealing, compaction, an erasure and a move
// to another disk. A follower that copies old records gets their time from the leader. If any of that fails, or a copy of the disk
// has new times, records stay longer, by one retention at most.

import "time"

// lastArrival returns a time after which no record of a segment has arrived.
func (s *segment) lastArrival(nowMs int64) int64 {
	if ms := s.arrivedMs.Load(); ms != 0 {
		return ms
	}
	ms, known := s.modifiedMs()
	if !known {
		ms = nowMs
	}
	s.arrivedMs.CompareAndSwap(0, ms)
	return s.arrivedMs.Load()
}

// modifiedMs returns the time of the last write to a segment's file.
func (s *segment) modifiedMs() (ms int64, known bool) {
	if s.flushTail() != nil {
		return 0, false
	}
	modified, err := s.fs.ModTime(s.path + logSuffix)
	return modified.UnixMilli(), err == nil && modified.Unix() > 0
}

// setArrival stores the time of a segment's last arrival in a file that has its records.
func (s *segment) setArrival(name string, ms int64) {
	s.arrivedMs.Store(ms)
	if s.flushTail() == nil {
		_ = s.fs.SetModTime(name, time.UnixMilli(ms)) // after an error, the records stay longer
	}
}

// inheritArrival gives a finished copy the last arrival of the segments that it replaces.
func (s *segment) inheritArrival(name string, nowMs int64, originals ...*segment) {
	var last int64
	for _, original := range originals {
		last = max(last, original.lastArrival(nowMs))
	}
	s.setArrival(name, last)
}

// arrivedBefore reports whether all records of a segment have arrived before cutoff.
func (t *Timestamps) arrivedBefore(s *segment, cutoff int64) bool {
	now := t.dir.runtime.Now().UnixMilli()
	ms := s.lastArrival(now)
	if clockWasAhead := ms > now+agreementMs; clockWasAhead { // the segment would otherwise stay until that time
		s.setArrival(s.path+logSuffix, now)
	}
	return ms < cutoff
}

// LastArrival returns a time after which no record up to an offset has arrived.
func (l *Log) LastArrival(offset int64) (ms int64) {
	list := l.list()
	return list[max(findSegment(list, offset), 0)].lastArrival(l.dir.runtime.Now().UnixMilli())
}

// Backdate notes that the records from an offset on, and thus all others, had arrived at the leader by some time. The caller must hold
// the partition's mutex.
func (l *Log) Backdate(from, ms int64) {
	list := l.list()
	for _, s := range list[max(findSegment(list, from), 0):] {
		s.setArrival(s.path+logSuffix, ms)
	}
}
