package streams

import (
	"bytes"
	"math"

	"github.com/gregorhq/gregor/streams/internal/layout"
	"github.com/gregorhq/gregor/streams/internal/store"
)

// rowLifetime says how long a store needs the records of its changelog, if event time decides that. See app_trim.go.
type rowLifetime struct {
	store string

	// In a window or session store, a row expires by a time that is part of its key.
	expiry   store.Expiry
	oldest   func() int64
	parseKey func(key []byte) (time int64, err error)

	// In a versioned store, a row lasts until it has been superseded for longer than the history.
	versions store.Versioned
}

func (t *streamTask) setLifetime(n *storeNode, l rowLifetime) {
	hasOwnChangelog := n.logged && !n.global && n.changelog == ""
	if !hasOwnChangelog || !n.windowed && !n.versioned {
		return
	}
	if t.lifetimes == nil {
		t.lifetimes = map[string]rowLifetime{}
	}
	l.store = n.name
	t.lifetimes[t.changelog(n)] = l
}

func windowStartOf(key []byte) (int64, error) {
	_, start, _, err := layout.ParseWindowKey(key)
	return start, err
}

func sessionEndOf(key []byte) (int64, error) {
	_, _, end, err := layout.ParseSessionKey(key)
	return end, err
}

func (l *rowLifetime) isVersioned() bool { return l.versions != nil }

// timeOf returns the time by which a row expires. It is 0 for all versions, which no time alone expires.
func (l *rowLifetime) timeOf(key []byte) int64 {
	if l.isVersioned() {
		return 0
	}
	time, _ := l.parseKey(key) // the store refuses a malformed key
	return time
}

// observed returns the time that the store has reached, or -1.
func (l *rowLifetime) observed() int64 {
	if l.isVersioned() || l.oldest() == math.MinInt64 {
		return -1
	}
	return l.oldest() + l.expiry.Retention - 1
}

// expiredBefore returns the earliest result of timeOf that a row in the store can have.
func (l *rowLifetime) expiredBefore() int64 { return l.expiry.OldestStored(l.observed()) }

// needs reports whether a changelog record may still be part of the store. Once it is false for a record, it stays so.
func (l *rowLifetime) needs(key, value []byte, timestamp int64) bool {
	if !l.isVersioned() {
		return l.timeOf(key) >= l.expiredBefore()
	}
	historyStart := l.versions.Oldest()
	valid, exists := l.versions.GetAsOf(key, max(timestamp, historyStart))
	if value == nil {
		return !exists && timestamp >= historyStart
	}
	return exists && valid.Time == timestamp && bytes.Equal(valid.Value, value)
}
