package sharestate

import "slices"

// Delivery is the delivery state of a record. The values are Kafka's.
type Delivery int8

const (
	Available    Delivery = 0 // a member can acquire the record
	Acquired     Delivery = 1 // a member holds its lock; this state is never stored
	Acknowledged Delivery = 2 // a member has accepted it
	Archiving    Delivery = 3 // it is waiting to be written to the dead-letter topic (KIP-1191)
	Archived     Delivery = 4 // it will not be delivered again
)

// Done reports whether the state is final.
func (d Delivery) Done() bool { return d == Acknowledged || d == Archived }

// Batch is a range of offsets with the same delivery state and delivery count.
type Batch struct {
	First, Last int64
	State       Delivery
	Count       int16
}

// newer reports whether b describes a later point in the life of a record than other does.
func (b Batch) newer(other Batch) bool {
	return b.Count > other.Count || b.Count == other.Count && b.State > other.State
}

// merge applies the batches in change to those in known, and drops all offsets below start. Where batches overlap, the
// newer one wins. The batches in known must be sorted and must not overlap. The same holds for the result.
func merge(known, change []Batch, start int64) []Batch {
	if !ordered(change) {
		half := len(change) / 2
		change = merge(merge(nil, change[:half], start), change[half:], start)
	}
	merged := slices.Grow([]Batch(nil), max(len(skipBelow(known, start)), len(change)))
	for next := start; ; {
		known, change = skipBelow(known, next), skipBelow(change, next)
		if len(known) == 0 {
			if known, change = change, nil; len(known) == 0 {
				return merged
			}
		}
		piece := known[0]
		piece.First = max(piece.First, next)
		if len(change) > 0 {
			other := change[0]
			other.First = max(other.First, next)
			piece = firstPiece(piece, other)
		}
		merged, next = appendBatch(merged, piece), piece.Last+1
	}
}

// firstPiece returns the first range of offsets that results from merging two batches. The range ends just before the
// next offset at which a different batch may be the newer one.
func firstPiece(a, b Batch) Batch {
	if b.First < a.First || b.First == a.First && b.newer(a) {
		a, b = b, a
	}
	if a.First < b.First {
		a.Last = min(a.Last, b.First-1)
	} else {
		a.Last = min(a.Last, b.Last) // the batch that follows b may be newer than a
	}
	return a
}

func skipBelow(batches []Batch, offset int64) []Batch {
	for len(batches) > 0 && batches[0].Last < offset {
		batches = batches[1:]
	}
	return batches
}

// appendBatch appends a batch, or extends the last one if the new batch continues it.
func appendBatch(to []Batch, b Batch) []Batch {
	if n := len(to) - 1; n >= 0 && to[n].Last+1 == b.First && to[n].State == b.State && to[n].Count == b.Count {
		to[n].Last = b.Last
		return to
	}
	return append(to, b)
}

func ordered(batches []Batch) bool {
	for i := 1; i < len(batches); i++ {
		if batches[i].First <= batches[i-1].Last {
			return false
		}
	}
	return true
}

// MaxOffset is the highest offset that a state can contain. It leaves space for arithmetic on offsets.
const MaxOffset = 1 << 62

func (b Batch) invalid() bool {
	return b.First < 0 || b.Last < b.First || b.Last >= MaxOffset || b.State < Available || b.State > Archived ||
		b.Count < 0
}
