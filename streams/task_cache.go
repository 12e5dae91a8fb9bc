package streams

import (
	"math"
	"slices"
	"sync/atomic"
)

// cacheBudget limits the total size of an app's record caches.
type cacheBudget struct {
	max        int64
	used       atomic.Int64
	holdInPool func(bytes int64) // nil unless the app shares its stores' memory with others
}

// poolStep keeps the apps from contending for their pool with each row.
const poolStep = 4 << 10

func (c *cacheBudget) grow(n int64) {
	used := c.used.Add(n)
	if steps := used/poolStep - (used-n)/poolStep; steps != 0 && c.holdInPool != nil {
		c.holdInPool(steps * poolStep)
	}
}

func (c *cacheBudget) full() bool { return c.used.Load() > c.max }

// cacheState is what a task knows of one of its caches.
type cacheState struct {
	dirty    bool
	earliest int64 // the lowest timestamp that it has yet to forward, or math.MaxInt64
}

var emptyCache = cacheState{earliest: math.MaxInt64}

// hasCachedChanges reports whether a commit would flush anything from a cache.
func (t *streamTask) hasCachedChanges() bool {
	return slices.ContainsFunc(t.caches, func(c *cacheState) bool { return c.dirty || len(t.calls) > 0 })
}

// recordCache holds back the changes to a store until the next commit, or until the caches are full (Java's
// CachingKeyValueStore and CachingWindowStore). If a row changes several times, only the last value is written to the
// changelog and forwarded, together with the value from before the first change. The store itself always has the latest
// value.
type recordCache[K, A any] struct {
	cacheState
	task  *streamTask
	log   *changelog
	rows  map[string]*cachedRow[K, A]
	order []*cachedRow[K, A]       // ordered by first change
	last  *cachedRow[K, A]         // the latest change; reset once c.deferred has set its headers
	out   *forwarder[K, change[A]] // nil if changes only go to the changelog
	old   *bool                    // whether downstream nodes need old values
}

// cachedRow is a row with changes that have not been written yet.
type cachedRow[K, A any] struct {
	bytes     []byte // key in the changelog
	key       opt[K]
	old, new  opt[A]
	value     []byte   // the new value in the changelog
	loggedAt  int64    // timestamp in the changelog
	timestamp int64    // timestamp for downstream nodes
	headers   []Header // headers for downstream nodes
	stored    []Header // headers in the store
	evicted   bool     // the store has already deleted the row from the changelog
}

// cachedRowOverhead is the approximate size of a cached row, not counting its key and value, as in Java.
const cachedRowOverhead = 150

// newRecordCache returns a cache for a store, or nil if the store is not cached or the cache size is 0.
func newRecordCache[K, A any](t *streamTask, cached bool, log *changelog) *recordCache[K, A] {
	if !cached || t.cache.max <= 0 {
		return nil
	}
	c := &recordCache[K, A]{cacheState: emptyCache, task: t, log: log, rows: map[string]*cachedRow[K, A]{}}
	t.caches = append(t.caches, &c.cacheState)
	t.flushes, t.closes = append(t.flushes, c.flush), append(t.closes, c.close)
	return c
}

// setForwarder sets the forwarder for changes. *old says whether the downstream nodes need old values.
func (c *recordCache[K, A]) setForwarder(out *forwarder[K, change[A]], old *bool) {
	if c != nil {
		c.out, c.old = out, old
	}
}

// has reports whether the cache has a change to the row.
func (c *recordCache[K, A]) has(key []byte) bool { return c.rows[string(key)] != nil }

// evicted is called when the store has evicted a row and written the deletion to the changelog. A pending change to the
// row is still forwarded, but must not be written to the changelog after the deletion.
func (c *recordCache[K, A]) evicted(key []byte) {
	if c != nil && c.has(key) {
		c.rows[string(key)].evicted = true
	}
}

// put adds a change. The second argument is the row's previous value, which is used only for the row's first change.
func (c *recordCache[K, A]) put(row cachedRow[K, A], was opt[A]) {
	entry := c.rows[string(row.bytes)]
	if entry == nil {
		entry = &cachedRow[K, A]{old: was}
		c.rows[string(row.bytes)] = entry
		c.order = append(c.order, entry)
		c.task.cache.grow(int64(len(row.bytes)) + cachedRowOverhead)
	}
	c.task.cache.grow(int64(len(row.value) - len(entry.value)))
	row.old = entry.old
	*entry = row
	c.dirty = true
	if c.out != nil && len(c.out.children) > 0 {
		c.earliest = min(c.earliest, row.timestamp)
	}
	if c.last = entry; c.out == nil { // otherwise, c.deferred calls c.limit after setting the headers
		c.limit()
	}
}

// deferred reports whether the last change to the store is in the cache. If so, the operator must not forward the
// change, because the cache does that later. The headers are those of the record that caused the change.
func (c *recordCache[K, A]) deferred(headers []Header) bool {
	if c == nil {
		return false
	}
	if c.last != nil {
		c.last.headers, c.last = headers, nil
	}
	c.limit()
	return true
}

func (c *recordCache[K, A]) limit() {
	if c.task.cache.full() {
		c.flush()
	}
}

// take empties the cache and returns its changes, ordered by first change.
func (c *recordCache[K, A]) take() []*cachedRow[K, A] {
	rows := c.order
	c.order, c.last, c.cacheState = nil, nil, emptyCache
	clear(c.rows)
	for _, r := range rows {
		c.task.cache.grow(-int64(len(r.bytes)+len(r.value)) - cachedRowOverhead)
	}
	return rows
}

// close discards the changes, so that other tasks can use the space.
func (c *recordCache[K, A]) close() error {
	c.take()
	return nil
}

// flush writes and forwards all changes.
func (c *recordCache[K, A]) flush() {
	time := c.task.time
	for _, r := range c.take() {
		if !r.evicted {
			c.log.write(r.bytes, r.value, r.loggedAt, r.stored...)
		}
		if c.out == nil || !r.new.ok && !r.old.ok {
			continue // downstream nodes never saw the row
		}
		was := r.old
		if !*c.old {
			was = opt[A]{}
		}
		c.task.time = r.timestamp
		c.out.send(update[K, A]{r.key, opt[change[A]]{change[A]{r.new, was, true}, true}, r.timestamp, r.headers})
	}
	c.task.time = time
}
