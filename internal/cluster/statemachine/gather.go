package statemachine

import "sync"

// Gather calls ask(i, done) for each i in [0, n), and then calls finish with all the answers, in order. The answers may
// arrive on different goroutines. Coordinators use it for requests that name several groups or transactional ids.
func Gather[T any](n int, ask func(i int, done func(T)), finish func([]T)) {
	answers := make([]T, n)
	if n == 0 {
		finish(answers)
		return
	}
	var mu sync.Mutex
	missing := n
	for i := range n {
		ask(i, func(answer T) {
			mu.Lock()
			answers[i] = answer
			missing--
			last := missing == 0
			mu.Unlock()
			if last {
				finish(answers)
			}
		})
	}
}
