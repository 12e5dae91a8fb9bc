package server

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorhq/gregor/test/harness/bubble"
)

func TestFreeBuffers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var f freeBuffers
		free := func() int {
			synctest.Wait()
			f.mu.Lock()
			defer f.mu.Unlock()
			return f.bytes
		}
		f.put(make([]byte, 1<<20))
		f.put(make([]byte, 300<<10))
		for _, c := range []struct{ size, want int }{
			{1 << 20, 1 << 20},
			{2 << 20, 0},
			{290 << 10, 300 << 10},
			{200 << 10, 300 << 10},
			{70 << 10, 0}, // all free buffers are far larger than this size
		} {
			b := f.take(c.size, maxReuse*c.size)
			if len(b) != c.want {
				t.Errorf("for %d bytes: a buffer of %d, want %d", c.size, len(b), c.want)
			}
			if b != nil {
				f.put(b)
			}
		}
		f.put(make([]byte, maxFreeBytes+1))
		if n := free(); n != 1<<20+300<<10 {
			t.Errorf("%d bytes are free after putting an oversized buffer, which should have been discarded", n)
		}
		for range 3 * maxFreeBytes >> 20 {
			f.put(make([]byte, 1<<20))
		}
		if n := free(); n != maxFreeBytes {
			t.Errorf("%d bytes are free", n)
		}
		time.Sleep(freeTimeout - 1)
		if b := f.take(1<<20, 1<<20); b != nil {
			f.put(b)
		}
		time.Sleep(2 * time.Nanosecond)
		if n := free(); n != 1<<20 {
			t.Errorf("%d bytes are free after the timeout", n)
		}
		time.Sleep(2 * freeTimeout)
		if n := free(); n != 0 {
			t.Errorf("%d bytes were never released", n)
		}
	})
}

func TestRoundSize(t *testing.T) {
	for size := 1; size < 100<<20; size += size/7 + 1 {
		if n := roundSize(size); n < size || 4*n > 5*size+4 || roundSize(n) != n {
			t.Errorf("%d becomes %d", size, n)
		}
	}
}
