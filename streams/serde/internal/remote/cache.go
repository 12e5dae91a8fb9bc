package remote

import (
	"sync"
	"time"
)

const (
	maxEntries = 1000
	// maxBackgroundLoads limits the loads that no caller waits for.
	maxBackgroundLoads = 16
	// failureLifetime lets a run of records with one unknown id share a request.
	failureLifetime = time.Second
)

// cache holds the results of a slow function. Concurrent callers share one load.
type cache[K comparable, V any] struct {
	load func(K) (V, error)

	mu      sync.RWMutex
	results map[K]*result[V]
	loading map[K]*result[V]
}

type result[V any] struct {
	done  chan struct{}
	value V
	err   error
	// expires is set when get first returns a failure. If a failure expired earlier, a caller that polls ready might
	// never see it.
	expires time.Time
}

func newCache[K comparable, V any](load func(K) (V, error)) *cache[K, V] {
	return &cache[K, V]{load: load, results: map[K]*result[V]{}, loading: map[K]*result[V]{}}
}

// get returns the result for a key, and waits for it if necessary.
func (c *cache[K, V]) get(key K) (V, error) {
	r := c.find(key)
	if r == nil {
		c.mu.Lock()
		r = c.startLocked(key)
		c.mu.Unlock()
		<-r.done
	}
	if r.err != nil {
		c.mu.Lock()
		if r.expires.IsZero() {
			r.expires = time.Now().Add(failureLifetime)
		}
		c.mu.Unlock()
	}
	return r.value, r.err
}

// ready reports whether get would return at once. If not, it starts the load, unless too many are running.
func (c *cache[K, V]) ready(key K) bool {
	if c.find(key) != nil {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.loading) < maxBackgroundLoads {
		c.startLocked(key)
	}
	return false
}

// put stores a value that needs no load.
func (c *cache[K, V]) put(key K, value V) {
	c.finish(key, &result[V]{done: make(chan struct{}), value: value})
}

func (c *cache[K, V]) find(key K) *result[V] {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.findLocked(key)
}

func (c *cache[K, V]) findLocked(key K) *result[V] {
	r := c.results[key]
	if r != nil && !r.expires.IsZero() && time.Now().After(r.expires) {
		return nil
	}
	return r
}

func (c *cache[K, V]) startLocked(key K) *result[V] {
	if r := c.findLocked(key); r != nil {
		return r
	}
	if r := c.loading[key]; r != nil {
		return r
	}
	r := &result[V]{done: make(chan struct{})}
	c.loading[key] = r
	go func() {
		r.value, r.err = c.load(key)
		c.finish(key, r)
	}()
	return r
}

func (c *cache[K, V]) finish(key K, r *result[V]) {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer close(r.done)
	delete(c.loading, key)
	previous := c.results[key]
	if previous == nil && len(c.results) >= maxEntries {
		delete(c.results, c.victimLocked())
	}
	if previous == nil || previous.err != nil {
		c.results[key] = r
	}
}

// victimLocked prefers a failure, so that records with random ids do not evict the schemas in use.
func (c *cache[K, V]) victimLocked() (victim K) {
	for key, r := range c.results {
		victim = key
		if r.err != nil {
			break
		}
	}
	return victim
}
