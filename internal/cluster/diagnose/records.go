package diagnose

// This file defines a number of records and a group's lag, for the commands, the console, the metrics and the
// connectors. docs/reference/lag.md states the same for users. storage.Log.Count does the counting.

// Amount is a number of records. Transaction markers, aborted records and those that compaction or retention has removed
// do not count.
type Amount struct {
	N int64
	// UpTo means that N is an upper bound.
	UpTo bool
	// Unknown means that some partitions could not be examined. N then covers only the others.
	Unknown bool
}

// Add returns the sum of two amounts.
func (a Amount) Add(b Amount) Amount {
	return Amount{a.N + b.N, a.UpTo || b.UpTo, a.Unknown || b.Unknown}
}

// Records returns the amount as a phrase, such as "up to 1,200 records".
func (a Amount) Records() string {
	switch {
	case a.Unknown:
		return "an unknown number of records"
	case a.UpTo:
		return "up to " + Count(a.N, "record")
	}
	return Count(a.N, "record")
}

// Between returns what the offsets alone say about the number of records in [from, to). Either offset may be Unknown.
func Between(from, to int64) Amount {
	if from < 0 || to < 0 {
		return Amount{Unknown: true}
	}
	return Amount{N: max(to-from, 0), UpTo: from < to}
}

// Cursor is where a reader stands in a partition. Each offset may be Unknown.
//
// A group has a cursor in every partition of the topics that it reads: those in which it has committed an offset, to which
// a member subscribes, or that its sink connector is configured to read.
type Cursor struct {
	Committed  int64 // Unknown if there is no commit yet
	Start, End int64 // the log start offset and the high watermark
	// Share is set for a share group. Committed is then its oldest unfinished record, and later ones may be finished.
	// Unfinished is the number of offsets that are not, as the brokers report it.
	Share      bool
	Unfinished int64
}

// Unread returns the offsets [from, to) that the reader has not passed.
func (c Cursor) Unread() (from, to int64) { return max(c.Committed, c.Start), c.End }

// Lag returns the reader's lag, given the number of records in Unread.
func (c Cursor) Lag(unread Amount) Amount {
	if unread.Unknown {
		return unread
	}
	lag := unread
	if from, to := c.Unread(); c.Committed < 0 || c.Share && c.Unfinished < 0 {
		lag.UpTo = true // the reader may have begun at the end, or may have read without committing
	} else if c.Share && c.Unfinished < to-from {
		// Some offsets are finished. Unless all offsets are records, it is unknown how many of the others are.
		lag = Amount{N: min(unread.N, c.Unfinished), UpTo: unread.UpTo || unread.N < to-from || c.Committed < from}
	}
	lag.UpTo = lag.UpTo && lag.N > 0
	return lag
}
