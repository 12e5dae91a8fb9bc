package console

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/gregorhq/gregor/test/harness/bubble"
)

// The clock is virtual, and sleeping stands for work.
func TestQueriesShareOneCore(t *testing.T) {
	t.Parallel()
	const steps = 100
	for queries := 1; queries <= maxQueries; queries++ {
		bubble.Test(t, func(t *testing.T) {
			q, began := &Queries{places: newLimit(maxQueries, 1)}, time.Now()
			for i := range queries {
				q.places.try(Client{Address: fmt.Sprint(i)})
			}
			var running sync.WaitGroup
			for range queries {
				running.Go(func() {
					pause := q.pacer()
					for range steps {
						time.Sleep(time.Millisecond)
						if err := pause(t.Context()); err != nil {
							t.Error(err)
						}
					}
				})
			}
			running.Wait()
			if work := time.Duration(queries*steps) * time.Millisecond; time.Since(began) != work {
				t.Errorf("%d queries did %v of work in %v", queries, work, time.Since(began))
			}
		})
	}
}
