package storage

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// For a moment, a compacted segment is in the log's list while its name still belongs to the old file.
func TestScrubDuringCompactionFindsNoDamage(t *testing.T) {
	o := smallSegments()
	o.Compact, o.Delete = true, false
	rt, fs, _, l := newLog(t, o)
	for i := range 40 {
		mustAppend(t, l, 0, batch(1, kv{fmt.Sprint(i % 7), strings.Repeat("v", i)}))
	}
	if err := l.Roll(1); err != nil {
		t.Fatal(err)
	}
	rt.run()
	var scrubs sync.WaitGroup
	swaps := 0
	fs.BeforeChange(func(c vfs.Change) {
		if c.Op != "remove" || !strings.HasSuffix(c.Name, ".timeindex") {
			return
		}
		swaps++
		done := make(chan struct{})
		scrubs.Go(func() {
			defer close(done)
			for scrub, over := l.Scrub(false), false; !over; {
				_, over = scrub.Step(1 << 20)
			}
			if flaw := l.Flaw(); flaw != nil {
				t.Errorf("the scrub found %+v", *flaw)
			}
		})
		select {
		case <-done:
		case <-time.After(20 * time.Millisecond): // the scrub waits for the swap
		}
	})
	_, err := l.Rewriter().Clean(100, l.End())
	scrubs.Wait()
	if err != nil || swaps == 0 {
		t.Fatalf("%d swaps: %v", swaps, err)
	}
}
