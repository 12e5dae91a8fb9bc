package blocks

// A step that keeps the last version of each key also keeps a mark for a deleted one, since an older version can still be on its way
// from another partition. A sweep removes the marks that have done their job, in three steps:
//
//  1. Once there are enough marks, it notes the present moment, and the offsets of the marks that it knows.
//  2. It waits until producers have had the time to deliver what they had sent by then, and until the query has applied all of that.
//  3. It reads the store, and deletes the marks up to those offsets, unless their timestamps are after that moment.
//
// Nothing of this is stored. After a restart, the first keys of the store stand for all, until a sweep has counted them.

import (
	"iter"
	"maps"
	"time"
)

const (
	// rowsPerMark keeps the cost of sweeps in proportion to the deletions.
	rowsPerMark = 4
	// spreadWait applies once a key has had records in two partitions. It is the default of delete.retention.ms, after which a SELECT
	// does not find the deletion either.
	spreadWait = 24 * time.Hour
)

// Mark is the record that has deleted a key.
type Mark struct{ Partition, Offset, Time int64 }

// Arrivals is what a query knows of the records that are on their way. Moments are in milliseconds of the cluster's time.
type Arrivals struct {
	Now func() time.Time
	// Wait is how long a producer can take to deliver a record.
	Wait time.Duration
	// IsComplete reports whether the query has applied all that its inputs had at a moment. The caller repeats it until then.
	IsComplete func(moment int64) bool
}

// Deletions sweeps the marks out of one store. A nil one leaves them.
type Deletions struct {
	Arrivals
	// Entries returns the keys from one on, with their marks, or nil for a row. It begins with the first if from is nil.
	Entries func(from []byte) iter.Seq2[[]byte, *Mark]
	Delete  func(key []byte)

	rows, marks int64           // what the last sweep has left, and the deletions since
	offsets     map[int64]int64 // of the last mark in each partition
	hasCounted  bool
	sweep       *sweep
}

type sweep struct {
	moment  int64
	offsets map[int64]int64
	from    []byte // nil until it reads
}

// Note is called for each new mark.
func (d *Deletions) Note(m Mark) {
	if d == nil {
		return
	}
	if d.offsets == nil {
		d.offsets = map[int64]int64{}
	}
	d.marks, d.offsets[m.Partition] = d.marks+1, max(d.offsets[m.Partition], m.Offset)
}

// NoteSpread is called when a key has records in two partitions. Their writers then race as a rule, and can be far apart.
func (d *Deletions) NoteSpread() {
	if d != nil {
		d.Wait = max(d.Wait, spreadWait)
	}
}

// Work goes on with a sweep, until it is told to stop.
func (d *Deletions) Work(isOver func() bool) {
	if d == nil {
		return
	}
	if !d.hasCounted {
		d.hasCounted = true
		d.sweepSome(&sweep{})
	}
	if d.sweep == nil && d.marks*rowsPerMark > d.rows {
		d.sweep = &sweep{moment: d.Now().UnixMilli(), offsets: maps.Clone(d.offsets)}
	}
	for d.sweep != nil && d.IsComplete(d.sweep.moment+d.Wait.Milliseconds()) && !isOver() {
		if d.sweepSome(d.sweep); d.sweep.from == nil {
			d.sweep = nil
		}
	}
}

func (d *Deletions) sweepSome(s *sweep) {
	const mostKeys = 1024
	if s.from == nil {
		d.rows, d.marks = 0, 0
	}
	var done [][]byte
	from, count := s.from, 0
	s.from = nil
	for key, m := range d.Entries(from) {
		if count++; count > mostKeys {
			s.from = key
			break
		}
		switch {
		case m == nil:
			d.rows++
		case s.covers(m):
			done = append(done, key)
		default:
			d.Note(*m)
		}
	}
	for _, key := range done {
		d.Delete(key)
	}
}

func (s *sweep) covers(m *Mark) bool {
	last, isKnown := s.offsets[m.Partition]
	return isKnown && m.Offset <= last && m.Time <= s.moment
}
