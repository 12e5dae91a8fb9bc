package admin

// A Kafka client sends the requests of concurrent calls without waiting for the responses in between. Calls that overlap
// therefore share their round trips, and each keeps its own result and error.

import (
	"slices"
	"sync"
)

const (
	// AtOnce is how many calls about one topic or group each may overlap.
	AtOnce = 512
	// A request about many names at most batchSize, so that its response stays small.
	batchSize, batchesAtOnce = 200, 16
)

// Each calls f for all items, for many at a time, and returns the results in the same order.
func Each[T, R any](items []T, f func(T) R) []R {
	results := make([]R, len(items))
	Overlap(len(items), AtOnce, func(i int) { results[i] = f(items[i]) })
	return results
}

// TryEach is like Each, for calls that can fail. It returns the error of the first item that has one.
func TryEach[T, R any](items []T, f func(T) (R, error)) ([]R, error) {
	results, errs := make([]R, len(items)), make([]error, len(items))
	Overlap(len(items), AtOnce, func(i int) { results[i], errs[i] = f(items[i]) })
	for _, err := range errs {
		if err != nil {
			return nil, err
		}
	}
	return results, nil
}

// EachBatch calls f for as many items as one request should name. Several calls run at a time.
func EachBatch[T any](items []T, f func([]T)) {
	batches := slices.Collect(slices.Chunk(items, batchSize))
	Overlap(len(batches), batchesAtOnce, func(i int) { f(batches[i]) })
}

// Overlap makes a number of calls, with the arguments 0, 1, and so on. At most width of them run at a time.
func Overlap(calls, width int, call func(int)) {
	slots := make(chan struct{}, width)
	var running sync.WaitGroup
	for i := range calls {
		slots <- struct{}{}
		running.Go(func() {
			call(i)
			<-slots
		})
	}
	running.Wait()
}
