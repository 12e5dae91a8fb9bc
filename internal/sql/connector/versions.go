package connector

// A temporal join orders the records and the versions that have been written. It cannot wait for a version that has not, because
// most tables are quiet. So it remembers the time of each key's latest lookups, to tell when a version has come after them.

import (
	"fmt"
	"hash/maphash"
	"sync"

	"github.com/gregorhq/gregor/streams"
)

// recentLookups forgets a key when another one takes its place.
type recentLookups [4096]struct {
	hash uint64
	time int64
}

// lookupTimes has those of one temporal join, for each task. A task uses its own from one goroutine.
type lookupTimes struct {
	mu     sync.Mutex
	byTask map[streams.TaskID]*recentLookups
}

var keySeed = maphash.MakeSeed()

// of returns the lookups of a task, until that closes.
func (t *lookupTimes) of(c *stepContext) *recentLookups {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byTask == nil {
		t.byTask = map[streams.TaskID]*recentLookups{}
	}
	id := c.TaskID()
	if t.byTask[id] == nil {
		t.byTask[id] = &recentLookups{}
	}
	c.onClose = func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.byTask, id)
	}
	return t.byTask[id]
}

func (l *recentLookups) add(key []byte, ms int64) {
	hash := maphash.Bytes(keySeed, key)
	if entry := &l[hash%uint64(len(l))]; entry.hash != hash || entry.time < ms {
		entry.hash, entry.time = hash, ms
	}
}

func (l *recentLookups) hasPassed(key []byte, ms int64) bool {
	hash := maphash.Bytes(keySeed, key)
	entry := l[hash%uint64(len(l))]
	return entry.hash == hash && entry.time >= ms
}

// watchVersions counts the versions that come after a record which they apply to.
func (q *query) watchVersions(i int) starter[[]byte, row] {
	return func(c *stepContext) (func(record) error, error) {
		recent := q.tally.lookupTimes[i].of(c)
		return func(r record) error {
			if recent.hasPassed(r.Key, r.Timestamp.UnixMilli()) {
				q.tally.versions.add(1, fmt.Sprintf("one of %s for %s", q.Lookups[i].Source.Table.Name, timeText(r.Timestamp)))
			}
			return c.Forward(r)
		}, nil
	}
}
