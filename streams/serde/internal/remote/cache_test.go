package remote

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorhq/gregor/test/harness/bubble"
)

func TestCacheIsBoundedAndFailuresEvictNoValues(t *testing.T) {
	c := newCache(func(int) (int, error) { return 0, errors.New("unknown") })
	for key := range maxEntries / 2 {
		c.put(key, key)
	}
	for key := range 2 * maxEntries {
		_, _ = c.get(-1 - key)
	}
	for key := range maxEntries / 2 {
		if c.find(key) == nil {
			t.Fatalf("%d is evicted", key)
		}
	}
	if len(c.results) != maxEntries {
		t.Errorf("the cache has %d entries", len(c.results))
	}
}

func TestLoadsAreSharedAndBounded(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var loads atomic.Int32
		c := newCache(func(key int) (int, error) {
			loads.Add(1)
			time.Sleep(time.Hour)
			return key, nil
		})
		for key := range 100 {
			if c.ready(key) {
				t.Errorf("%d is ready before its load", key)
			}
		}
		var callers sync.WaitGroup
		for range 10 {
			callers.Go(func() { _, _ = c.get(99) })
		}
		callers.Wait()
		synctest.Wait()
		if loads.Load() != maxBackgroundLoads+1 || !c.ready(0) {
			t.Errorf("%d loads; ready: %v", loads.Load(), c.ready(0))
		}
	})
}

func TestFailureExpiresOnlyAfterItIsSeen(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCache(func(int) (int, error) { return 0, errors.New("unknown") })
		c.ready(1)
		time.Sleep(time.Hour)
		if !c.ready(1) {
			t.Error("the failure has expired unseen")
		}
		_, _ = c.get(1)
		time.Sleep(2 * failureLifetime)
		if c.ready(1) {
			t.Error("the failure does not expire")
		}
	})
}
