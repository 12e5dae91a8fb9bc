package bubble

import (
	"sync"
	"testing"
	"time"
)

// With synctest.Test, this crashes the race detector.
func TestTimersThatAreDueTogether(t *testing.T) {
	Test(t, func(t *testing.T) {
		start := time.Now()
		var all sync.WaitGroup
		for range 8 {
			all.Go(func() {
				for range 5000 {
					due := time.After(time.Second)
					time.Sleep(time.Second)
					<-due
				}
			})
		}
		all.Wait()
		if passed := time.Since(start); passed != 5000*time.Second {
			t.Errorf("%v have passed", passed)
		}
	})
}
