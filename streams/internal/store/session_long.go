package store

import (
	"cmp"
	"slices"
)

// Sessions are stored by their ends, so any later segment could have one that starts early enough for a search. Usually there
// are only a few later segments. But while a Horizon holds the store's time back, there can be hundreds, and each record would
// search them all.
//
// A session in a later segment matches only if it has started in an earlier one. So the store keeps the bounds of these
// sessions in memory, and searches no segment after those of its own time and of the latest start.

const (
	// maxLongSessions limits that memory. With more, the store forgets them all, and searches their segments.
	maxLongSessions = 1 << 14
	// minSweep is the lowest number of sessions at which the store forgets those that its time has reached.
	minSweep = 256
)

type sessionBounds struct{ start, end int64 }

func (b sessionBounds) compare(other sessionBounds) int {
	return cmp.Or(cmp.Compare(b.end, other.end), cmp.Compare(b.start, other.start))
}

// longSessions has the sessions that start in an earlier segment than they end in, and that end after searchedUntil.
type longSessions struct {
	rows           SpanStore
	expiry         Expiry
	byKey          map[string][]sessionBounds // sorted; nil until the first search
	count, sweepAt int
	forgottenUntil int64 // the last end of a session that did not fit
}

// searchedUntil returns the time up to which each search has to read the segments.
func (l *longSessions) searchedUntil() int64 {
	return l.expiry.segmentEnd(max(l.rows.Observed(), l.forgottenUntil))
}

// of returns the sessions of a key, in order. Some may end before searchedUntil, which the call can raise.
func (l *longSessions) of(key []byte) []sessionBounds {
	if l.byKey == nil {
		l.byKey, l.sweepAt = map[string][]sessionBounds{}, minSweep
		for row := range l.rows.LaterSegments() {
			l.note(row)
		}
	}
	return l.byKey[string(key)]
}

// note is called for each row that has been set or deleted.
func (l *longSessions) note(row Span) {
	if l.byKey == nil || l.expiry.Segment(row.Rest) >= l.expiry.Segment(row.Time) {
		return
	}
	sessions, bounds := l.byKey[row.Key], sessionBounds{start: row.Rest, end: row.Time}
	i, isKnown := slices.BinarySearchFunc(sessions, bounds, sessionBounds.compare)
	switch {
	case row.Value == nil && isKnown:
		l.replace(row.Key, slices.Delete(sessions, i, i+1))
	case row.Value != nil && !isKnown && row.Time > l.searchedUntil():
		l.replace(row.Key, slices.Insert(sessions, i, bounds))
	}
	if l.count >= l.sweepAt {
		l.sweep()
	}
}

func (l *longSessions) replace(key string, sessions []sessionBounds) {
	l.count += len(sessions) - len(l.byKey[key])
	if len(sessions) == 0 {
		delete(l.byKey, key)
	} else {
		l.byKey[key] = sessions
	}
}

func (l *longSessions) sweep() {
	until := l.searchedUntil()
	lastEnd := until
	for key, sessions := range l.byKey { // any order
		lastEnd = max(lastEnd, sessions[len(sessions)-1].end)
		l.replace(key, slices.DeleteFunc(sessions, func(b sessionBounds) bool { return b.end <= until }))
	}
	if l.count > maxLongSessions {
		l.byKey, l.count, l.forgottenUntil = map[string][]sessionBounds{}, 0, lastEnd
	}
	l.sweepAt = max(2*l.count, minSweep)
}
