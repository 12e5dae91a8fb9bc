package bucket

// A store answers after up to 100 ms, so a job that asks for one MiB at a time gets 10 MB/s. One long download is no cure: a
// connection carries about 80 MB/s, and small objects still cost a round trip each. So a job names its downloads in advance,
// and ReadAhead runs the next ones while the job works on the first.
//
// Two limits apply to all jobs together. The results must fit into the Budget. And the downloads must not crowd a thin line,
// where they would all end together, after so long that an upload which waits for the first has timed out. So the bytes in
// flight grow with each quick download, and shrink with each slow one.

import (
	"iter"
	"sync"
	"sync/atomic"
	"time"
)

// maxAhead limits the downloads that one job has begun and not used.
const maxAhead = 64

// Download is a request whose result takes about Bytes of memory. Run may be called from any goroutine.
type Download[T any] struct {
	Bytes int64
	Run   func() T
}

// ReadAhead returns the results of some downloads, in order. None is running any more when a loop over them has ended.
func ReadAhead[T any](b *Budget, downloads iter.Seq[Download[T]]) iter.Seq[T] {
	return func(yield func(T) bool) {
		if b == nil {
			downloads(func(d Download[T]) bool { return yield(d.Run()) })
			return
		}
		w := window[T]{share: b.Share()}
		defer w.discard()
		for d := range downloads {
			for !w.begin(d) {
				if !yield(w.next()) {
					return
				}
			}
		}
		for len(w.queue) > 0 {
			if !yield(w.next()) {
				return
			}
		}
	}
}

// window has the downloads that a job has begun and not used.
type window[T any] struct {
	share *Share
	queue []begun[T]
}

type begun[T any] struct {
	result  chan T
	charged int64
}

// begin starts a download if there is room. An empty window always has room, outside the budget.
func (w *window[T]) begin(d Download[T]) bool {
	entry, isAhead := begun[T]{result: make(chan T, 1)}, len(w.queue) > 0
	if isAhead {
		if !w.reserve(d.Bytes) {
			return false
		}
		entry.charged = d.Bytes
	}
	w.queue = append(w.queue, entry)
	go func() {
		began := time.Now()
		result := d.Run()
		if isAhead {
			w.share.budget.line.endDownload(d.Bytes, time.Since(began))
		}
		entry.result <- result
	}()
	return true
}

func (w *window[T]) reserve(bytes int64) bool {
	if len(w.queue) == maxAhead || !w.share.Take(bytes) {
		return false
	}
	if !w.share.budget.line.beginDownload(bytes) {
		w.share.Release(bytes)
		return false
	}
	return true
}

func (w *window[T]) next() T {
	first := w.queue[0]
	w.queue = w.queue[1:]
	defer w.share.Release(first.charged)
	return <-first.result
}

func (w *window[T]) discard() {
	for len(w.queue) > 0 {
		w.next()
	}
}

// Parallel is the usual width for Each.
const Parallel = 32

// Each calls do for some items, up to width at a time, or one by one if the budget is nil. It takes nothing from the budget.
// After an error it begins no more calls, and returns that error when the others have ended.
func Each[T any](b *Budget, width int, items iter.Seq[T], do func(T) error) (first error) {
	if b == nil {
		for item := range items {
			if err := do(item); err != nil {
				return err
			}
		}
		return nil
	}
	var calls sync.WaitGroup
	var failed atomic.Bool
	slots := make(chan struct{}, width)
	for item := range items {
		slots <- struct{}{}
		if failed.Load() {
			break
		}
		calls.Go(func() {
			if err := do(item); err != nil && !failed.Swap(true) {
				first = err
			}
			<-slots
		})
	}
	calls.Wait()
	return first
}
