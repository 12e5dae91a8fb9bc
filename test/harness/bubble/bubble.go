// Package bubble runs a test with a virtual clock, as testing/synctest does, also under the race detector.
//
// The timers of a bubble share one context of the race detector, which crashes with "ThreadSanitizer: CHECK failed" if two threads
// fire them at once (https://go.dev/issue/78156). So the process keeps to one thread for Go code while such a bubble exists. The
// detector still finds races, because it looks for missing synchronization and not for overlaps in time.
package bubble

import (
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
)

var detectsRaces = sync.OnceValue(func() bool {
	build, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(build.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
})

var (
	mu      sync.Mutex
	bubbles int // that exist
	threads int // GOMAXPROCS before the first of them
)

// Test is synctest.Test.
func Test(t *testing.T, f func(*testing.T)) {
	t.Helper()
	if detectsRaces() {
		enter()
		defer leave()
	}
	synctest.Test(t, f)
}

func enter() {
	mu.Lock()
	defer mu.Unlock()
	if bubbles++; bubbles == 1 {
		threads = runtime.GOMAXPROCS(1)
	}
}

func leave() {
	mu.Lock()
	defer mu.Unlock()
	if bubbles--; bubbles == 0 {
		runtime.GOMAXPROCS(threads)
	}
}
